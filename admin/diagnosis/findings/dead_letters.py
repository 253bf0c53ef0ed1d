"""Checks for dead letters that nobody reads."""

from __future__ import annotations

from collections.abc import Iterator

from admin.diagnosis import kinds
from admin.diagnosis.finding import TOPIC_PREFIX, Finding, Severity
from admin.diagnosis.findings.addresses import suggest_command
from admin.diagnosis.remedy import Advice, advise, join_steps
from admin.diagnosis.snapshot import Snapshot
from common.quantities import pluralize
from protocol.extensions.refusals import RefusalKind


def find(snapshot: Snapshot) -> Iterator[Finding]:
    reported = {
        each.key.group
        for broker in snapshot.brokers
        for each in broker.refusals or ()
        if each.key.kind is RefusalKind.JOBS_FAILING and each.is_problem
    }
    for each in snapshot.unread_dead_letters:
        queues = sorted(group for group, topic in snapshot.dead_letter_topics.items() if topic == each.topic)
        if queues and reported.issuperset(queues):
            continue
        count = f"{'about' if each.is_partial else 'up to'} {pluralize(each.records, 'record')}"
        groups = "no running group that this login may see" if each.may_hide_groups else "no running group"
        yield Finding(
            kinds.DEAD_LETTERS_UNREAD,
            Severity.NOTE,
            f"the dead letter topic {each.topic} has received {count} in the last 24 hours, and {groups} reads it",
            _advise(snapshot, each.topic, queues),
            each.topic,
            topic=each.topic,
        )


def _advise(snapshot: Snapshot, topic: str, queues: list[str]) -> Advice:
    if queues:
        replay = suggest_command(snapshot, "group", "replay", names=queues[:1])
    else:
        replay = suggest_command(snapshot, "topic", "replay", names=[topic])
    return join_steps(
        advise("check why they failed", suggest_command(snapshot, "consume", "-o", "-5", "-e", names=[topic])),
        advise("Once the application is repaired, send back any that have not been replayed yet", replay),
        f"This note ends a day after the last record. To hide it, give doctor --ignore {TOPIC_PREFIX}{topic}",
    )
