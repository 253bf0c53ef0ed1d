"""Reports the records that a share group's members reject, or that reach the delivery limit.

Such failures count as a problem only if no other record succeeds meanwhile, or if the records are dropped.
"""

from __future__ import annotations

from typing import NamedTuple

from broker.environment.refusals import RefusalTable
from protocol.extensions.refusals import RefusalKey, RefusalKind


class FailedJobs(NamedTuple):
    size: int
    are_dropped: bool
    """Whether the records are dropped: they have reached the delivery limit, and there is no dead letter topic."""
    follow_success: bool
    """Whether a record of the partition was accepted since the previous failure."""


def remember_failed_jobs(table: RefusalTable, group: str, topic: str, jobs: FailedJobs) -> None:
    failing = RefusalKey(RefusalKind.JOBS_FAILING, name=topic, group=group)
    if jobs.follow_success:
        table.forget(failing)
    table.add(RefusalKey(RefusalKind.JOBS_DROPPED, name=topic, group=group) if jobs.are_dropped else failing, jobs.size)
