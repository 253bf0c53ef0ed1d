"""Consumer lag: a group's position in each partition, and the member that reads the partition."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from client.any_group import positions_of
from client.client import Client
from client.compacted_topics import find_own_changelogs
from client.groups import SHARE, Group, Member, Position
from client.offsets import leaders, list_offsets
from client.partial_reader import PartialReader
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition


class PartitionLag(NamedTuple):
    partition: TopicPartition
    position: Position | None
    """The group's committed position in the partition, or None if it has committed nothing."""
    end: int | None
    """The log end offset; None if unknown."""
    member: Member | None
    """The member that the partition is assigned to, or None. Always None in a share group, whose members share
    partitions.
    """
    start: int | None = None
    """The log start offset. None unless the caller has asked for it."""
    sharers: Sequence[Member] = ()
    """The members of a share group that read the partition."""

    @property
    def lag(self) -> int | None:
        """The number of records that the group has not consumed yet, or None if that is unknown.

        The lag is unknown if the log has records but the group has no committed offset. The lag then depends on the
        next consumer's auto.offset.reset.
        """
        if self.position is not None and self.position.lag is not None:
            return self.position.lag
        if self.end is None:
            return None
        if self.position is None:
            return 0 if self.start == self.end else None
        return self.end - self.position.offset


class TotalLag(NamedTuple):
    records: int
    """The sum of the lag, in records, over the partitions whose lag is known."""
    is_whole: bool
    """Whether `records` is the group's whole lag, rather than a lower bound."""


def sum_lag(group: Group, partitions: Sequence[PartitionLag]) -> TotalLag:
    """Adds up a group's lag over `partitions`, the result of `describe_full_lag`.

    If a group has neither committed offsets nor members, `partitions` is empty. The lag is then unknown rather than 0.
    The group's consumers may have crashed before their first commit, leaving records unread. During a classic
    rebalance, the members may also read topics in which the group has no offsets.
    """
    has_known_topics = bool(partitions) or group.other_protocol is not None
    is_whole = has_known_topics and not group.hides_topics and all(each.lag is not None for each in partitions)
    return TotalLag(sum(max(each.lag or 0, 0) for each in partitions), is_whole)


def describe_lag(client: Client, group: Group, reader: PartialReader | None = None) -> list[PartitionLag]:
    """Returns a group's lag in each partition that is assigned or has a committed offset.

    The order is the same as in Kafka's consumer groups tool: first the partitions of each member, starting with the
    member that has the most, and then the unassigned partitions. If a `reader` is given, an unavailable partition does
    not cause an error; its end offset is None.
    """
    positions = positions_of(client, group.id, group.type)
    owners: list[tuple[Member | None, list[TopicPartition]]] = [
        (member, sorted(member.assignment))
        for member in sorted(group.members, key=lambda member: -len(member.assignment))
        if group.type != SHARE
    ]
    owned = {partition for _, partitions in owners for partition in partitions}
    owners.append((None, sorted(positions.keys() - owned)))
    wanted = dict.fromkeys({*owned, *positions}, LATEST)
    ends = list_offsets(client, wanted) if reader is None else reader.offsets(wanted)
    return [
        PartitionLag(partition, positions.get(partition), ends[partition].offset if partition in ends else None, member)
        for member, partitions in owners
        for partition in partitions
    ]


def describe_full_lag(client: Client, group: Group, reader: PartialReader | None = None) -> list[PartitionLag]:
    """Returns a group's lag in every partition of its topics, including those that are unassigned and have no committed
    offset.

    The offsets of unavailable partitions are unknown. A stream job's own changelogs are left out.
    """
    reader = reader or PartialReader(client)
    reach = describe_lag(client, group, reader)
    known = {each.partition for each in reach}
    others = sorted(partitions_of(client, group, known).keys() - known)
    ends = reader.offsets(dict.fromkeys(others, LATEST))
    reach += [PartitionLag(each, None, ends[each].offset if each in ends else None, None) for each in others]
    uncommitted = {each.partition.topic for each in reach} - {each.partition.topic for each in reach if each.position}
    changelogs = find_own_changelogs(client, group.id, uncommitted)
    reach = [each for each in reach if each.partition.topic not in changelogs]
    starts = reader.offsets({each.partition: EARLIEST for each in reach if each.position is None})
    reach = [each._replace(start=starts[each.partition].offset) if each.partition in starts else each for each in reach]
    return _with_sharers(reach, group.members) if group.type == SHARE else reach


def _with_sharers(reach: Sequence[PartitionLag], members: Sequence[Member]) -> list[PartitionLag]:
    sharers: dict[TopicPartition, list[Member]] = {}
    for member in members:
        for partition in member.assignment:
            sharers.setdefault(partition, []).append(member)
    return [each._replace(sharers=sharers.get(each.partition, ())) for each in reach]


def partitions_of(client: Client, group: Group, known: Collection[TopicPartition]) -> dict[TopicPartition, int | None]:
    """Returns all partitions of the topics that a group reads. Each partition maps to its leader's id, or to None if it
    has no leader.

    These topics count:

    - The topics of the partitions in `known`.
    - The topics that a member subscribes to, is assigned, or is about to be assigned.
    """
    return leaders(client, {each.topic for each in known}.union(*(member.topics for member in group.members)))
