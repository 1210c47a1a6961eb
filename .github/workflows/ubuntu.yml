# Runs the built-in roles on real Ubuntu. The other tests have only a stand-in for it.
name: ubuntu

on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

jobs:
  roles:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup default 1.100
      - run: sudo apt-get update && sudo apt-get install --yes cloud-image-utils musl-tools qemu-system-x86
      - run: cargo xtask package
      - run: sudo sh -e tests/services/ubuntu/cloud_image.sh target/package/runtime-amd64 24.04
      - run: sudo sh -e tests/services/ubuntu/cloud_image.sh target/package/runtime-amd64 26.04
        if: ${{ !cancelled() }}
