"""When a node's gateway process exits, and when its services are created."""

from __future__ import annotations

import itertools
import os
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest
import trustme
from starlette.responses import PlainTextResponse

from client.errors import ClientError
from config.services import HEALTH_PATH
from gateway import for_node
from gateway.apis import RenewalMonitor
from gateway.http.service import LazyService, Service
from tests.support.asgi import ask
from tests.support.certificates import pem_file


@pytest.fixture
def ends(monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """The two ends of the standard input of the process."""
    theirs, ours = os.pipe()
    monkeypatch.setattr(for_node, "CHANNEL", theirs)
    monkeypatch.setattr(for_node, "CHECK_INTERVAL_S", 0)
    yield SimpleNamespace(theirs=theirs, ours=ours)
    os.close(theirs)


@pytest.mark.parametrize(
    ("status", "is_used", "end"), [(200, False, 0), (401, False, 0), (500, False, 100), (200, True, 100)]
)
def test_health_checks_do_not_keep_the_gateway_running(ends, status, is_used, end):
    results = []
    service = LazyService(lambda: Service(PlainTextResponse("", status)), results.append)
    if is_used:
        ask(service, "/")

    def clock():
        ask(service, HEALTH_PATH)
        assert len(results) < end + 10
        return len(results)

    for_node.wait_for_end([service], 100, clock)
    assert len(results) > end and set(results) == {status != 500}
    os.close(ends.ours)


def test_the_gateway_exits_with_the_node(ends: Any) -> None:
    os.close(ends.ours)
    seconds = itertools.count()
    for_node.wait_for_end([], 3600, lambda: next(seconds))
    assert next(seconds) < 10


@pytest.mark.parametrize(("asked_until", "busy_until", "end"), [(1, 0, 10), (100, 0, 110), (1, 200, 210)])
def test_the_gateway_exits_when_it_is_unused(ends: Any, asked_until: int, busy_until: int, end: int) -> None:
    now = -1
    service = LazyService(lambda: Service(PlainTextResponse(""), is_busy=lambda: now < busy_until))

    def clock() -> float:
        nonlocal now
        now += 1
        if now < asked_until and now % 5 == 0:
            ask(service, "/")
        return now

    for_node.wait_for_end([service], 10, clock)
    assert abs(now - end) <= 5
    os.close(ends.ours)


def test_a_service_is_made_once_at_its_first_request() -> None:
    happened: list[str] = []

    def make() -> Service:
        happened.append("made")
        return Service(PlainTextResponse("here"), close=lambda: happened.append("closed"))

    LazyService(make).close()
    service = LazyService(make)
    assert not happened and not service.is_busy()
    assert [ask(service, "/").text for _ in range(2)] == ["here", "here"]
    service.close()
    assert happened == ["made", "closed"]


def test_a_service_that_cannot_start_names_the_cause() -> None:
    def make() -> Service:
        raise ClientError("the level must be NONE")

    answer = ask(LazyService(make), "/")
    assert answer.status == 500 and "cannot start: the level must be NONE" in answer.text


def test_the_gateway_exits_when_its_key_store_is_renewed(ends, tmp_path):
    file, authority = tmp_path / "keystore.pem", trustme.CA()
    file.write_text(pem_file(authority.issue_cert("localhost")))
    monitor = RenewalMonitor({"ssl.keystore.type": "PEM", "ssl.keystore.location": str(file)})
    assert not monitor.is_renewed()
    renewed = pem_file(authority.issue_cert("localhost"))
    file.write_text(renewed[:100])
    assert not monitor.is_renewed()
    file.write_text(renewed)
    seconds = itertools.count()
    for_node.wait_for_end([], 3600, lambda: next(seconds), [monitor])
    assert next(seconds) < 10
    os.close(ends.ours)
