"""`kafka-log-dirs`: prints the size of each replica, by broker and directory. Counterpart: LogDirsCommand."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from typing import Any, Final

from client.client import Client
from client.errors import ClientError, check
from commands.connecting.connection import open_client
from commands.kafka.java_errors import class_name
from commands.kafka.options import BOOTSTRAP_SERVER, COMMAND_CONFIG, Option, Options, ValueMode
from commands.kafka.partition_files import broker_ids, joined
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse

OPTIONS: Final = Options(
    "kafka-log-dirs",
    "Prints the size of each replica, by broker and log directory, as JSON.",
    (
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Option("describe", "required"),
        Option("topic-list", "only these topics", ValueMode.TEXT, "TOPIC,..."),
        Option("broker-list", "only these brokers", ValueMode.TEXT, "ID,..."),
    ),
)


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    servers = options.needed("bootstrap-server")
    if not options.has("describe"):
        raise OPTIONS.usage('Missing required argument "[describe]"')
    topics = set(filter(None, (options.value("topic-list") or "").split(",")))
    with open_client(servers, options.value("command-config")) as client:
        running = sorted(client.retry(client.view).nodes)
        brokers = sorted(set(broker_ids(options.value("broker-list") or ""))) or running
        if unknown := [each for each in brokers if each not in running]:
            raise ClientError(
                f"ERROR: The given brokers do not exist from --broker-list: {joined(unknown)}. "
                f"Current existent brokers: {joined(running)}"
            )
        print("Querying brokers for log directories information", flush=True)
        found = list(client.map(lambda each: {"broker": each, "logDirs": _directories(client, each, topics)}, brokers))
    print(f"Received log directory information from brokers {joined(brokers)}")
    print(json.dumps({"brokers": found, "version": 1}, separators=(",", ":")))
    return 0


def _directories(client: Client, broker: int, topics: Collection[str]) -> list[dict[str, Any]]:
    response = client.retry(lambda: client.ask(DescribeLogDirsRequest(topics=None), DescribeLogDirsResponse, broker))
    check(response.error_code, operation="describe")
    return [
        {
            "partitions": [
                {
                    "partition": f"{topic.name}-{each.partition_index}",
                    "size": each.partition_size,
                    "offsetLag": each.offset_lag,
                    "isFuture": each.is_future_key,
                }
                for topic in sorted(directory.topics, key=lambda topic: topic.name)
                if not topics or topic.name in topics
                for each in sorted(topic.partitions, key=lambda each: each.partition_index)
            ],
            "error": class_name(directory.error_code) if directory.error_code else None,
            "logDir": directory.log_dir,
        }
        for directory in response.results
    ]
