"""Reports the failed tasks of Kafka Connect."""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import quote

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.remedy import Command, advise
from admin.diagnosis.snapshot import FailedTask, Snapshot


def find(snapshot: Snapshot) -> Iterator[Finding]:
    yield from map(_describe_failure, snapshot.failed_tasks)
    if snapshot.connect_unchecked:
        yield Finding(
            kinds.CONNECT_NOT_CHECKED,
            Severity.NOTE,
            f"the tasks of Kafka Connect could not be checked: {snapshot.connect_unchecked}",
            "ask a worker for /connectors?expand=status, or run doctor as a user who may read Connect's status topic",
        )


def _describe_failure(failed: FailedTask) -> Finding:
    url = f"WORKER_URL/connectors/{quote(failed.connector, safe='')}/tasks/{failed.task}"
    cause = f" with {failed.exception}" if failed.exception else ""
    return Finding(
        kinds.CONNECT_TASK_FAILED,
        Severity.NOTE,
        f"task {failed.task} of the connector {failed.connector} has failed{cause}",
        advise(
            "get the full error from a Connect worker, correct its cause, and restart the task",
            Command(f"curl {url}/status", ("WORKER_URL",)),
            Command(f"curl -X POST {url}/restart", ("WORKER_URL",)),
        ),
        f"{failed.connector}-{failed.task}",
        group=failed.group,
    )
