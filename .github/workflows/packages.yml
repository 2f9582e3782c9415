# Builds the packages for the other workflows.
name: Packages

on:
  workflow_call:
    inputs:
      url:
        description: Where the files will be published. Only the krew manifest contains it.
        type: string
        default: ""
      files:
        description: The files of `make dist` that the artifact `packages` gets.
        type: string
        default: "*"

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Free disk space
        run: .github/free-disk
      - name: Install Rust
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal --no-self-update
          echo "RUST=$(rustc "+$version" --print sysroot)" >>"$GITHUB_ENV"
      # Programs need at least the C library that they were linked with. Debian 12 has glibc 2.36, and the runner has 2.39.
      # The build of the guest image mounts file systems, among them overlays, so it needs privileges and a cache outside of the container.
      - name: Build on Debian 12
        env:
          DIST_URL: ${{ inputs.url }}
        run: |
          docker run --rm --privileged --workdir /seedbed --volume "$PWD:/seedbed" --volume "$RUST:/opt/rust:ro" \
            --volume /var/tmp/seedbed-build:/var/tmp --env SEEDBED_CACHE=/var/tmp/cache --env DIST_URL debian:12 sh -ec '
              chmod 1777 /var/tmp
              apt-get update
              apt-get install --yes --no-install-recommends ca-certificates git make
              git config --global --add safe.directory /seedbed
              PATH=/opt/rust/bin:$PATH make dist'
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: target/dist/packages/${{ inputs.files }}
          if-no-files-found: error
          compression-level: 0
          retention-days: 3
