"""Peer errors are logged once they persist, then once a minute, and when they end."""

from __future__ import annotations

import logging

import pytest

from common.peer_errors import ERRORS_MAX, EXPIRE_AFTER_S, LOG_AFTER_S, PeerErrorLog


class Bench:
    def __init__(self, caplog: pytest.LogCaptureFixture) -> None:
        caplog.set_level(logging.INFO)
        self.now_s = 1000.0
        self.peer_errors = PeerErrorLog(logging.getLogger("raft"), lambda: self.now_s)
        self._caplog = caplog

    def lasts(self, seconds: int, cause: str = "hangs", detail: str = "") -> list[str]:
        """Report an error ten times per second, and return the log messages."""
        self._caplog.clear()
        for _ in range(seconds * 10):
            self.peer_errors.report("key", "node 2", cause, detail=detail)
            self.now_s += 0.1
        return list(self._caplog.messages)


@pytest.fixture
def bench(caplog: pytest.LogCaptureFixture) -> Bench:
    return Bench(caplog)


def test_a_brief_error_is_not_logged(bench: Bench, caplog: pytest.LogCaptureFixture) -> None:
    assert bench.lasts(int(LOG_AFTER_S) - 1) == []
    bench.peer_errors.resolve("key", "is back")
    assert caplog.messages == []


def test_a_lasting_error_is_logged_once_a_minute_and_when_it_ends(
    bench: Bench, caplog: pytest.LogCaptureFixture
) -> None:
    told = bench.lasts(125, detail=": wake it")
    assert told == ["node 2 hangs (for 10 s now): wake it", "node 2 hangs (for 70 s now): wake it"]
    caplog.clear()
    bench.peer_errors.resolve("key", "is back")
    bench.peer_errors.resolve("key", "is back")
    assert caplog.messages == ["node 2 is back, after 125 s"]


def test_another_cause_is_logged_at_once_and_keeps_the_start_time(bench: Bench) -> None:
    bench.lasts(20)
    assert bench.lasts(20, "refuses") == ["node 2 refuses (for 20 s now)"]
    assert bench.lasts(20) == [], "that was told within the minute"


def test_an_error_that_no_longer_occurs_is_forgotten(bench: Bench) -> None:
    bench.lasts(20)
    assert bench.peer_errors.active_errors() == ["node 2 hangs (for 20 s now)"]
    bench.now_s += EXPIRE_AFTER_S + 1
    assert bench.peer_errors.active_errors() == []
    assert bench.lasts(5) == [], "it begins anew"


def test_others_cannot_fill_the_memory(bench: Bench) -> None:
    for number in range(2 * ERRORS_MAX):
        bench.peer_errors.report(number, str(number), "hangs")
    assert len(bench.peer_errors.active_errors()) == ERRORS_MAX
