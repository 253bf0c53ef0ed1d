"""`barnabas monitoring`: prints the alert rules for Prometheus, or the dashboard for Grafana."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from typing import Final

from commands.node_arguments import Commands
from common.exits import OK

FILES: Final = {"alerts": "ops/prometheus/alerts.yml", "dashboard": "ops/grafana/dashboards/barnabas.json"}
"""The wheel has these beside the packages, as a clone has."""


def add(commands: Commands) -> None:
    parser = commands.add_parser("monitoring", help="print alert rules for Prometheus, or a dashboard for Grafana")
    parser.add_argument("file", choices=FILES, help="the rules as YAML, or the dashboard as JSON")
    parser.set_defaults(run=run)


def run(options: argparse.Namespace) -> int:
    sys.stdout.buffer.write((Path(__file__).parents[2] / FILES[options.file]).read_bytes())
    return OK
