# Runs tests/kvm: the package, virtual machines with KVM, and the real download servers.
name: KVM

on:
  push:
    branches: [main]
  # The downloads can break without a commit.
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
    inputs:
      steps:
        description: Some of quick-start, snapshot, upgrade, cilium, calico and longhorn. By default, all of these run.
        type: string
        default: ""

permissions:
  contents: read

concurrency:
  group: kvm-${{ github.ref }}

jobs:
  # Another runner builds the package, so that `up` finds neither its programs nor a cache on this one.
  package:
    uses: ./.github/workflows/packages.yml
    with:
      files: "*.deb"

  test:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check the runner and allow KVM
        run: |
          if [ ! -c /dev/kvm ] || [ "$(free --giga | awk '/^Mem:/ { print $2 }')" -lt 15 ]; then
            echo "::error::The test needs a runner with /dev/kvm and 16 GB of memory."
            exit 1
          fi
          # Unlike chmod, a rule still holds after the packages of QEMU have reloaded udev.
          echo 'KERNEL=="kvm", MODE="0666"' | sudo tee /etc/udev/rules.d/99-kvm.rules
          sudo udevadm control --reload
          sudo udevadm trigger --settle --name-match=kvm
      - name: Free disk space
        run: .github/free-disk
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: ${{ runner.temp }}/packages
      - name: Test
        # Shorter than the job's limit, so that the bundles are still uploaded.
        timeout-minutes: 160
        env:
          # The step `cases` takes longer than this job may.
          STEPS: ${{ inputs.steps || 'quick-start snapshot upgrade cilium calico longhorn' }}
        run: make e2e-kvm PACKAGE="$(echo "$RUNNER_TEMP"/packages/*.deb)"
      - name: Upload the support bundles
        if: failure() || cancelled()
        uses: actions/upload-artifact@v6
        with:
          name: support-bundles-${{ github.run_attempt }}
          path: target/test-logs/kvm
          if-no-files-found: ignore
          retention-days: 14
