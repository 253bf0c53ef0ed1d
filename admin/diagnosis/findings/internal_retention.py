"""Finds the internal topics whose settings let them lose current entries. Any Kafka client can make such a change."""

from __future__ import annotations

from collections.abc import Iterator

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.remedy import advise
from admin.diagnosis.snapshot import Snapshot
from config.internal_retention import find_losing_changes, list_keeping_settings
from config.retention import RETENTION_MS
from protocol.internal_topics import INTERNAL_TOPICS, REMOTE_LOG_METADATA_TOPIC


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for topic in snapshot.topics:
        internal = INTERNAL_TOPICS.get(topic.name)
        if internal is None:
            continue
        keeping = list_keeping_settings(is_compacted=internal.is_compacted)
        losing = find_losing_changes(keeping, topic.expiry, is_compacted=internal.is_compacted)
        if keys := [key for key in losing if key in keeping]:
            severity, loss = Severity.CRITICAL, f"so it can lose records that {internal.users} need"
            if topic.name == REMOTE_LOG_METADATA_TOPIC and keys == [RETENTION_MS]:  # A broker's setting allows this.
                severity, loss = Severity.NOTE, "which is safe only while each tiered topic has a shorter retention"
            present = " and ".join(f"{key}={topic.expiry[key]}" for key in keys)
            # Another policy can put a limit into effect that does nothing now.
            wrong = [key for key, value in keeping.items() if topic.expiry.get(key, value) != value]
            names = (topic.name, *(f"{key}={keeping[key]}" for key in wrong))
            yield Finding(
                kinds.INTERNAL_TOPIC_EXPIRES,
                severity,
                f"the internal topic {topic.name} has {present}, {loss}",
                advise("make it keep them", suggest_change(snapshot, "config", "set", "topic", names=names)),
                subject=topic.name,
            )
