"""`kafka-leader-election`: elects preferred or unclean leaders. Counterpart: LeaderElectionCommand."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from client.elections import PREFERRED, UNCLEAN, elect_leaders
from client.errors import ClientError
from client.topics import all_topics
from commands.connecting.connection import open_client
from commands.kafka.java_errors import exception
from commands.kafka.options import (
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    Option,
    Options,
    ParsedOptions,
    UsageError,
    ValueMode,
)
from commands.kafka.partition_files import PartitionEntry, read_partitions
from common.escaping import escape
from protocol.ids import TopicPartition

OPTIONS: Final = Options(
    "kafka-leader-election",
    "Elects leaders of partitions.",
    (
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Option("admin.config", "deprecated alias of --command-config", ValueMode.TEXT, "FILE"),
        Option("election-type", "preferred; or unclean, which may lose records", ValueMode.TEXT, "TYPE"),
        Option("topic", "the topic of one partition", ValueMode.TEXT, "TOPIC"),
        Option("partition", "its number", ValueMode.NUMBER, "N"),
        Option("path-to-json-file", '{"partitions": [{"topic": "orders", "partition": 0}]}', ValueMode.TEXT, "FILE"),
        Option("all-topic-partitions", "all partitions that need an election"),
    ),
)
_TYPES: Final = {"PREFERRED": PREFERRED, "UNCLEAN": UNCLEAN}
_SELECTORS: Final = ("topic", "all-topic-partitions", "path-to-json-file")


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    servers, kind = options.needed("bootstrap-server"), options.needed("election-type").upper()
    if kind not in _TYPES:
        raise UsageError(f"--election-type must be preferred or unclean, not {escape(kind.lower())}")
    named = _named_partitions(options)
    with open_client(servers, options.value("command-config") or options.value("admin.config")) as client:
        partitions = named
        if partitions is None:
            topics = all_topics(client)
            partitions = [TopicPartition(topic.name, each.number) for topic in topics for each in topic.partitions]
        elected, refused = elect_leaders(client, partitions, _TYPES[kind])
    if elected:
        print(f"Successfully completed leader election ({kind}) for partitions {_listed(elected)}")
    if unchanged := sorted(set(named or ()).difference(elected, refused)):
        print(f"Valid replica already elected for partitions {_listed(unchanged)}")
    for name, error in refused.items():
        cause = exception(error.code, str(error))
        print(escape(f"Error completing leader election ({kind}) for partition: {name}: {cause}"))
    if refused:
        raise ClientError(f"{len(refused)} replica(s) could not be elected")
    return 0


def _named_partitions(options: ParsedOptions) -> list[TopicPartition] | None:
    """Returns the partitions that the command line selects, or None for --all-topic-partitions."""
    if sum(map(options.has, _SELECTORS)) != 1:
        raise UsageError(f"One and only one of the following options is required: {', '.join(_SELECTORS)}")
    if options.has("topic"):
        number = int(options.needed("partition"))
        if not 0 <= number < 2**31:
            raise UsageError(f"{number} is not a valid partition number")
        return [TopicPartition(options.needed("topic"), number)]
    if options.has("partition"):
        raise UsageError("Option partition is only allowed if topic is used")
    file = options.value("path-to-json-file")
    return None if file is None else list(read_partitions(file, PartitionEntry))


def _listed(partitions: Sequence[TopicPartition]) -> str:
    return escape(", ".join(map(str, partitions)))
