"""The broker of these tests is the fixture `kafka`; it comes with Barnabas, and has the content of cluster.yaml."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

GROUP = "click-counts-v1"
MINUTE_MS = 60_000
START_MS = 1_767_225_600_000  # 2026-01-01, midnight


@pytest.fixture(autouse=True)
def job(kafka, tmp_path: Path) -> Iterator[None]:
    """Runs the job in a process, because Quix Streams needs the main thread. Its state is in an empty folder."""
    command = [sys.executable, Path(__file__).with_name("job.py"), "v1"]
    environment = os.environ | {"BARNABAS_BOOTSTRAP_SERVER": kafka.bootstrap_servers}
    with subprocess.Popen(command, cwd=tmp_path, env=environment) as process:
        try:
            kafka.wait_until_reading(GROUP, timeout=60)
            yield
        finally:
            process.kill()


def click(kafka, *minutes: int) -> None:
    """Writes clicks of one user, and waits until the job has committed them."""
    for minute in minutes:
        kafka.produce("clicks", '{"page": "/"}', key="alice", timestamp=START_MS + minute * MINUTE_MS)
    kafka.wait_until_consumed("clicks", GROUP, timeout=60)


def read_counts(kafka) -> list[int]:
    return [json.loads(record.value)["clicks"] for record in kafka.records("click-counts.v1")]


def test_a_late_click_counts_only_within_the_grace_period(kafka) -> None:
    click(kafka, 10, 62, 59)
    assert read_counts(kafka) == []
    click(kafka, 70, 58, 130)
    assert read_counts(kafka) == [2, 2]


def test_each_click_counts_once_after_a_rebalance(kafka) -> None:
    click(kafka, 10, 20)
    kafka.rebalance(GROUP)
    click(kafka, 30, 70)
    assert read_counts(kafka) == [3]


def test_each_click_counts_once_after_a_session_timeout(kafka) -> None:
    click(kafka, 10, 20)
    kafka.expire(GROUP)
    click(kafka, 30, 70)
    assert read_counts(kafka) == [3]
