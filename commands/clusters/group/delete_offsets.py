"""`barnabas group delete-offsets`."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from client.any_group import positions_of
from client.client import Client
from client.errors import ClientError, check
from client.groups import SHARE, Listing, delete_offsets
from client.share_groups import delete_start_offsets
from commands.clusters.arguments import client_of, shape_for
from commands.clusters.attempts import Attempts
from commands.clusters.group.names import existing
from commands.clusters.partitions import partitions_in
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, Row, show
from protocol.ids import TopicPartition

_COLUMNS = (Column("topic"), Column("partition", is_number=True), Column("offset", is_number=True), Column("result"))


def run(options: argparse.Namespace) -> int:
    attempts = Attempts()
    rows: list[Row] = []
    with client_of(options) as client:
        (group,) = existing(client, [options.name]).values()
        positions = positions_of(client, group.id, group.type)
        partitions = [each for each in partitions_in(client, options.topics) if each in positions]
        if not partitions:
            raise ClientError(f"Group {group.id} has no offsets there")
        topics = {each.topic for each in partitions}
        if group.type == SHARE and len(partitions) < sum(each.topic in topics for each in positions):
            raise ClientError(f"Group {group.id} is a share group, which forgets only whole topics: name no partitions")
        confirm(f"Delete the offsets of group {group.id} in {', '.join(map(str, partitions))}?", options.yes)
        for partition, code in _deleted(client, group, partitions).items():
            with attempts.attempt(str(partition)):
                check(code, operation="read", topic=partition.topic)
                rows.append({**partition._asdict(), "offset": positions[partition].offset, "result": "deleted"})
    show(rows, _COLUMNS, shape_for(options))
    return attempts.code


def _deleted(client: Client, group: Listing, partitions: Sequence[TopicPartition]) -> dict[TopicPartition, int]:
    if group.type != SHARE:
        return delete_offsets(client, group.id, partitions)
    codes = delete_start_offsets(client, group.id, {each.topic for each in partitions})
    return {each: codes[each.topic] for each in partitions if each.topic in codes}
