"""Notes the unfinished copies of `barnabas migrate topics`, whose refusal of producers may otherwise be a surprise."""

from __future__ import annotations

from collections.abc import Iterator

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.snapshot import Snapshot
from protocol.extensions.node_status import UNFINISHED_COPIES


def find(snapshot: Snapshot) -> Iterator[Finding]:
    topics = sorted({name for broker in snapshot.brokers for name in broker.read_status(UNFINISHED_COPIES) or ()})
    if topics:
        yield Finding(
            kinds.COPY_UNFINISHED,
            Severity.NOTE,
            f"the migration of {some(topics)} is not finished: producers are rejected, and retention is paused",
            "when the applications move, repeat the command that made the copy, with --finish",
        )
