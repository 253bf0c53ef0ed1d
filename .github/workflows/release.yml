# Publishes a tag. CONTRIBUTING.md says what the repository needs for that. Only the last four jobs can write anywhere,
# and they install no dependencies.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  test:
    strategy:
      matrix:
        target: [ci, ci-long]
    uses: ./.github/workflows/linux.yml
    with:
      target: ${{ matrix.target }}
    permissions:
      contents: read

  # Each processor builds and tries its own image and package. All other files are published from the build on amd64.
  build:
    strategy:
      matrix:
        include:
          - {architecture: amd64, machine: ubuntu-24.04}
          - {architecture: arm64, machine: ubuntu-24.04-arm}
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - uses: azure/setup-helm@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: make release TAG="$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.architecture }}
          path: dist/release
          if-no-files-found: error

  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: make site
        env:
          REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-pages-artifact@v3
        with:
          path: dist/site

  pages:
    if: vars.PUBLISH_SITE == 'true'
    needs: [test, build, site]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: github-pages
    permissions:
      id-token: write
      pages: write
    steps:
      - uses: actions/deploy-pages@v4

  python:
    needs: [test, build]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        project: [barnabas, pytest-barnabas]
    # PyPI lets a workflow create only one project from each environment.
    environment: pypi-${{ matrix.project }}
    permissions:
      id-token: write # Trusted publishing: no token of PyPI is stored.
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release-amd64
          path: dist/release
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: dist/release/python/${{ matrix.project }}

  containers:
    needs: [test, build]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    environment: release
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: release-arm64
          path: dist/release
      - uses: actions/download-artifact@v4
        with:
          name: release-amd64
          path: dist/release
      - run: make publish-containers
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}

  packages:
    needs: [test, build]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          pattern: release-*
          merge-multiple: true
          path: dist/release
      - run: make publish-packages TAG="$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
