# Builds the packages of a tag, and attaches them to its release.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Compare the tag with the version of the programs
        run: |
          version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version."
            exit 1
          fi

  packages:
    needs: version
    uses: ./.github/workflows/packages.yml
    with:
      url: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}

  # Only this job may write, and it runs none of the code that the build downloads.
  publish:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: packages
      - name: Attach the packages to the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          if gh release view "$GITHUB_REF_NAME" >/dev/null; then
            gh release upload --clobber "$GITHUB_REF_NAME" ./*
          else
            gh release create --verify-tag --title "Seedbed ${GITHUB_REF_NAME#v}" --notes 'CHANGELOG.md lists the changes.' "$GITHUB_REF_NAME" ./*
          fi
