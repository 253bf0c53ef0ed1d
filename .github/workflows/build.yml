# Builds everything that a release consists of. For a tag, release.yml calls it and publishes the files. Each night and by
# hand, it rehearses their upload on the runner's loopback instead, and keeps nothing.
name: Build

on:
  workflow_dispatch:
  workflow_call:
    inputs:
      tag:
        description: The tag of the release
        type: string
        default: ""

permissions:
  contents: read

env:
  CC: gcc-14 # The default compiler of Ubuntu 24.04 is too old for C23.
  RELEASE_REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}

jobs:
  # Each processor builds and tries its own image and package. All other files are published from the build on amd64.
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {architecture: amd64, machine: ubuntu-24.04}
          - {architecture: arm64, machine: ubuntu-24.04-arm}
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # `make release` looks for the commits on which the shards have passed.
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: azure/setup-helm@v5
      - uses: mamba-org/setup-micromamba@v3
      - run: make release TAG="$TAG"
        env:
          TAG: ${{ inputs.tag }}
      - if: "!inputs.tag"
        run: make ci-rehearse
      - if: inputs.tag
        uses: actions/upload-artifact@v7
        with:
          name: release-${{ matrix.architecture }}
          path: dist/release
          if-no-files-found: error

  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: make site
      - if: inputs.tag
        uses: actions/upload-pages-artifact@v5
        with:
          path: dist/site
          # The default is one day, but a failed release can be run again for 30, and PyPI waits for the site.
          retention-days: 30
