# Publishes a tag. ops/release/README.md says what the repository needs for that. Only the last four jobs can write
# anywhere, and they install no dependencies. They run one after another, and PyPI comes last, because only its uploads
# cannot be replaced.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  test:
    uses: ./.github/workflows/linux.yml
    permissions:
      contents: read

  long:
    uses: ./.github/workflows/long.yml
    permissions:
      contents: read

  build:
    uses: ./.github/workflows/build.yml
    with:
      tag: ${{ github.ref_name }}
    permissions:
      contents: read

  containers:
    needs: [test, long, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release-arm64
          path: dist/release
      - uses: actions/download-artifact@v8
        with:
          name: release-amd64
          path: dist/release
      - run: make publish-containers
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}

  packages:
    needs: containers
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: release-*
          merge-multiple: true
          path: dist/release
      - run: make publish-packages TAG="$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}

  pages:
    if: vars.PUBLISH_SITE == 'true'
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: github-pages
    permissions:
      id-token: write
      pages: write
    steps:
      - uses: actions/deploy-pages@v5

  python:
    needs: [packages, pages]
    # Without this condition, a skipped `pages` would skip this job too.
    if: >-
      !cancelled() && needs.packages.result == 'success'
      && (needs.pages.result == 'success' || needs.pages.result == 'skipped')
    runs-on: ubuntu-24.04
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
      - uses: actions/download-artifact@v8
        with:
          name: release-amd64
          path: dist/release
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: dist/release/python/${{ matrix.project }}
