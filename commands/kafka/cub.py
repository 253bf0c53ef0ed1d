"""`cub`: waits until Kafka is ready, for scripts written for Confluent's images. Counterpart:
confluent-docker-utils."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Sequence
from typing import Final

from client.addresses import parse_addresses
from client.client import Client
from client.errors import ClientError
from client.settings import Settings, settings_of
from commands.connecting.connection import client_properties
from commands.examples import CommandParser
from commands.kafka.options import UsageError
from common.escaping import escape
from common.tcp import open_connection

PAUSE_S: Final = 1.0
LATER: Final = (
    *("sr-ready", "kr-ready", "connect-ready", "ksql-server-ready", "control-center-ready"),
    *("ensure", "ensure-atleast-one", "listeners", "path"),
)


def run(arguments: Sequence[str]) -> int:
    if arguments and arguments[0] in LATER:
        raise UsageError(f"cub {arguments[0]} is not supported yet; kafka-ready and zk-ready are")
    options = _parser().parse_args(arguments)
    return _zk_ready(options) if options.command == "zk-ready" else _kafka_ready(options)


def _parser() -> argparse.ArgumentParser:
    parser = CommandParser(prog="cub", description="Waits until brokers are ready.")
    commands = parser.add_subparsers(dest="command", required=True)
    kafka = commands.add_parser("kafka-ready", help="wait for brokers")
    kafka.add_argument("expected_brokers", type=int, help="the minimum number of brokers")
    kafka.add_argument("timeout", type=int, help="the timeout in seconds")
    kafka.add_argument("-b", "--bootstrap_broker_list", metavar="HOST:PORT,...", help="broker addresses")
    kafka.add_argument("-z", "--zookeeper_connect", metavar="HOST:PORT", help="look up the brokers in this ZooKeeper")
    kafka.add_argument("-c", "--config", metavar="FILE", help="a client properties file")
    kafka.add_argument("-s", "--security_protocol", metavar="NAME", help="PLAINTEXT or SSL")
    zookeeper = commands.add_parser("zk-ready", help="wait for a ZooKeeper, which Barnabas does not need")
    zookeeper.add_argument("connect_string")
    zookeeper.add_argument("timeout", type=int)
    return parser


def _kafka_ready(options: argparse.Namespace) -> int:
    if options.zookeeper_connect and not options.bootstrap_broker_list:
        from client.zookeeper import brokers_in  # slow to import

        brokers_in(options.zookeeper_connect, options.timeout, options.expected_brokers)
        return 0
    if not options.bootstrap_broker_list:
        raise UsageError("cub kafka-ready: Give the address of a broker: -b HOST:9092")
    properties = client_properties(options.config, servers=options.bootstrap_broker_list) if options.config else {}
    if options.security_protocol:
        properties["security.protocol"] = options.security_protocol
    settings = settings_of(properties, Settings())
    addresses = parse_addresses(options.bootstrap_broker_list)
    until = time.monotonic() + options.timeout
    said = ""
    while True:
        found: list[str] = []
        cause = ""
        left = until - time.monotonic()
        try:
            with Client(addresses, settings._replace(request_timeout_s=max(left, PAUSE_S))) as client:
                found = [str(node.address) for node in client.view().nodes.values()]
        except ClientError as error:
            cause = f" {escape(str(error))}."
        if len(found) >= options.expected_brokers:
            return 0
        counted = f"Expected {options.expected_brokers} brokers but found only {len(found)}."
        if time.monotonic() + PAUSE_S >= until:
            print(f"{counted} Brokers found [{', '.join(found)}].{cause}", file=sys.stderr)
            return 1
        if (line := f"{counted} Trying to query Kafka for metadata again ...{cause}") != said:
            print(said := line, file=sys.stderr, flush=True)
        time.sleep(PAUSE_S)


def _zk_ready(options: argparse.Namespace) -> int:
    """Implements `cub zk-ready`: waits until any of the ZooKeeper servers accepts a connection.

    If none does, the error message suggests `cub kafka-ready` instead.
    """
    until = time.monotonic() + options.timeout
    addresses = parse_addresses(options.connect_string.partition("/")[0])
    while True:
        causes = []
        for address in addresses:
            try:
                # A server that hangs must leave time for the others.
                open_connection(address, lambda: max((until - time.monotonic()) / len(addresses), PAUSE_S)).close()
                return 0
            except OSError as error:
                causes.append(f"{address}: {error.strerror or error}")
        if time.monotonic() + PAUSE_S >= until:
            print(
                f"No ZooKeeper at {'; '.join(causes)}. Barnabas needs none: leave `cub zk-ready` out, and wait for the "
                "brokers with `cub kafka-ready -b HOST:9092 1 60`",
                file=sys.stderr,
            )
            return 1
        time.sleep(PAUSE_S)
