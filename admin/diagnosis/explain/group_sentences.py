"""Puts the facts about a group into sentences, for `explain group` and the console. Does no I/O.

The cluster sees members and committed offsets, but not what an application has read or why it behaves as it does. So
the sentences state only what the cluster sees, and say "unknown" for the rest.
`tests/unit/admin/diagnosis/test_group_truth.py` runs simulated applications, and compares the sentences with what these
applications have really done.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import UNSET

from admin.diagnosis.explain import dead_letters, hot_partitions, queue, rejected_members, stalled_partitions, streams
from admin.diagnosis.explain.group import GroupFacts, Lag
from admin.diagnosis.finding import some
from admin.diagnosis.remedy import as_sentence
from admin.diagnosis.unowned_partitions import REMEDY
from admin.diagnosis.unstable_groups import RESTLESS
from client.advice import command
from client.groups import REBALANCING
from client.time_lag import age_text
from common.quantities import duration_text, pluralize
from protocol.extensions.group_lag import Progress

LAG_SENTENCES_MAX: Final = 5


def sentences(facts: GroupFacts, *, is_for_console: bool = False) -> Iterator[str]:
    """Yields the sentences that explain a group's state.

    With `is_for_console`, the sentences omit hints on command line options. They also omit a share group's in-flight
    records, which the web console shows in a table.
    """
    members = pluralize(len(facts.members), "member") if facts.members else "no members"
    subject = facts.group if facts.type is UNSET else f"The {facts.type} group {facts.group}"
    yield f"{subject} is {facts.state}, with {members}; its coordinator is broker {facts.coordinator}."
    yield from rejected_members.sentences(facts.rejected or ())
    yield from _describe_rebalances(facts)
    if facts.left and facts.members and facts.reason is None and not is_for_console:
        yield "To see whether a member left or timed out, give the address of the coordinator's metrics (--metrics)."
    if facts.protocol is not UNSET:
        yield f"It reads no topics: its members share work by the protocol {facts.protocol}."
    elif facts.shares is not UNSET:
        yield from queue.sentences(facts.group, facts.shares, lists_jobs=not is_for_console)
        if facts.dead_letter_topic is not UNSET:
            yield from dead_letters.sentences(facts.dead_letter_topic)
    else:
        yield from _describe_members(facts)
        yield from _describe_lag(facts)
        yield from (stalled_partitions.describe(facts.group, each) for each in facts.stalled or ())
        yield from _describe_unknown_lag(facts)
        yield from hot_partitions.sentences(facts.hot or ())


def _format_age(facts: GroupFacts, at_ms: int) -> str:
    return duration_text(max(0, facts.asked_ms - at_ms) // 1000)


def _describe_rebalances(facts: GroupFacts) -> Iterator[str]:
    if facts.is_simple:
        yield "Its offsets were committed without joining it: by consumers that use assign(), or by a tool."
    if facts.is_simple or facts.rebalanced_ms is None:
        return
    text = f"It last rebalanced {_format_age(facts, facts.rebalanced_ms)} ago"
    if (change := facts.last_change) is not UNSET:
        if change.at_ms != facts.rebalanced_ms:
            text += f". Its members last changed {_format_age(facts, change.at_ms)} ago"
        parts = [f"{some(each)} {verb}" for each, verb in ((change.left, "left"), (change.joined, "joined")) if each]
        text += f": {' and '.join(parts)}"
    yield f"{text}."
    if facts.reason is not None:
        # The coordinator's log adds the client's own reason, which most libraries do not send.
        yield f"The coordinator's reason for the last rebalance: {facts.reason.replace(' (no reason given)', '')}."
    if facts.generations_seen > 2 and facts.seen_since_ms is not None:
        yield f"It has rebalanced {facts.generations_seen} times in the last {_format_age(facts, facts.seen_since_ms)}."


def _describe_members(facts: GroupFacts) -> Iterator[str]:
    if facts.stopped is not UNSET:
        yield (
            f"{pluralize(len(facts.stopped), 'static member')} stopped: {some(facts.stopped)}. Such a member keeps "
            "its partitions until it returns or its session times out."
        )
    if facts.tasks is not UNSET:
        yield from streams.sentences(facts.tasks)
    elif facts.waits_for:
        yield f"It is waiting for {some(facts.waits_for)} to accept the new assignment."
    elif facts.state in RESTLESS and facts.stopped is UNSET:
        yield (
            "The rebalance is waiting for members. A busy one has until its max.poll.interval.ms (by default "
            "5 minutes), and a crashed one is removed after its session timeout."
        )
    recent = facts.unowned or []
    if facts.long_unowned is not UNSET:
        yield f"{as_sentence(facts.long_unowned.describe())} {as_sentence(REMEDY)}"
        old = set(facts.long_unowned.partitions)
        recent = [each for each in recent if each not in old]
    if recent:
        yield (
            f"No member is assigned to {some(recent)}, although the group subscribes to the topic. Consumers "
            "discover new partitions within metadata.max.age.ms (by default 5 minutes). If this lasts longer, check "
            "that all of them may describe the topic, and restart one."
        )


def _describe_lag(facts: GroupFacts) -> Iterator[str]:
    if facts.past_end is not UNSET:
        yield (
            f"Its committed offset is past the end of the log in {some(facts.past_end)}, as after a power failure or "
            f"an unclean election. Its consumers can skip new records there (`{command('group', 'seek')}` moves it)."
        )
    lags = [each for each in facts.lags if each.records]
    is_whole = not facts.uncommitted and facts.unavailable is UNSET
    if lags:
        total = pluralize(sum(each.records for each in lags), "record")
        yield f"It is {'' if is_whole else 'at least '}{total} behind, in {pluralize(len(lags), 'partition')}."
    elif facts.topics and is_whole and facts.past_end is UNSET:
        yield f"It has no lag in {some(facts.topics)}."
    alike: dict[str, list[Lag]] = {}
    for lag in sorted(lags, key=lambda each: each.time is UNSET or each.time.progress is not Progress.STUCK):
        alike.setdefault(_describe_state(lag, facts), []).append(lag)
    for state, partitions in list(alike.items())[:LAG_SENTENCES_MAX]:
        records = pluralize(sum(each.records for each in partitions), "record")
        if partitions[0].is_held_back and not partitions[0].has_moved:
            state += f" (`{command('explain', 'partition', names=[partitions[0].partition])}`)"
        yield f"{some(each.partition for each in partitions)}: {records}; {state}{_describe_age(partitions)}."


def _describe_state(lag: Lag, facts: GroupFacts) -> str:
    """Describes the consumer of a lagging partition, in a phrase such as `assigned to X, which has stopped`.

    The caller combines the partitions with the same phrase into one sentence.
    """
    if lag.is_held_back and not lag.has_moved:
        return "all of them are behind an open transaction"
    if lag.reader is None and facts.members and facts.state in REBALANCING:
        text = "the assignment is unknown during the rebalance"
    elif lag.reader is None:
        text = "no member is assigned"
    elif facts.stopped is not UNSET and facts.members.count(lag.reader) == facts.stopped.count(lag.reader):
        return f"assigned to {lag.reader}, which has stopped"
    elif lag.time is not UNSET and lag.time.progress not in (Progress.UNKNOWN, Progress.NO_MEMBERS):
        return f"assigned to {lag.reader}, which is {lag.time.progress}"
    else:
        text = f"assigned to {lag.reader}"
    return f"{text}; the committed offset is moving" if lag.has_moved else text


def _describe_age(lags: Sequence[Lag]) -> str:
    times = [(each.time.waited, each.time.moved) for each in lags if each.time is not UNSET and each.time.waited]
    if not times:
        return ""
    waited, moved = max(times, key=lambda each: each[0].seconds)
    if waited.seconds < 1:
        return ""
    last_move = f", and its offset last moved {age_text(moved)} ago" if moved.is_known else ""
    return f". The oldest unread record is {age_text(waited)} old{last_move}"


def _describe_unknown_lag(facts: GroupFacts) -> Iterator[str]:
    if not facts.topics:
        yield "Its lag is unknown, because it has no committed offsets and no assigned partitions."
    if facts.unavailable is not UNSET:
        explain = command("explain", "partition", names=facts.unavailable[:1])
        yield f"Its lag is unknown in {some(facts.unavailable)}, because no leader is available (`{explain}`)."
    if facts.uncommitted:
        records = sum(each.records for each in facts.uncommitted)
        yield (
            f"It has committed no offset in {pluralize(len(facts.uncommitted), 'partition')} with "
            f"{pluralize(records, 'record')}: {some(each.partition for each in facts.uncommitted)}. Its lag there is "
            "unknown, because its consumers' auto.offset.reset decides where they start."
        )
