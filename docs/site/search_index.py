"""Adds to the theme's search index what search_worker.js needs: weights, keywords, the texts of links, and synonyms."""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import yaml

logger = logging.getLogger("mkdocs.hooks")

WEIGHTS: Final = {
    "fix/repair.html": 0.75,
    "fix/safeguards.html": 0.75,
    "run/backup-encryption.html": 0.75,
    "run/distance.html": 0.75,
    "start/zookeeper.html": 0.75,
    "other-setups/kubernetes.html": 0.85,
    "other-setups": 0.75,
    "reference/glossary.html": 0.8,
    "reference/performance.html": 0.8,
    "reference": 0.6,
    "internals": 0.5,
    "security-policy.html": 0.5,
    "rules": 0.25,
    "architecture.html": 0.25,
    "changelog.html": 0.25,
    "index.html": 0.25,
}
"""Pages on everyday tasks have the weight 1. These folders and pages are needed less often, and rank below them."""


def extend_search_index(path: Path, link_texts: Mapping[str, set[str]], sources: Path) -> None:
    """`link_texts` has the texts of all links to each address. They often describe a section in other words."""
    index = json.loads(path.read_text())
    keywords = yaml.safe_load((sources / "keywords.yml").read_text())
    for section in index["docs"]:
        address = section["location"]
        page = address.partition("#")[0]
        section["boost"] = WEIGHTS.get(page, WEIGHTS.get(page.partition("/")[0], 1))
        section["links"] = ". ".join(sorted(link_texts.get(address, ())))
        section["keywords"] = keywords.pop(address.replace(".html", ""), "")
    for address in keywords:
        logger.warning("keywords.yml names %s, which does not exist", address)
    lines = (line for line in (sources / "synonyms.txt").read_text().splitlines() if line and not line.startswith("#"))
    index["config"]["synonyms"] = [line.split(", ") for line in lines]
    path.write_text(json.dumps(index))
