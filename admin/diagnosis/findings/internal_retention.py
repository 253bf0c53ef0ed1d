"""Finds the internal topics whose settings let them lose current entries. Any Kafka client can make such a change."""

from __future__ import annotations

from collections.abc import Iterator

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.remedy import advise
from admin.diagnosis.snapshot import Snapshot
from config.internal_retention import find_losing_changes, list_keeping_settings
from protocol.internal_topics import INTERNAL_TOPICS


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for topic in snapshot.topics:
        internal = INTERNAL_TOPICS.get(topic.name)
        if internal is None:
            continue
        keeping = list_keeping_settings(is_compacted=internal.is_compacted)
        losing = find_losing_changes(keeping, topic.expiry, is_compacted=internal.is_compacted)
        if keys := [key for key in losing if key in keeping]:
            present = " and ".join(f"{key}={topic.expiry[key]}" for key in keys)
            names = (topic.name, *(f"{key}={keeping[key]}" for key in keys))
            yield Finding(
                kinds.INTERNAL_TOPIC_EXPIRES,
                Severity.CRITICAL,
                f"the internal topic {topic.name} has {present}, so it can lose records that {internal.users} need",
                advise("make it keep them", suggest_change(snapshot, "config", "set", "topic", names=names)),
                subject=topic.name,
            )
