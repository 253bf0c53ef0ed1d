# `make site` builds the manual into dist/site. hooks.py takes the sections from docs/README.md.
site_name: Barnabas
docs_dir: ..
site_dir: ../../dist/site
exclude_docs: |
  /generators/
  /site/*
  !/site/search_worker.js
use_directory_urls: false
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
hooks: [hooks.py]
extra:
  # Not `repo_url`, with which every page would ask GitHub for the repository's stars.
  repository: !ENV [RELEASE_REPOSITORY_URL, ""]
theme:
  name: material
  font: false # It would come from Google.
  features: [content.code.copy, navigation.footer, navigation.tabs, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
plugins: [search] # It writes the index for search_worker.js.
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.escapeall
  - sane_lists
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # GitHub's anchors
