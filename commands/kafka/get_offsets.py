"""`kafka-get-offsets`: prints each partition's start offset, its end offset, or its offset at a given time.

Counterpart: GetOffsetShell.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from typing import Final

from client.errors import ClientError
from client.offsets import UNKNOWN, leaders, list_offsets
from client.topics import topic_names
from commands.connecting.connection import open_client
from commands.kafka.options import BOOTSTRAP_SERVER, COMMAND_CONFIG, Option, Options, ParsedOptions, ValueMode
from commands.kafka.topic_filter import partition_rule, topic_pattern
from common.escaping import escape
from protocol.constants import EARLIEST, EARLIEST_LOCAL, LATEST, LATEST_TIERED, MAX_TIMESTAMP
from protocol.ids import TopicPartition
from protocol.internal_topics import COORDINATOR_TOPICS

OPTIONS: Final = Options(
    "kafka-get-offsets",
    "An interactive shell for getting topic-partition offsets.",
    (
        BOOTSTRAP_SERVER,
        Option("broker-list", "deprecated alias of --bootstrap-server", ValueMode.TEXT, "HOST:PORT,..."),
        COMMAND_CONFIG,
        Option("topic", "a name or a regular expression", ValueMode.TEXT, "TOPIC"),
        Option("partitions", "only these partitions", ValueMode.TEXT, "N,..."),
        Option("topic-partitions", "topics and partitions, as orders:0-3,letters:1", ValueMode.TEXT, "RULE,..."),
        Option("time", "latest, earliest, max-timestamp, or a time in milliseconds", ValueMode.TEXT, "TIME"),
        Option("exclude-internal-topics", "exclude internal topics"),
        Option("offsets", "ignored, as in Apache Kafka since 3.0", ValueMode.NUMBER, "N"),
        Option("max-wait-ms", "ignored, as in Apache Kafka since 3.0", ValueMode.NUMBER, "MS"),
    ),
)
_PLACES: Final = {
    "latest": LATEST,
    "earliest": EARLIEST,
    "max-timestamp": MAX_TIMESTAMP,
    "earliest-local": EARLIEST_LOCAL,
    "latest-tiered": LATEST_TIERED,
}


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    servers = options.value("bootstrap-server") or options.needed("broker-list")
    try:
        place = _place(options.value("time") or "latest")
        is_wanted = _filter(options)
        with open_client(servers, options.value("command-config")) as client:
            topics = topic_names(client)
            if options.has("exclude-internal-topics"):
                topics = [topic for topic in topics if topic not in COORDINATOR_TOPICS]
            partitions = leaders(client, topics)
            wanted = {partition: place for partition in partitions if is_wanted(partition)}
            if not wanted:
                raise ClientError("Could not match any topic-partitions with the specified filters")
            found = list_offsets(client, wanted)
    except ClientError as error:
        print(f"Error occurred: {escape(str(error))}", file=sys.stderr)
        return 1
    for partition in sorted(wanted, key=str):
        if partition not in found:
            print(f"Skip getting offsets for topic-partition {partition}: it has no leader", file=sys.stderr)
        elif found[partition].offset != UNKNOWN:
            print(f"{escape(partition.topic)}:{partition.partition}:{found[partition].offset}")
    return 0


def _place(text: str) -> int:
    if text in _PLACES:
        return _PLACES[text]
    try:
        return int(text)
    except ValueError:
        raise ClientError(
            f"Malformed time argument {text}. It must be one of {', '.join(_PLACES)}, or a time in milliseconds"
        ) from None


def _filter(options: ParsedOptions) -> Callable[[TopicPartition], bool]:
    rules = options.value("topic-partitions")
    if rules is not None:
        if options.has("topic") or options.has("partitions"):
            raise ClientError("--topic-partitions cannot be used with --topic or --partitions")
        return partition_rule(rules)
    pattern = topic_pattern(options.value("topic") or ".*")
    text = options.value("partitions")
    try:
        numbers = {int(number) for number in text.split(",")} if text else None
    except ValueError:
        raise ClientError(
            f"--partitions expects a comma separated list of numeric partition ids, but received: {text}"
        ) from None
    return lambda partition: (
        pattern.fullmatch(partition.topic) is not None and (numbers is None or partition.partition in numbers)
    )
