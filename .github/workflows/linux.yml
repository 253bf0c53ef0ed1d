# The checks that a change must pass. The release workflow calls this one too.
name: Linux

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [unit, features, rest] # A test checks that they add up to `make check test-all`.
    # .ci/run installs Debian's packages as root. Tests mount small disks and create network namespaces, and wait for
    # orphaned processes to be reaped.
    container:
      image: python:3.14-trixie
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # A test compares the current code with the previous release's commit.
      - uses: mamba-org/setup-micromamba@v3
      - run: make ci PART="$PART"
        env:
          PART: ${{ matrix.part }}

  # As a newcomer runs the tests: without root, and on the newest Python.
  ordinary-user:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.x"
          check-latest: true
      - run: make test
        env:
          CC: gcc-14 # The default compiler of Ubuntu 24.04 is too old for C23.
