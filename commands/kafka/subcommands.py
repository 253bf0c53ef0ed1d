"""The argument parser for Kafka tools with subcommands, such as `kafka-cluster cluster-id`. Counterpart: argparse4j."""

from __future__ import annotations

import argparse
import sys
from typing import NoReturn

from client.client import Client
from commands.connecting.connection import open_client
from commands.examples import CommandParser


class Parser(CommandParser):
    """An argument parser that exits with 1 on a usage error, as Kafka's tools do."""

    def error(self, message: str) -> NoReturn:
        self.print_usage(sys.stderr)
        self.exit(1, f"{self.prog}: error: {message}\n")


def add_connection(parser: argparse.ArgumentParser, *, has_short: bool = False) -> None:
    """Adds --bootstrap-server and --bootstrap-controller."""
    where = parser.add_mutually_exclusive_group(required=True)
    server, controller = (("-b",), ("-C",)) if has_short else ((), ())
    where.add_argument("--bootstrap-server", *server, metavar="HOST:PORT,...", help="brokers")
    where.add_argument("--bootstrap-controller", *controller, metavar="HOST:PORT,...", help="controllers")


def client_of(options: argparse.Namespace, config: str | None) -> Client:
    servers = options.bootstrap_server or options.bootstrap_controller
    return open_client(servers, config, of_controllers=options.bootstrap_server is None)
