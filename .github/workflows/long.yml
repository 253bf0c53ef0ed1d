# Runs the shards of `make long` side by side. The nightly and the release workflow call this one.
# tests/shards/table.py defines the shards, and a test checks that these lists match it.
name: Long tests

on:
  workflow_call:

permissions:
  contents: read

jobs:
  container:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard:
          - client-events
          - previous-release
          - aged-logs
          - incidents
          - simulation
          - disk-faults
          - journal
          - cluster
          - setup
          - setup-sequences
          - gateway
          - clients
          - migration
          - zookeeper
          - kafka
          - kafka-oracle
          - packaging
          - kubernetes
          - other
          - mutants
          - oldest-libraries
    # The container is that of linux.yml. Kubernetes starts containers inside it, so it also needs the host's cgroups,
    # and a temporary folder that is not on overlayfs.
    container:
      image: python:3.14-trixie
      options: --privileged --init ${{ matrix.shard == 'kubernetes' && '--cgroupns host --volume /tmp' || '' }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # Tests upgrade from the commits of earlier releases.
      - uses: mamba-org/setup-micromamba@v3
      - run: make ci-long SHARDS="$SHARD"
        env:
          SHARD: ${{ matrix.shard }}

  # The container of the first job has no Docker, but the runner itself has.
  docker:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: [docker, docker-setup]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@v3
      - run: make long SHARDS="$SHARD"
        env:
          CC: gcc-14 # The default compiler of Ubuntu 24.04 is too old for C23.
          SHARD: ${{ matrix.shard }}
