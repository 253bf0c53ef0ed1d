"""Decides whether applications still use the source. No I/O.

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
    hides_topics: bool = False
    """Whether the group is rebalancing, so that `members` may lack some readers."""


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
