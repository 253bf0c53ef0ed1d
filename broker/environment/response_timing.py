"""Measures the queue time and send time of responses, sampling one request in 64. Kafka samples too.

To find out when a sampled response has been sent, a timer checks the connection at growing intervals. This polling
keeps the measurement out of the code that sends responses. Counterpart: ResponseQueueTimeMs and ResponseSendTimeMs of
RequestMetrics.
"""

from __future__ import annotations

from asyncio import AbstractEventLoop
from typing import Final, Protocol

from broker.environment.counters import RequestStats

TIMING_SAMPLE_INTERVAL: Final = 64
"""The sampling interval for the send time of responses: with 64, every 64th response is timed."""
_FIRST_WAIT_S: Final = 0.0005
_GROWTH: Final = 8
"""Controls how often the timer checks whether a response has been sent.

The pause between checks is `elapsed time / _GROWTH`. For example, a response that has waited 80 ms is checked again
after 10 ms. The measured time is then at least as precise as the buckets of the histogram that records it.
"""


class TimedConnection(Protocol):
    """The part of a connection that `ResponseSendTimer` uses. A response counts as queued while it waits for earlier
    responses."""

    @property
    def is_open(self) -> bool: ...

    @property
    def responses_sent(self) -> int:
        """The number of responses that have left the connection's response queue since the connection was opened."""
        ...

    @property
    def queued_responses(self) -> int: ...

    @property
    def unsent_bytes(self) -> int: ...


class ResponseSendTimer:
    """Measures how long one response takes to send. Create the timer when the response is ready, or just before."""

    __slots__ = ("_handed_s", "_loop", "_place", "_ready_s", "_sender", "_stats")

    def __init__(
        self, sender: TimedConnection, stats: RequestStats, loop: AbstractEventLoop, place: int | None = None
    ) -> None:
        """Starts timing a response. `place` is the response's sequence number among all responses of the connection.

        Pass None for a response that is about to join the end of the connection's response queue. If that queue is
        empty, the timer records a queue time of zero.
        """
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
