"""The broker of these tests is the fixture `kafka`; it comes with Barnabas, and has the content of cluster.yaml."""

from collections.abc import Iterator
from threading import Event, Thread

import pytest
from worker import Worker


@pytest.fixture(autouse=True)
def attempts(kafka) -> Iterator[list[str]]:
    """Runs a worker, and returns the names of the jobs that it has started. Each job says how often it fails."""
    kafka.configure_group("workers", {"share.delivery.count.limit": "3", "barnabas.share.backoff.ms": "20"})
    started: list[str] = []

    def handle(job: dict) -> None:
        started.append(job["name"])
        if started.count(job["name"]) <= job["failures"]:
            raise ConnectionError("the database is down")

    stop = Event()
    running = Thread(target=Worker(kafka.bootstrap_servers, handle).run, args=(stop,))
    running.start()
    yield started
    stop.set()
    running.join()


def test_retries_a_job_until_it_succeeds(kafka, attempts: list[str]) -> None:
    kafka.produce("jobs", '{"name": "resize", "failures": 2}')
    kafka.wait_until_consumed("jobs", group="workers", timeout=30)
    assert attempts == ["resize"] * 3
    assert kafka.records("dlq.jobs") == []


def test_gives_a_job_up_at_the_delivery_limit(kafka, attempts: list[str]) -> None:
    kafka.produce("jobs", '{"name": "upload", "failures": 99}')
    [letter] = kafka.wait_for_records("dlq.jobs", timeout=30)
    assert attempts == ["upload"] * 3
    assert letter.value == b'{"name": "upload", "failures": 99}'


def test_rejects_an_invalid_job_at_once(kafka, attempts: list[str]) -> None:
    kafka.produce("jobs", "not JSON")
    [letter] = kafka.wait_for_records("dlq.jobs", timeout=30)
    assert (letter.value, attempts) == (b"not JSON", [])
