"""kafka-configs.sh of Kafka 4.4.0 prints the same for both brokers, except for addresses, loggers and error texts."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from config.keys import OWN_KEYS
from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.client import Client
from tests.kafka.conformance.test_configs import SET_BY_THE_TEST
from tests.support.kafka_tools import kafka_tools

pytestmark = pytest.mark.extended

COMMANDS = """
--describe --entity-type brokers --entity-name 1 --all
--describe --entity-type brokers --entity-default
--describe --entity-type brokers
--describe --topic tool.t
--describe --topic tool.t --all
--describe --entity-type topics --entity-name no.such.topic
--alter --topic tool.t --add-config retention.ms=1000,cleanup.policy=[compact,delete]
--describe --topic tool.t
--alter --topic tool.t --delete-config retention.ms
--alter --topic tool.t --delete-config no.such.key
--alter --topic tool.t --add-config retention.ms=soon
--alter --topic no.such.topic --add-config retention.ms=1
--describe --topic tool.t
--alter --broker 1 --add-config log.cleaner.backoff.ms=16000
--alter --broker-defaults --add-config log.cleaner.backoff.ms=17000,max.connections=5000
--describe --broker 1
--describe --broker-defaults
--describe --entity-type brokers
--alter --broker 1 --delete-config log.cleaner.backoff.ms
--alter --broker-defaults --delete-config log.cleaner.backoff.ms,max.connections
--describe --broker 1
--alter --broker 1 --add-config node.id=4
--alter --broker 1 --add-config num.io.threads=100
--describe --broker 7
--describe --broker-logger 1
--alter --broker-logger 1 --add-config root=LOUD
--alter --broker-logger 1 --delete-config root
--describe --group tool.g
--describe --group tool.g --all
--alter --group tool.g --add-config consumer.session.timeout.ms=50000
--describe --group tool.g
--describe --entity-type groups --entity-name tool.g
--alter --group tool.g --delete-config consumer.session.timeout.ms
--alter --group tool.g --add-config no.such.key=1
--describe --client-metrics tool.m
--alter --client-metrics tool.m --add-config metrics=[a,b],interval.ms=1000,match=[client_id=x]
--describe --client-metrics tool.m
--describe --client-metrics tool.m --all
--alter --client-metrics tool.m --add-config interval.ms=1
--alter --client-metrics tool.m --delete-config metrics,match,interval.ms
--describe --client-metrics tool.m
--alter --client tool.c --add-config producer_byte_rate=1000000000,request_percentage=150.5
--describe --client tool.c
--describe --entity-type clients --entity-name tool.c
--alter --user tool.u --client tool.c --add-config consumer_byte_rate=1e10
--alter --entity-type users --entity-name u --entity-type clients --entity-default --add-config consumer_byte_rate=2
--describe --entity-type users --entity-name tool.u --entity-type clients
--describe --user tool.u --client tool.c
--alter --client tool.c --delete-config request_percentage
--alter --client tool.c --delete-config request_percentage
--alter --client tool.c --add-config producer_byte_rate=soon
--alter --client tool.c --add-config producer_byte_rate=-1
--alter --client tool.c --add-config retention.ms=1
--alter --entity-type clients --add-config producer_byte_rate=1
--alter --client tool.c --topic tool.t --add-config producer_byte_rate=1
--describe --client tool.c
--alter --ip 10.1.2.3 --add-config connection_creation_rate=100000
--alter --ip 10.1.2.3 --add-config producer_byte_rate=100000
--describe --ip 10.1.2.3
--alter --ip 10.1.2.3 --delete-config connection_creation_rate
--describe --ip 10.1.2.3
""".strip().splitlines()


def test_kafka_configs(pair: Pair, tmp_path: Path) -> None:
    ports = (pair.kafka.broker, pair.ours.broker)
    with ThreadPoolExecutor(2) as threads:
        theirs, ours = threads.map(lambda port: _outputs(port, tmp_path / str(port)), ports)
    assert len(theirs) == len(COMMANDS)
    differences = [
        f"{command}\n  Apache Kafka: {expected}\n  here:         {actual}"
        for command, expected, actual in zip(COMMANDS, theirs, ours, strict=True)
        if expected != actual
    ]
    assert not differences, "\n".join(differences)


def _outputs(port: int, directory: Path) -> list[list[str]]:
    client = Client(port, "tool")
    client.create("t", configs={"flush.ms": "5"})
    outputs: list[list[str]] = []
    with kafka_tools() as tools:
        for command in COMMANDS:
            server = ["--bootstrap-server", f"127.0.0.1:{port}"]
            printed = tools.run("org.apache.kafka.tools.ConfigCommand", [*server, *command.split()])
            if command.startswith("--alter"):
                client.settle()  # Apache Kafka's broker may learn of it a moment after the answer
            text = printed.text.replace(f":{port}", ":PORT").splitlines()
            outputs.append([str(printed.code), *sorted(filter(None, map(_common, _compared(command, text))))])
    client.close()
    return outputs


def _compared(command: str, lines: list[str]) -> list[str]:
    """Each broker has its own set of loggers."""
    return lines[:1] if command.startswith("--describe --broker-logger") else lines


def _common(line: str) -> str:
    """Returns the line without the parts that may differ, or nothing."""
    name = line.strip().partition("=")[0]
    if line.startswith("\t") or name in SET_BY_THE_TEST or name in OWN_KEYS:
        return ""
    if "Exception: " in line:
        return line.partition("Exception: ")[0] if line.startswith("Caused by") else ""
    return line
