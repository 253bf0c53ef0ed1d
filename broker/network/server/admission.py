"""The admission state of a connection: whether the node's limits and quotas let it proceed.

    WAITING ---> ADMITTED <---> THROTTLED

A new connection is WAITING until the limits on the number and rate of connections (`quota.py`) allow it. Only then do
its TLS handshake and its first request begin. A connection is THROTTLED after a request that exceeded a client quota.
Once a request has started, it runs to completion whatever the state.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable
from enum import Enum
from typing import Final

from broker.network.server.handshake_queue import HandshakeQueue


class AdmissionState(Enum):
    WAITING = "runs no handshake step, and starts no request"
    ADMITTED = "proceeds"
    THROTTLED = "starts no request until a timer expires"


# Looking a member up in its class is too slow for the fast path.
WAITING: Final = AdmissionState.WAITING
ADMITTED: Final = AdmissionState.ADMITTED
THROTTLED: Final = AdmissionState.THROTTLED


class Admission:
    __slots__ = ("_handshakes", "_step", "_throttle", "queue_key", "state")

    def __init__(self, handshakes: HandshakeQueue) -> None:
        self.state = ADMITTED
        """Whether the connection may proceed: WAITING, ADMITTED or THROTTLED. The state starts as ADMITTED, because
        most connections never wait. For a connection that must wait, the server calls `defer` before reading anything
        from it."""
        self._handshakes = handshakes
        self.queue_key: Hashable = None
        """Selects the queue in which this connection's TLS handshake waits to run.

        Each listener has two queues: one for the cluster's nodes, and one for clients.
        """
        self._step: Callable[[], None] | None = None
        """The pending step of the TLS handshake, if one is waiting to run."""
        self._throttle: asyncio.TimerHandle | None = None

    @property
    def is_delaying(self) -> bool:
        return self.state is not ADMITTED or self._step is not None

    def defer(self) -> None:
        self.state = WAITING

    def admit(self) -> bool:
        """Lets a waiting connection proceed. Returns False if it was not waiting."""
        if self.state is not WAITING:
            return False
        self.state = ADMITTED
        if self._step is not None:
            self._handshakes.step(self._take_step, self.queue_key)
        return True

    def schedule_handshake_step(self, step: Callable[[], None], has_begun: bool) -> None:
        is_queued, self._step = self._step is not None, step
        if not is_queued and self.state is not WAITING:
            self._handshakes.step(self._take_step, self.queue_key, has_begun=has_begun)

    def _take_step(self) -> None:
        step, self._step = self._step, None
        if step is not None:
            step()

    def throttle(self, loop: asyncio.AbstractEventLoop, seconds: float, on_end: Callable[[], None]) -> None:
        """Throttles the connection for `seconds`, and then calls `on_end`. Does nothing if the connection is already
        throttled for at least that long.
        """
        end_s = loop.time() + seconds
        if self._throttle is not None:
            if self._throttle.when() >= end_s:
                return
            self._throttle.cancel()
        self.state = THROTTLED
        self._throttle = loop.call_at(end_s, self._end_throttle, on_end)

    def _end_throttle(self, on_end: Callable[[], None]) -> None:
        self.state, self._throttle = ADMITTED, None
        on_end()

    def cancel(self) -> None:
        """Cancels the throttle timer and the pending handshake step, after the connection has closed."""
        if self._throttle is not None:
            self._throttle.cancel()
        if self._step is not None:
            self._handshakes.cancel(self._take_step, self.queue_key)
        self._throttle = self._step = None
