# The tests on a Mac. What needs Linux is skipped there, and says so; .ci/run has everything else.
name: macOS

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        # Apple silicon with both ends of what is supported, and Intel.
        include:
          - {machine: macos-15, python: "3.14"}
          - {machine: macos-15, python: "3.15"}
          - {machine: macos-15-intel, python: "3.14"}
    env:
      CI: "" # Tests of programs that are missing here are skipped, too.
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: make test-macos
