"""`barnabas random-uuid`: prints a new id. Counterpart: `kafka-storage random-uuid`."""

from __future__ import annotations

import argparse

from commands.node_arguments import Commands
from common.exits import OK


def add(commands: Commands) -> None:
    parser = commands.add_parser("random-uuid", help="print a new id, for example for a cluster")
    parser.set_defaults(run=run)


def run(options: argparse.Namespace) -> int:
    from broker.environment.environment import SystemRandom
    from protocol.ids import uuid_to_string

    print(uuid_to_string(SystemRandom().uuid()))
    return OK
