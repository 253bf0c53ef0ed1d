"""`barnabas registry`: a Schema Registry for the cluster."""

from __future__ import annotations

import argparse

from commands.clusters.gateway import add_api
from config.services import REGISTRY


def add(parser: argparse.ArgumentParser) -> None:
    add_api(parser, REGISTRY)
