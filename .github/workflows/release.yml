# Builds the programs and packages of a tag, and drafts its release with their checksums.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  release:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes musl-tools rpm python3-venv qemu-user-static apt-utils createrepo-c umoci
          rustup default 1.100
      - name: Build
        env:
          RUNTIME_DOWNLOAD_URL: ${{ vars.DOWNLOAD_URL }}
          RUNTIME_PGP_KEY: ${{ secrets.PGP_KEY }}
        run: |
          # Without its keys, a release would be signed with throwaway keys.
          : "${RUNTIME_PGP_KEY:?}"
          cargo xtask release amd64 arm64
      - name: Draft the release
        working-directory: target/package
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum --check SHA256SUMS
          tar -cf repositories.tar apt dnf
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file ../../CHANGELOG.md SHA256SUMS* install.sh licenses.yaml sbom.json repositories.tar runtime*
