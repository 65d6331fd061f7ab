# Builds the program and the test kits for each platform, and tests them there. It publishes nothing.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  package:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, system: linux, processor: amd64 }
          - { runner: ubuntu-24.04-arm, system: linux, processor: arm64 }
          - { runner: macos-15-intel, system: macos, processor: amd64 }
          - { runner: macos-15, system: macos, processor: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      - uses: actions/setup-java@v4
        with: { distribution: temurin, java-version: "17" }
      - uses: actions/setup-node@v4
        with: { node-version: "22" }
      - uses: actions/setup-go@v5
        with: { go-version: "1.26", cache: false }
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: cargo xtask package ${{ matrix.processor }}
      - name: Test the kits with the packed program
        run: |
          tar -xzf target/packages/minikafka-*-${{ matrix.system }}.tar.gz -C "$RUNNER_TEMP" --strip-components 1
          MINIKAFKA_BIN="$RUNNER_TEMP/minikafka" cargo xtask kits test
      - run: cargo xtask kits verify
      - uses: actions/upload-artifact@v4
        with:
          name: minikafka-${{ matrix.system }}-${{ matrix.processor }}
          path: target/packages
