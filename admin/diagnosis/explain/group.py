"""Collects the facts for `explain group`: a group's last rebalance, the members that it waits for, and its lag.

`group_sentences.py` turns these facts into sentences.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from admin.dead_letters.topics import DeadLetterTopic
from admin.diagnosis.explain import dead_letters, hot_partitions, queue, rejected_members, stalled_partitions, streams
from admin.diagnosis.group_history import Rebalance
from admin.diagnosis.node_pages import NodePages
from admin.diagnosis.unowned_partitions import LongUnowned, find_long_unowned
from admin.diagnosis.unstable_groups import recent_rebalances
from client.advice import command
from client.any_group import find_group
from client.client import Client
from client.errors import ClientError, RefusedError
from client.groups import CLASSIC, SHARE, STREAMS, Group, committed
from client.lag import PartitionLag, describe_full_lag
from client.offsets import leaders, offsets_from
from client.time_lag import ask_unowned_report, describe_time_lag
from protocol.constants import LATEST, READ_COMMITTED
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, partition_for
from protocol.extensions.group_lag import TimeLag
from protocol.ids import TopicPartition

RECORDS: Final = 100_000
BYTES_MAX: Final = 16 << 20
"""The maximum number of bytes to read from the end of the group's `__consumer_offsets` partition, in search of past
rebalances."""
SAMPLE_INTERVAL_S: Final = 1.0
STOPPED_STATIC_EPOCH: Final = -2
"""The epoch of a static member that has stopped, and whose partitions are reserved for its return (KIP-848)."""


class Lag(msgspec.Struct, kw_only=True):
    partition: str
    position: int
    records: int
    reader: str | None = None
    """The member that the partition is assigned to, if any."""
    has_leader: bool = True
    is_held_back: bool = False
    """Whether an open transaction keeps the group from reading further.

    This is the case if the group has reached the last stable offset, and the log has later records.
    """
    has_moved: bool = False
    """Whether the committed offset had changed when it was read again a moment later."""
    time: TimeLag | UnsetType = UNSET
    """The lag measured in time. Only a Barnabas coordinator reports it."""


class Uncommitted(msgspec.Struct, kw_only=True):
    """A partition that has records, but no committed offset from the group."""

    partition: str
    records: int
    """The number of records in the partition. Depending on auto.offset.reset, the group may read or skip them."""
    reader: str | None = None


class MemberChange(msgspec.Struct, kw_only=True):
    """A rebalance in which members joined or left."""

    at_ms: int
    joined: list[str]
    left: list[str]


class GroupFacts(msgspec.Struct, kw_only=True):
    group: str
    asked_ms: int
    state: str
    coordinator: int
    members: list[str]
    is_simple: bool = False
    """Whether the group only stores offsets. Such offsets are committed by a tool, or by consumers that assign
    partitions manually."""
    waits_for: list[str] = []
    """The members that have not reached the target assignment. Always empty for a classic group."""
    stopped: list[str] | UnsetType = UNSET
    """The static members that have stopped. Classic groups do not report them."""
    rejected: list[rejected_members.RejectedMember] | UnsetType = UNSET
    """The members that the group has recently rejected because of a setting."""
    rebalanced_ms: int | None = None
    generation: int | None = None
    joined: list[str] | None = None
    left: list[str] | None = None
    last_change: MemberChange | UnsetType = UNSET
    """The most recent change of the group's members: when it happened, and who joined or left.

    This need not be the most recent rebalance, because a rebalance can keep the same members. In a cooperative group,
    for example, the rebalance that adds a member is followed by a second one that hands over the partitions.
    """
    generations_seen: int = 0
    """The number of the group's rebalances that `__consumer_offsets` shows since `seen_since_ms`."""
    seen_since_ms: int | None = None
    reason: str | None = None
    """The reason for the group's last rebalance. Only a Barnabas coordinator reports it."""
    topics: list[str] = []
    """The topics that the group has offsets for, plus those that its members subscribe to."""
    lags: list[Lag] = []
    uncommitted: list[Uncommitted] = []
    unavailable: list[str] | UnsetType = UNSET
    """The partitions whose lag is unknown, because no leader has reported their offsets."""
    time: TimeLag | UnsetType = UNSET
    stalled: list[stalled_partitions.StalledPartition] | UnsetType = UNSET
    """The partitions in which the group makes no progress, although it does in its others."""
    past_end: list[str] | UnsetType = UNSET
    """The partitions whose committed offset is greater than the end of their log."""
    unowned: list[str] | UnsetType = UNSET
    """The subscribed partitions that are assigned to no member, although the group is stable."""
    long_unowned: LongUnowned | UnsetType = UNSET
    """The partitions that have had no owner for too long to be merely new. Only a Barnabas coordinator reports them."""
    hot: list[hot_partitions.HotPartition] | UnsetType = UNSET
    """The partitions that get most of their topic's records."""
    type: str | UnsetType = UNSET
    """The group's type, such as `share`. Unset for consumer groups.

    The fields `protocol`, `shares`, `dead_letter_topic` and `tasks` are also unset for consumer groups.
    """
    protocol: str | UnsetType = UNSET
    """For a classic group that reads no topics, its protocol type, such as `connect`."""
    shares: list[queue.SharePartitionFacts] | UnsetType = UNSET
    dead_letter_topic: DeadLetterTopic | UnsetType = UNSET
    tasks: streams.StreamsFacts | UnsetType = UNSET


def collect_facts(client: Client, name: str, asked_ms: int, pages: NodePages) -> GroupFacts:
    group = find_group(client, name)
    if group is None:
        text = f"There is no group {name}: it never existed, was deleted, or has expired (`{command('group', 'list')}`)"
        # A group whose first member is rejected may never come to exist.
        raise ClientError("\n".join([text, *rejected_members.sentences(rejected_members.collect_facts(client, name))]))
    facts = GroupFacts(
        group=name,
        asked_ms=asked_ms,
        state=group.state,
        coordinator=group.coordinator.id,
        members=[each.name for each in group.members],
        is_simple=group.is_simple,
        waits_for=[
            each.name
            for each in group.members
            if each.epoch is not None and group.epoch is not None and 0 <= each.epoch < group.epoch
            # A share group never waits, and a streams group reports tasks instead.
            if group.type not in (SHARE, STREAMS)
        ],
        stopped=[each.name for each in group.members if each.epoch == STOPPED_STATIC_EPOCH] or UNSET,
        rejected=rejected_members.collect_facts(client, name, group.coordinator.id) or UNSET,
    )
    _add_rebalances(facts, _rebalances(client, name))
    page = pages.of(facts.coordinator)
    reported = page.get("rebalances", {}).get(name)
    if reported is not None:
        facts.reason = reported["reason"]
        facts.rebalanced_ms = max(facts.rebalanced_ms or 0, reported["at_ms"])
    if group.topology is not None:
        facts.type, facts.tasks = (
            STREAMS,
            streams.collect_facts(group, group.topology, page.get("not_ready", {}).get(name)),
        )
    if group.other_protocol is not None:
        facts.type, facts.protocol = CLASSIC, group.other_protocol
    elif group.type == SHARE:
        facts.type, facts.shares = SHARE, queue.collect_facts(client, group, pages)
        facts.dead_letter_topic = dead_letters.collect_facts(client, group) or UNSET
    else:
        lags = describe_full_lag(client, group)
        facts.topics = sorted({each.partition.topic for each in lags})
        facts.uncommitted = _uncommitted(lags)
        facts.unavailable = [str(each.partition) for each in lags if _is_unavailable(each)] or UNSET
        facts.past_end = [str(each.partition) for each in lags if (each.lag or 0) < 0] or UNSET
        facts.unowned = _find_unowned(group, lags) or UNSET
        facts.long_unowned = _find_long_unowned(client, group) or UNSET
        facts.hot = hot_partitions.collect_facts(client, lags, asked_ms) or UNSET
        facts.lags = _lags(client, group)
        if (time_lag := describe_time_lag(client, group)) is not None:
            facts.time = time_lag.total
            for each in facts.lags:
                each.time = time_lag.partitions.get(each.partition, UNSET)
            facts.stalled = _find_stalled(client, facts.lags, time_lag.partitions) or UNSET
    return facts


def _find_stalled(
    client: Client, lags: Sequence[Lag], times: Mapping[str, TimeLag]
) -> list[stalled_partitions.StalledPartition]:
    waiting = {each.partition: each for each in lags if each.records and not each.is_held_back}
    owned = {name: each.reader is not None for name, each in waiting.items()}
    unread = {}
    for name in stalled_partitions.select_stalled(times, owned):
        topic, _, number = name.rpartition("-")
        lag = waiting[name]
        if not lag.has_moved:
            unread[TopicPartition(topic, int(number))] = range(lag.position, lag.position + lag.records)
    return stalled_partitions.collect_facts(client, unread)


def _rebalances(client: Client, name: str) -> list[Rebalance]:
    try:
        there = leaders(client, [GROUP_METADATA_TOPIC])
    except RefusedError:
        return []  # A consumer's usual ACLs do not cover this topic.
    if not there:
        return []
    partition = TopicPartition(GROUP_METADATA_TOPIC, partition_for(name, len(there)))
    leader = there[partition]
    if leader is None:
        return []
    return [each for each in recent_rebalances(client, leader, partition, RECORDS, BYTES_MAX) if each.group == name]


def _add_rebalances(facts: GroupFacts, seen: Sequence[Rebalance]) -> None:
    if not seen:
        return
    last = seen[-1]
    facts.rebalanced_ms, facts.generation = last.timestamp_ms, last.generation
    facts.joined = None if last.joined is None else [str(each) for each in last.joined]
    facts.left = None if last.left is None else [str(each) for each in last.left]
    facts.generations_seen, facts.seen_since_ms = len(seen), seen[0].timestamp_ms
    if change := next((each for each in reversed(seen) if each.joined or each.left), None):
        joined, left = ([str(each) for each in members or ()] for members in (change.joined, change.left))
        facts.last_change = MemberChange(at_ms=change.timestamp_ms, joined=joined, left=left)


def _is_unavailable(lag: PartitionLag) -> bool:
    return lag.end is None or (lag.position is None and lag.start is None)


def _uncommitted(lags: Sequence[PartitionLag]) -> list[Uncommitted]:
    """Returns the partitions with records but no committed offset, sorted by descending record count."""
    found = [
        Uncommitted(
            partition=str(each.partition),
            records=each.end - each.start,
            reader=None if each.member is None else each.member.name,
        )
        for each in lags
        if each.position is None and each.end is not None and each.start is not None and each.end > each.start
    ]
    return sorted(found, key=lambda each: -each.records)


def _find_unowned(group: Group, lags: Sequence[PartitionLag]) -> list[str]:
    """Returns the subscribed partitions of a stable group that are assigned to no member.

    The list is empty for a streams group, because such a group assigns tasks instead. It is also empty if a member's
    assignment cannot be read.
    """
    subscribed = {topic for member in group.members for topic in member.subscribed}
    owned = {each for member in group.members for each in member.assignment}
    if group.state != "Stable" or group.type == STREAMS or not all(each.is_assignment_known for each in group.members):
        return []
    return [str(each) for each in sorted({lag.partition for lag in lags} - owned) if each.topic in subscribed]


def _find_long_unowned(client: Client, group: Group) -> LongUnowned | None:
    try:
        return find_long_unowned(ask_unowned_report(client, group.coordinator.id, group.id).value).get(group.id)
    except ClientError as error:
        client.warn(f"could not check how long partitions have had no owner: {error}")
        return None


def _lags(client: Client, group: Group) -> list[Lag]:
    """Returns the lagging partitions, largest lag first.

    It reads the committed offsets twice, to see whether the group makes progress.
    """
    positions = committed(client, group.id)
    there = leaders(client, {each.topic for each in positions})
    ends: dict[TopicPartition, int] = {}
    stable: dict[TopicPartition, int] = {}
    for leader in {each for each in there.values() if each is not None}:
        wanted = {each: LATEST for each in positions if there.get(each) == leader}
        ends |= {each: reported.offset for each, reported in offsets_from(client, leader, wanted).items()}
        told_stable = offsets_from(client, leader, wanted, isolation=READ_COMMITTED)
        stable |= {each: reported.offset for each, reported in told_stable.items()}
    readers = {part: each.name for each in group.members for part in each.assignment}
    lags = [
        Lag(
            partition=str(partition),
            position=position.offset,
            records=max(0, ends.get(partition, position.offset) - position.offset),
            reader=readers.get(partition),
            has_leader=there.get(partition) is not None,
            is_held_back=stable.get(partition, -1) <= position.offset < ends.get(partition, -1),
        )
        for partition, position in positions.items()
        if ends.get(partition, position.offset) > position.offset or there.get(partition) is None
    ]
    if lags:  # Consumers that use assign() commit without being members.
        time.sleep(SAMPLE_INTERVAL_S)
        later = {str(partition): position.offset for partition, position in committed(client, group.id).items()}
        for lag in lags:
            lag.has_moved = later.get(lag.partition, lag.position) != lag.position
    return sorted(lags, key=lambda each: -each.records)
