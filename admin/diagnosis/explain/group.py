"""Explains a group: the cause of its last rebalance, the members that it waits for, and its lag."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from admin.dead_letters.topics import DeadLetterTopic
from admin.diagnosis.explain import dead_letters, queue, streams
from admin.diagnosis.finding import some
from admin.diagnosis.group_history import Rebalance
from admin.diagnosis.node_pages import NodePages
from admin.diagnosis.unstable_groups import RESTLESS, recent_rebalances
from client.advice import command
from client.any_group import find_group
from client.client import Client
from client.errors import ClientError, RefusedError
from client.groups import CLASSIC, SHARE, STREAMS, Group, committed
from client.lag import PartitionLag, describe_full_lag
from client.offsets import LATEST, READ_COMMITTED, leaders, offsets_from
from client.time_lag import age_text, describe_time_lag
from common.quantities import duration_text, pluralize
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, partition_for
from protocol.extensions.group_lag import Progress, TimeLag
from protocol.ids import TopicPartition

RECORDS: Final = 100_000
BYTES_MAX: Final = 16 << 20
"""Only this much of the end of the group's `__consumer_offsets` partition is read."""
SAMPLE_INTERVAL_S: Final = 1.0
LAGGING_NAMED: Final = 5


class Lag(msgspec.Struct, kw_only=True):
    partition: str
    position: int
    records: int
    reader: str | None = None
    """The assigned member, if any."""
    has_leader: bool = True
    is_held_back: bool = False
    """Whether the unread records are in an open transaction."""
    has_moved: bool = False
    """Whether the committed offset moved between two samples."""
    time: TimeLag | UnsetType = UNSET
    """Only a Barnabas coordinator reports it."""


class Uncommitted(msgspec.Struct, kw_only=True):
    """A partition that has records, and in which the group has committed no offset."""

    partition: str
    records: int
    """All records of the partition. The group may start before or after them."""
    reader: str | None = None


class GroupFacts(msgspec.Struct, kw_only=True):
    group: str
    asked_ms: int
    state: str
    coordinator: int
    members: list[str]
    is_simple: bool = False
    """Whether it never had members, because its consumers assign partitions manually."""
    waits_for: list[str] = []
    """The members that have not reached the target assignment. Classic groups do not report them."""
    rebalanced_ms: int | None = None
    generation: int | None = None
    joined: list[str] | None = None
    left: list[str] | None = None
    generations_seen: int = 0
    """The number of rebalances in the log since `seen_since_ms`."""
    seen_since_ms: int | None = None
    reason: str | None = None
    """The rebalance reason, which only a Barnabas coordinator reports."""
    lags: list[Lag] = []
    uncommitted: list[Uncommitted] = []
    time: TimeLag | UnsetType = UNSET
    past_end: list[str] | UnsetType = UNSET
    """The partitions whose committed offset is greater than the end of their log."""
    unowned: list[str] | UnsetType = UNSET
    """The partitions of a stable group's topics that no member has."""
    type: str | UnsetType = UNSET
    """This field and the next four are unset for consumer groups."""
    protocol: str | UnsetType = UNSET
    """Of a classic group that reads no topics."""
    shares: list[queue.SharePartitionFacts] | UnsetType = UNSET
    dead_letter_topic: DeadLetterTopic | UnsetType = UNSET
    tasks: streams.StreamsFacts | UnsetType = UNSET


def collect_facts(client: Client, name: str, asked_ms: int, pages: NodePages) -> GroupFacts:
    group = find_group(client, name)
    if group is None:
        raise ClientError(
            f"There is no group {name}: it never existed, or its offsets have expired (`{command('group', 'list')}`)"
        )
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
            if each.epoch is not None and group.epoch is not None and each.epoch < group.epoch
            # A share group never waits, and a streams group reports tasks instead.
            if group.type not in (SHARE, STREAMS)
        ],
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
        facts.uncommitted = _uncommitted(lags)
        facts.past_end = [str(each.partition) for each in lags if (each.lag or 0) < 0] or UNSET
        facts.unowned = _find_unowned(group, lags) or UNSET
        facts.lags = _lags(client, group)
        if (time_lag := describe_time_lag(client, group)) is not None:
            facts.time = time_lag.total
            for each in facts.lags:
                each.time = time_lag.partitions.get(each.partition, UNSET)
    return facts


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


def _uncommitted(lags: Sequence[PartitionLag]) -> list[Uncommitted]:
    """Returns the partitions with records but no committed offset, largest first."""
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
    """Streams groups assign tasks instead. A member whose assignment cannot be read may have any partition."""
    subscribed = {topic for member in group.members for topic in member.subscribed}
    owned = {each for member in group.members for each in member.assignment}
    if group.state != "Stable" or group.type == STREAMS or not all(each.is_assignment_known for each in group.members):
        return []
    return [str(each) for each in sorted({lag.partition for lag in lags} - owned) if each.topic in subscribed]


def _lags(client: Client, group: Group) -> list[Lag]:
    """Returns the lagging partitions, largest lag first. Samples them twice to see whether the group makes progress."""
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
    if group.is_simple or any(each.reader for each in lags):
        time.sleep(SAMPLE_INTERVAL_S)
        later = {str(partition): position.offset for partition, position in committed(client, group.id).items()}
        for lag in lags:
            lag.has_moved = later.get(lag.partition, lag.position) != lag.position
    return sorted(lags, key=lambda each: -each.records)


def sentences(facts: GroupFacts, *, lists_jobs: bool = True) -> Iterator[str]:
    members = pluralize(len(facts.members), "member") if facts.members else "no members"
    subject = facts.group if facts.type is UNSET else f"The {facts.type} group {facts.group}"
    yield f"{subject} is {facts.state}, with {members}; broker {facts.coordinator} coordinates it."
    yield from _last_rebalance(facts)
    if facts.protocol is not UNSET:
        yield f"It reads no topics: its members share work by the protocol {facts.protocol}."
    elif facts.shares is not UNSET:
        yield from queue.sentences(facts.group, facts.shares, lists_jobs=lists_jobs)
        if facts.dead_letter_topic is not UNSET:
            yield from dead_letters.sentences(facts.dead_letter_topic)
    else:
        yield from _explain_wait(facts) if facts.tasks is UNSET else streams.sentences(facts.tasks)
        yield from _why_behind(facts)


def _explain_wait(facts: GroupFacts) -> Iterator[str]:
    if facts.waits_for:
        yield (
            f"It waits for {some(facts.waits_for)} to take over the newest assignment, and to give back the "
            "partitions that it lost."
        )
    elif facts.state in RESTLESS:
        yield (
            "It waits until all members have joined again: each may first finish its fetched records "
            "(max.poll.interval.ms, 5 minutes unless set), and a dead one is removed after its session timeout."
        )


def _last_rebalance(facts: GroupFacts) -> Iterator[str]:
    if facts.is_simple:
        yield "It never had any, and so never rebalanced: its consumers choose their partitions themselves."
        return
    if facts.rebalanced_ms is None:
        yield "When it last rebalanced is not known: the log does not reach back so far, or may not be read."
        return
    ago = duration_text(max(0, facts.asked_ms - facts.rebalanced_ms) // 1000)
    text = f"It last rebalanced {ago} ago"
    changes = [f"{some(each)} {verb}" for each, verb in ((facts.left, "left"), (facts.joined, "joined")) if each]
    if changes:
        text += f": {' and '.join(changes)}"
    # Their coordinators also bump the epoch on their own.
    elif facts.joined is not None and facts.type not in (SHARE, STREAMS):
        text += ", with the same members: one of them joined again, with other topics or more partitions"
    yield f"{text}."
    if facts.reason is not None:
        # The coordinator's log adds the client's own reason, which most libraries do not send.
        yield f"Its coordinator says why: {facts.reason.replace(' (no reason given)', '')}."
    elif facts.left:
        yield "The metrics of a Barnabas coordinator would show whether it left by itself or timed out (--metrics)."
    if facts.generations_seen > 2 and facts.seen_since_ms is not None:
        since = duration_text(max(0, facts.asked_ms - facts.seen_since_ms) // 1000)
        yield f"It has rebalanced {facts.generations_seen} times in the last {since}."


def _why_behind(facts: GroupFacts) -> Iterator[str]:
    is_ready = facts.tasks is UNSET or facts.tasks.not_ready is None
    if facts.unowned is not UNSET:
        yield (
            f"No member owns {some(facts.unowned)}, although the group subscribes there. Its consumers notice new "
            "partitions within metadata.max.age.ms (5 minutes unless set). If this lasts, check that all of them may "
            "describe the topic, and restart one."
        )
    if facts.past_end is not UNSET:
        yield (
            f"Its committed offset is past the end of the log in {some(facts.past_end)}, as after a power failure or "
            f"an unclean election. Its consumers can skip new records there (`{command('group', 'seek')}` moves it)."
        )
    elif is_ready and not facts.lags and not facts.uncommitted:
        yield "It has read all records."
    if facts.lags:
        total = sum(each.records for each in facts.lags)
        yield f"It is {pluralize(total, 'record')} behind, in {pluralize(len(facts.lags), 'partition')}."
    stuck_first = sorted(facts.lags, key=lambda each: each.time is UNSET or each.time.progress is not Progress.STUCK)
    for lag in stuck_first[:LAGGING_NAMED]:
        yield f"{lag.partition}: {pluralize(lag.records, 'record')}; {_why(lag, facts)}{_describe_times(lag.time)}."
    if facts.uncommitted:
        records = sum(each.records for each in facts.uncommitted)
        yield (
            f"{'Besides, it' if facts.lags else 'It'} has committed no offset in "
            f"{pluralize(len(facts.uncommitted), 'partition')} with {pluralize(records, 'record')}: "
            f"{some([each.partition for each in facts.uncommitted])}. Its lag there is not known, because "
            "auto.offset.reset of its consumers decides where it begins."
        )


def _describe_times(lag: TimeLag | UnsetType) -> str:
    if lag is UNSET or lag.waited is None:
        return ""
    waited = age_text(lag.waited)
    return f"; its oldest unread record has waited {waited}, and the offset last moved {age_text(lag.moved)} ago"


def _why(lag: Lag, facts: GroupFacts) -> str:
    explain = command("explain", "partition", names=[lag.partition])
    if not lag.has_leader:
        return f"it has no leader (`{explain}`)"
    if facts.is_simple:
        return (
            "a consumer reads it, because its position moves"
            if lag.has_moved
            else "nothing was committed for one second"
        )
    if lag.reader is None:
        return "no member reads it" if facts.members else "no consumer reads it, because the group has no members"
    if lag.is_held_back and not lag.has_moved:
        return f"all of them lie behind an open transaction (`{explain}`)"
    if lag.time is not UNSET and lag.time.progress not in (Progress.UNKNOWN, Progress.NO_MEMBERS):
        return f"{lag.reader} has it, and is {lag.time.progress}"
    if lag.has_moved:
        return f"{lag.reader} reads it, and its position moves"
    if lag.time is not UNSET and lag.time.waited is not None:
        return f"{lag.reader} has it"
    return f"{lag.reader} has it, and has committed nothing for a second: it is busy, stuck, or commits rarely"
