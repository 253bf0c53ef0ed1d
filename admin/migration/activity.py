"""Decides whether applications still use the source, and which unread records retention would delete. No I/O.

Kafka's protocol cannot prove that nobody will write again. The source counts as quiet if no transaction is open, no
affected group has members, and neither log ends nor commits move for `QUIET_S`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from client.groups import Position
from common.listing import some_of
from common.quantities import pluralize
from protocol.ids import TopicPartition

QUIET_S: Final = 10.0


class Bounds(NamedTuple):
    """The offsets of a partition."""

    start: int
    stable_end: int
    end: int


class GroupState(NamedTuple):
    """A group's part in the chosen topics."""

    type: str
    positions: Mapping[TopicPartition, Position]
    members: Sequence[str] = ()
    has_pending_commit: bool = False


class Activity(NamedTuple):
    bounds: Mapping[TopicPartition, Bounds]
    groups: Mapping[str, GroupState]


def find_users(now: Activity) -> Iterator[str]:
    """Describes the open transactions and running consumers."""
    if blocked := [partition for partition, each in sorted(now.bounds.items()) if each.stable_end < each.end]:
        yield f"a transaction is open in {some_of(blocked)}"
    for name, group in sorted(now.groups.items()):
        if group.members:
            yield f"group {name} has {pluralize(len(group.members), 'member')}: {some_of(group.members)}"
        if group.has_pending_commit:
            yield f"an open transaction is committing offsets of group {name}"


def find_changes(before: Activity, now: Activity) -> Iterator[str]:
    """Describes what was written or committed between two observations."""
    written: dict[str, list[TopicPartition]] = {}
    for partition, bounds in sorted(now.bounds.items()):
        if partition not in before.bounds or before.bounds[partition].end != bounds.end:
            written.setdefault(partition.topic, []).append(partition)
    for topic, partitions in written.items():
        yield f"topic {topic} is still being written: {some_of(partitions)}"
    for name, group in sorted(now.groups.items()):
        earlier = before.groups[name].positions if name in before.groups else {}
        moved = [
            key for key, each in group.positions.items() if key not in earlier or earlier[key].offset != each.offset
        ]
        if moved:
            yield f"group {name} still commits in {some_of(sorted(moved))}"


def estimate_kept_start(bounds: Bounds, first_recent: int, size_bytes: int, retention_bytes: int) -> int:
    """Returns the offset below which retention may delete.

    `first_recent` is the first offset within retention.ms. The limit by size assumes records of equal size.
    """
    excess = max(size_bytes - retention_bytes, 0) if retention_bytes >= 0 else 0
    return max(first_recent, bounds.start + (bounds.end - bounds.start) * excess // max(size_bytes, 1))


def find_unread_losses(
    bounds: Mapping[TopicPartition, Bounds], kept_starts: Mapping[TopicPartition, int], groups: Mapping[str, GroupState]
) -> dict[str, str]:
    """Describes, by topic, the records before `kept_starts` that a group has not read.

    Without a group, a partition counts only if it would lose everything. Nearly every log has some expired records,
    which wait for the rest of their segment.
    """
    commits: dict[TopicPartition, dict[str, int]] = {}
    for name, group in groups.items():
        for partition, position in group.positions.items():
            commits.setdefault(partition, {})[name] = position.offset
    readers: dict[str, set[str]] = {}
    emptied: dict[str, list[TopicPartition]] = {}
    for partition, kept_start in sorted(kept_starts.items()):
        start, _, end = bounds[partition]
        offsets = commits.get(partition, {})
        if behind := [name for name, offset in offsets.items() if max(offset, start) < kept_start]:
            readers.setdefault(partition.topic, set()).update(behind)
        elif not offsets and start < end <= kept_start:
            emptied.setdefault(partition.topic, []).append(partition)
    return {topic: f"all records of {some_of(partitions)}" for topic, partitions in emptied.items()} | {
        topic: f"records of {topic} that group {some_of(sorted(names))} has not read"
        for topic, names in readers.items()
    }
