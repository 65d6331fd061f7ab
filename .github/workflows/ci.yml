# Runs all checks and tests. This workflow passes actionlint, but has not run on GitHub yet.
name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      # Debian 12's own are too old.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-root-path: ${{ runner.temp }}/mamba
          environment-name: tools
          create-args: python=3.15 openjdk=25 maven nodejs=26
      # The tests need root on Debian 12, loop devices, network namespaces and a Docker engine of their own.
      # A job container would be given the runner's engine, whose published ports are not on the container's localhost.
      - name: Run .ci/run on Debian
        run: |
          sudo modprobe --all loop xfs
          tools=$RUNNER_TEMP/mamba/envs/tools
          docker run --rm --init --privileged --cgroupns host --ulimit nofile=65536 --env CI=true \
            --volume "$(command -v helm):/usr/local/bin/helm:ro" \
            --volume "$tools:$tools:ro" --env TOOLS="$tools" \
            --volume /dev:/dev --volume /var/lib/docker --volume "$PWD:/checkout:ro" rust:1.100-bookworm bash -ec '
              export PATH=$TOOLS/bin:$PATH
              rustup component add clippy rustfmt
              cp -R /checkout /minikafka
              /minikafka/.ci/run'
