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
          sudo apt-get install --yes musl-tools rpm python3-venv qemu-user-static
          rustup default 1.95
      - name: Build
        run: cargo xtask package amd64 arm64
      - name: Draft the release
        working-directory: target/package
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file ../../CHANGELOG.md SHA256SUMS runtime*
