# Builds and tests the binary, the test kits and the container images for each platform.
#
# It publishes them only if you start it by hand on a tag: Actions > release > Run workflow, choose the tag under
# "Use workflow from", and click "Run workflow". A pushed tag, or a run on a branch, publishes nothing.
#
# This workflow passes actionlint, but has not run on GitHub yet, so the real upload is untried.
# tests/publishing/ tests xtask/publish.sh against local stand-ins.
name: release
run-name: ${{ github.event_name == 'workflow_dispatch' && github.ref_type == 'tag' && 'Publish' || 'Build and test' }} ${{ github.ref_name }}

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      version: ${{ steps.read.outputs.version }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - if: github.ref_type == 'tag'
        run: cargo xtask version --check "$GITHUB_REF_NAME"
      - id: read
        run: |
          cargo xtask version >"$RUNNER_TEMP/version"
          read -r version <"$RUNNER_TEMP/version"
          echo "version=$version" >>"$GITHUB_OUTPUT"

  package:
    needs: version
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
    env:
      # The oldest supported macOS. rustc, the C compiler and the wheel's tag must agree on it.
      MACOSX_DEPLOYMENT_TARGET: ${{ matrix.processor == 'arm64' && '11.0' || '10.12' }}
      VERSION: ${{ needs.version.outputs.version }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/setup-python@v6
        with: { python-version: "3.15" }
      - uses: actions/setup-java@v5
        with: { distribution: temurin, java-version: "25" }
      - uses: actions/setup-node@v6
        with: { node-version: "26" }
      - uses: actions/setup-go@v6
        with: { go-version: "1.27", cache: false }
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - name: Upgrade glibc to a version whose source can be downloaded
        if: matrix.system == 'linux'
        run: sudo apt-get update && sudo apt-get install -y libc6-dev
      - run: cargo xtask package ${{ matrix.processor }}
        env: { KIT_ALL_PLATFORMS: "1" }
      - name: Test the kits with the packed program
        run: |
          tar -xzf target/packages/minikafka-*-${{ matrix.system }}.tar.gz -C "$RUNNER_TEMP" --strip-components 1
          MINIKAFKA_BIN="$RUNNER_TEMP/minikafka" cargo xtask kits test
      - run: cargo xtask kits verify
      - name: Test the kits with the oldest and newest libraries
        if: matrix.system == 'linux' && matrix.processor == 'amd64'
        run: MINIKAFKA_BIN="$RUNNER_TEMP/minikafka" cargo xtask kits versions
      - name: Build the images with the packed program
        if: matrix.system == 'linux'
        env:
          ARCH: ${{ matrix.processor }}
        run: |
          tar -C "$RUNNER_TEMP" -c minikafka | docker import - minikafka-program
          # The labels link the images to this repository, and to the release that has their sources.
          # An attestation would make each image a list, which `docker manifest` cannot join with another.
          build() {
            docker build -f docker/Dockerfile --build-arg PROGRAM=minikafka-program --provenance=false \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
              --label "org.opencontainers.image.url=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/tag/v$VERSION" "$@" .
          }
          build -t minikafka
          for variant in $(xtask/publish.sh variants); do
            build --target "$variant" -t "minikafka:$variant"
          done
          build --target sources --output "target/packages/sources/image-$ARCH"
          docker run --rm minikafka minikafka --version
          docker run --rm minikafka:bare --version
          docker save minikafka | gzip >"target/packages/minikafka-$VERSION-images-$ARCH.tar.gz"
      - name: Package the chart
        if: matrix.system == 'linux' && matrix.processor == 'amd64'
        # Helm gives it the same name as npm gives the Node kit.
        run: |
          cp LICENSE docker/chart/
          helm package docker/chart --destination "$RUNNER_TEMP"
          mv "$RUNNER_TEMP/minikafka-$VERSION.tgz" "target/packages/minikafka-chart-$VERSION.tgz"
      - name: Write the checksums
        working-directory: target/packages
        run: |
          find . -type f -exec shasum -a 256 {} + >"$RUNNER_TEMP/SHA256SUMS"
          mv "$RUNNER_TEMP/SHA256SUMS" .
      - uses: actions/upload-artifact@v7
        with:
          name: minikafka-${{ matrix.system }}-${{ matrix.processor }}
          path: target/packages
          overwrite: true

  collect:
    # A failed macOS job uploads nothing, and the script leaves its platform out. It fails without the files of a Linux job.
    if: ${{ !cancelled() && needs.version.result == 'success' }}
    needs: [version, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/download-artifact@v8
        with: { pattern: "minikafka-*", path: target/jobs }
      - run: xtask/publish.sh collect "$VERSION" target/jobs target/assets
        env:
          VERSION: ${{ needs.version.outputs.version }}
      - uses: actions/upload-artifact@v7
        with: { name: release, path: target/assets, overwrite: true }

  # Only this job can write, and it builds nothing.
  publish:
    # Without a status function, a failed macOS job would skip this one too.
    if: ${{ !cancelled() && needs.collect.result == 'success' && github.event_name == 'workflow_dispatch' && github.ref_type == 'tag' }}
    needs: [version, collect]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    concurrency: publish
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/download-artifact@v8
        with: { name: release, path: target/assets }
      - run: xtask/publish.sh upload "$VERSION" target/assets
        env:
          VERSION: ${{ needs.version.outputs.version }}
          REGISTRY: ghcr.io
          GH_TOKEN: ${{ github.token }}
