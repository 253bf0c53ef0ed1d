"""`barnabas topic verify`: checks that the remote segments of tiered topics exist in the object store."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import ClientError
from client.tiered_storage import verify_remote_segments
from client.topics import describe_topics
from commands.arguments import output_format
from commands.terminal.rows import Column, Row, note, show
from common.exits import FAILED, OK
from common.quantities import pluralize
from config.tiered_topics import ENABLE
from protocol.extensions.tiering_status import UnreadableRange
from protocol.ids import TopicPartition

_COLUMNS = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("segments", is_number=True),
    Column("result"),
    Column("problem", is_message=True),
)


def verify_topics(client: Client, names: Sequence[str], options: argparse.Namespace) -> int:
    settings = describe_configs(client, [Resource(TOPIC, name) for name in names], keys=[ENABLE])
    tiered = [each.name for each, entries in settings.items() if any(entry.value == "true" for entry in entries)]
    rows = [
        row
        for topic in (describe_topics(client, tiered) if tiered else ())
        for each in topic.partitions
        for row in _verify_partition(client, TopicPartition(topic.name, each.number))
    ]
    show(rows, _COLUMNS, output_format(options))
    if skipped := len(names) - len(tiered):
        note(f"Skipped {pluralize(skipped, 'topic')} without tiered storage.", output_format(options))
    return OK if all(row["result"] == "ok" for row in rows) else FAILED


def _verify_partition(client: Client, partition: TopicPartition) -> list[Row]:
    segments = 0
    problems: list[tuple[str, str | None]] = []
    try:
        for part in verify_remote_segments(client, partition):
            segments += part.segments
            problems += [("damaged", _describe(each)) for each in part.unreadable]
    except ClientError as error:
        problems.append(("unknown", str(error)))
    name = {"topic": partition.topic, "partition": partition.partition, "segments": segments}
    return [{**name, "result": result, "problem": problem} for result, problem in problems or [("ok", None)]]


def _describe(found: UnreadableRange) -> str:
    state = "are still on the leader's disk" if found.is_local else "cannot be read"
    return f"offsets {found.first_offset} to {found.last_offset} {state}: {found.problem}"
