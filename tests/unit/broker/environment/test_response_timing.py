"""The time to send a response, as measured by its connection."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from broker.environment.counters import BOUNDS_S, DurationHistogram, RequestStats
from broker.environment.response_timing import ResponseSendTimer
from tests.support.waiting import until


class Line:
    """A connection with queued responses, and bytes that the socket has not accepted."""

    def __init__(self) -> None:
        self.is_open = True
        self.responses_sent = 0
        self.queued_responses = 0
        self.unsent_bytes = 0


class Time:
    """A loop that has only a clock and timers."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self.due: list[tuple[float, Callable[[], object]]] = []

    def time(self) -> float:
        return self.now_s

    def call_soon(self, callback: Callable[[], object]) -> None:
        self.due.append((self.now_s, callback))

    def call_later(self, delay_s: float, callback: Callable[[], object]) -> None:
        self.due.append((self.now_s + delay_s, callback))

    def go_to(self, now_s: float) -> None:
        while self.due and min(self.due)[0] <= now_s:
            next_one = min(self.due, key=lambda each: each[0])
            self.due.remove(next_one)
            self.now_s, callback = next_one
            callback()
        self.now_s = now_s


def about(durations: DurationHistogram) -> float:
    """Returns the time of the one counted response, within the width of its bucket."""
    (bucket,) = (index for index, count in enumerate(durations.counts) if count)
    return BOUNDS_S[bucket]


def follow(line: Line, place: int | None = None) -> tuple[RequestStats, Time]:
    stats, time = RequestStats(1), Time()
    ResponseSendTimer(line, stats, time, place)  # type: ignore[arg-type]
    return stats, time


def test_an_immediate_response_takes_no_time() -> None:
    stats, time = follow(Line())
    time.go_to(1.0)
    assert about(stats.response_queue) == about(stats.response_send) == BOUNDS_S[0]
    assert time.due == []


def test_a_response_behind_an_earlier_one_counts_queue_time_and_then_send_time() -> None:
    line = Line()
    line.queued_responses = 2
    line.responses_sent = 5
    stats, time = follow(line)
    time.go_to(0.1)
    line.responses_sent = 7  # the two before it
    time.go_to(0.2)
    assert stats.response_queue.count == 0
    line.responses_sent, line.unsent_bytes = 8, 1000
    time.go_to(1.0)
    assert 0.2 <= about(stats.response_queue) < 0.3
    assert stats.response_send.count == 0
    line.unsent_bytes = 0
    time.go_to(2.0)
    assert 0.75 <= about(stats.response_send) < 1.2
    assert time.due == []


def test_later_requests_that_wait_do_not_count() -> None:
    line = Line()
    stats, time = follow(line)
    line.queued_responses = 1
    time.go_to(1.0)
    assert about(stats.response_queue) == BOUNDS_S[0]


def test_a_client_that_is_gone_is_not_followed() -> None:
    line = Line()
    line.unsent_bytes = 1
    stats, time = follow(line, place=3)
    time.go_to(0.1)
    line.is_open = False
    time.go_to(1.0)
    assert stats.response_queue.count == stats.response_send.count == 0
    assert time.due == []


async def test_a_running_loop_will_do() -> None:
    stats = RequestStats(1)
    ResponseSendTimer(Line(), stats, asyncio.get_running_loop())
    await until(lambda: stats.response_send.count)
