"""Reports records whose files were deleted from outside without leaving proof that would keep the log closed.

The evidence has harmless explanations too, such as an earlier cleanup.policy=compact, so the log stays in service.
"""

from __future__ import annotations

from collections.abc import Iterable

from broker.environment.safeguards import Safeguards
from broker.replication.replica import Replica
from protocol.extensions.safeguards import Reason
from storage.log import Log


def note_missing_start(log: Log) -> None:
    """Call it for a log that is not tiered, after a clean shutdown, which leaves the leader epochs beginning at the log
    start."""
    earliest = log.leader_epochs.earliest
    if earliest is not None and max(earliest.start_offset, log.log_start_offset) < log.local_start_offset:
        start_offset = max(earliest.start_offset, log.log_start_offset)
        log.note_missing(start_offset, log.local_start_offset, "its first segments were gone when the node started")


def report_missing_records(replicas: Iterable[Replica], safeguards: Safeguards) -> None:
    details = {}
    for replica in replicas:
        missing = replica.log.missing
        if missing is not None and replica.log.log_start_offset < missing.until_start_offset:
            details[str(replica.topic_partition)] = (
                f"this replica lacks the offsets {missing.start_offset} to {missing.end_offset - 1}: {missing.evidence}"
            )
    safeguards.replace(Reason.RECORDS_MISSING, details)
