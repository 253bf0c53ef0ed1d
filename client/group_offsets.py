"""Reads the offsets of many groups from their coordinator in one request. Nothing is retried."""

from __future__ import annotations

from collections.abc import Collection

from client.client import Client
from client.errors import RefusedError
from client.groups import Position
from client.offsets import Offsets
from client.share_groups import offsets_request, positions_in
from protocol.ids import TopicPartition
from protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse


def committed_at(
    client: Client, broker: int, groups: Collection[str], topics: Collection[str] | None = None
) -> dict[str, Offsets | RefusedError]:
    """Returns each group's committed offsets in `topics` (default: all), or the group's error.

    Raises UnsupportedApiError before Kafka 3.0.
    """
    make = OffsetFetchRequest.OffsetFetchRequestGroup
    request = OffsetFetchRequest(groups=[make(group_id=group, topics=None) for group in groups])
    return {
        found.group_id: RefusedError(found.error_code, None, "describe", group=found.group_id)
        if found.error_code
        else {
            TopicPartition(topic.name, each.partition_index): each.committed_offset
            for topic in found.topics
            if topics is None or topic.name in topics
            for each in topic.partitions
            if each.committed_offset >= 0 and not each.error_code
        }
        for found in client.ask(request, OffsetFetchResponse, broker, newest=9, oldest=8).groups
    }


def start_offsets_at(
    client: Client, broker: int, groups: Collection[str]
) -> dict[str, dict[TopicPartition, Position | None] | RefusedError]:
    """Returns each share group's start offsets, with None for an unknown one, or the group's error."""
    return {
        found.group_id: RefusedError(found.error_code, found.error_message, "describe", group=found.group_id)
        if found.error_code
        else positions_in(found)
        for found in client.ask(offsets_request(groups), DescribeShareGroupOffsetsResponse, broker).groups
    }
