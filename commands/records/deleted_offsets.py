"""Finds the offsets that `consume` is meant to read, but that were deleted before it began."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from client.client import Client
from client.errors import ClientError
from client.groups import committed
from client.offsets import offsets_at
from commands.records.selection import describe_partitions
from protocol.constants import EARLIEST
from protocol.ids import TopicPartition

TIMEOUT_S: Final = 3.0


def describe_deleted_start(
    offset: int, starts: Mapping[TopicPartition, int], stops: Mapping[TopicPartition, int]
) -> list[str]:
    """Returns a sentence if a read from `offset` to `stops` lacks records, because it can only begin at `starts`."""
    if offset == 0:  # Scripts use it for "from the beginning".
        return []
    deleted = {each: range(offset, min(start, stops.get(each, start))) for each, start in starts.items()}
    return _describe(deleted, "before this read")


def describe_deleted_unread(client: Client, group: str, partitions: Collection[TopicPartition]) -> list[str]:
    """Returns a sentence if a log begins after the group's committed offset."""
    try:
        with client.timeout(TIMEOUT_S):
            positions = committed(client, group)
            starts = offsets_at(client, [each for each in partitions if each in positions], EARLIEST)
    except ClientError:  # The consumer reports an outage or a missing permission itself.
        return []
    deleted = {each: range(positions[each].offset, start) for each, start in starts.items()}
    return _describe(deleted, f"before group {group} had committed them")


def _describe(deleted: Mapping[TopicPartition, range], when: str) -> list[str]:
    affected = sorted(each for each, offsets in deleted.items() if offsets)
    if not affected:
        return []
    first, *others = affected
    also = f", and so were some of {describe_partitions(others)}" if others else ""
    return [f"Offsets {deleted[first][0]} to {deleted[first][-1]} of {first} were deleted {when}{also}"]
