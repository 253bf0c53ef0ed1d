"""Reports the results of the brokers' log scrubbers, which check stored records for corruption.

Damage that stays unrepaired is reported by `safeguards.py` instead.
"""

from __future__ import annotations

from collections.abc import Iterator

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.remedy import advise
from admin.diagnosis.snapshot import Snapshot
from common.quantities import pluralize
from protocol.extensions.safeguards import Reason


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for broker in snapshot.brokers:
        if (status := broker.scrub) is None:
            continue
        reasons = {each.reason for each in broker.safeguards}
        holes = status.log_holes
        if holes and reasons.isdisjoint((Reason.SEGMENT_DAMAGED, Reason.RECORDS_MISSING)):
            text = f"broker {broker.id} is repairing {pluralize(holes, 'hole')} in its logs"
            yield Finding(kinds.REPAIR_RUNNING, Severity.WARNING, text, "wait, and check again")
        if status.recent_repairs:
            text = f"broker {broker.id} has repaired {pluralize(status.recent_repairs, 'segment')} in the last day"
            remedy = "its log names them. Unless someone has changed the files, check its disk with dmesg and smartctl"
            yield Finding(kinds.SEGMENTS_REPAIRED, Severity.NOTE, text, remedy)
        if status.is_overdue:
            text = f"the scrubber of broker {broker.id} needs more than twice barnabas.scrub.interval.ms for a pass"
            setting = "barnabas.scrub.max.bytes.per.second=20000000"
            faster = suggest_change(snapshot, "config", "set", "cluster", setting)
            yield Finding(kinds.SCRUB_OVERDUE, Severity.WARNING, text, advise("let it read faster", faster))


def last_pass_age_s(snapshot: Snapshot) -> float | None:
    """Returns the longest time that any broker has gone since it last completed a scrub of its logs.

    Returns None if some broker has not completed one yet.
    """
    ages = [each.scrub.age_s for each in snapshot.brokers if each.scrub is not None and each.scrub.age_s is not None]
    return max(ages) if ages and len(ages) == len(snapshot.brokers) else None
