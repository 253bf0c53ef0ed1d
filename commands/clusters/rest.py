"""`barnabas rest`: a REST proxy for the cluster."""

from __future__ import annotations

import argparse

from commands.clusters.gateway import add_api
from config.services import REST


def add(parser: argparse.ArgumentParser) -> None:
    add_api(parser, REST)
