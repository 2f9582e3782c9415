# Uses the Action of this repository (action.yml) in its three ways: with a config file, with an exported snapshot and with a cluster pool.
name: Clusters from the Action

on:
  push:
    branches: [main]
    paths: [action.yml, "action/**", .github/workflows/clusters.yml]
  # Changes of the plugin and of the runners can break the Action too.
  schedule:
    - cron: "47 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: clusters-${{ github.ref }}

jobs:
  package:
    uses: ./.github/workflows/packages.yml
    with:
      files: "seedbed-*.tar.*"

  # One job does it all, because an exported snapshot contains keys and so does not belong in an artifact.
  test:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Free disk space
        run: .github/free-disk
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: packages-of-this-run
      - name: Prepare the inputs
        run: |
          mv packages-of-this-run/*.tar.gz seedbed.tar.gz
          mv packages-of-this-run/*.tar.zst release.tar.zst
          echo '{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, nodes: [{role: control-plane}, {role: worker}]}' >kind.yaml

      - name: Create a cluster from a config file
        uses: ./
        with:
          package: seedbed.tar.gz
          pack: release.tar.zst
          config: kind.yaml
          machines: kvm
      - name: Install a chart, and export a snapshot
        run: |
          helm create stack
          helm install stack ./stack --wait
          kubectl seedbed snapshot create chart-testing stack
          kubectl seedbed snapshot export stack stack.tar
          # The memory is needed for the next cluster.
          kubectl seedbed cluster delete chart-testing --yes

      - name: Start from the snapshot
        uses: ./
        with:
          pack: release.tar.zst
          snapshot: stack.tar
          machines: kvm
      - name: Test the chart, and create a cluster pool
        run: |
          kubectl wait deployment/stack --for condition=Available --timeout 5m
          helm test stack
          kubectl seedbed cluster delete chart-testing --yes
          kubectl seedbed pool create ci --from snapshot/imported --max-size 1
          (umask 077 && kubectl seedbed run kubectl --context seed config view --minify --flatten >"$RUNNER_TEMP/seed")

      - name: Claim a cluster
        uses: ./
        with:
          pool: ci
          lifetime: 30m
          seed_kubeconfig: ${{ runner.temp }}/seed
      - name: Test the chart in the claimed cluster
        run: |
          kubectl wait deployment/stack --for condition=Available --timeout 5m
          helm test stack

      - name: Write a support bundle
        if: failure()
        run: kubectl seedbed support-bundle --file support-bundle.tar
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: support-bundle-${{ github.run_attempt }}
          path: support-bundle.tar
          if-no-files-found: ignore
          retention-days: 14
