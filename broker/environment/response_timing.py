"""Measures how long answers take to leave once they are there, for one request in 64. Kafka samples, too.

A timer asks at growing intervals, so that the way of an answer through its connection carries nothing for it.
Counterpart: ResponseQueueTimeMs and ResponseSendTimeMs of RequestMetrics.
"""

from __future__ import annotations

from asyncio import AbstractEventLoop
from typing import Final, Protocol

from broker.environment.counters import RequestStats

FOLLOWED: Final = 64
"""One request in so many is followed."""
_FIRST_WAIT_S: Final = 0.0005
_GROWTH: Final = 8
"""The next look comes after an eighth of the time that it has taken so far. So it is no less exact than the buckets of
the durations."""


class TimedConnection(Protocol):
    """What is needed of a connection. The answers that have to wait for others stand in line."""

    @property
    def is_open(self) -> bool: ...

    @property
    def responses_sent(self) -> int:
        """How many answers have left the line."""
        ...

    @property
    def queued_responses(self) -> int: ...

    @property
    def unsent_bytes(self) -> int: ...


class ResponseSendTimer:
    """Measures how long one answer takes to leave. It is ready now, or its request is about to be answered."""

    __slots__ = ("_handed_s", "_loop", "_place", "_ready_s", "_sender", "_stats")

    def __init__(
        self, sender: TimedConnection, stats: RequestStats, loop: AbstractEventLoop, place: int | None = None
    ) -> None:
        """`place` is the answer's number in line, if it has one already. By default it is the next one, or none if
        nobody waits."""
        self._sender = sender
        self._stats = stats
        self._loop = loop
        if place is None:
            in_line = sender.queued_responses
            place = sender.responses_sent + in_line if in_line else -1
        self._place = place
        self._ready_s = loop.time()
        self._handed_s = -1.0
        loop.call_soon(self._check)

    def _check(self) -> None:
        sender, now_s = self._sender, self._loop.time()
        if not sender.is_open:
            return
        if self._handed_s < 0 and sender.responses_sent > self._place:
            self._handed_s = now_s if self._place >= 0 else self._ready_s
            self._stats.response_queue.add(self._handed_s - self._ready_s)
        if self._handed_s >= 0 and not sender.unsent_bytes:
            self._stats.response_send.add(now_s - self._handed_s)
            return
        self._loop.call_later(max(_FIRST_WAIT_S, (now_s - self._ready_s) / _GROWTH), self._check)
