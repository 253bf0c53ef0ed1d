"""Reports the records that a share group's members reject, or that reach the delivery limit.

Occasional failures are normal. They are reported as a problem in two cases:

- Records keep failing, and members accept no record between the failures.
- Records are dropped for good, because they reach the delivery limit and the group has no dead letter topic.
"""

from __future__ import annotations

from typing import NamedTuple

from broker.environment.refusals import RefusalTable
from protocol.extensions.refusals import RefusalKey, RefusalKind


class FailedJobs(NamedTuple):
    size: int
    are_dropped: bool
    """Whether the failed records are dropped for good, because they have reached the delivery limit and the group has
    no dead letter topic.
    """
    follow_success: bool
    """Whether a member has accepted any record of the partition between the previous failure and this one."""


def remember_failed_jobs(table: RefusalTable, group: str, topic: str, jobs: FailedJobs) -> None:
    failing = RefusalKey(RefusalKind.JOBS_FAILING, name=topic, group=group)
    if jobs.follow_success:
        table.forget(failing)
    table.add(RefusalKey(RefusalKind.JOBS_DROPPED, name=topic, group=group) if jobs.are_dropped else failing, jobs.size)
