"""Schedules TLS handshakes, and times out connections that do not authenticate.

A TLS handshake costs a millisecond of CPU time, so 1,000 reconnecting clients would stall all others for a second. Each
loop iteration therefore runs only a few steps. A client has ten seconds for its TLS handshake and another ten for SASL.

Kafka has no such limit, apart from `connections.max.idle.ms`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

TURN_S: Final = 0.005
"""The time for handshakes in one loop iteration."""
AUTHENTICATION_TIMEOUT_S: Final = 10.0


class PendingConnection(Protocol):
    @property
    def is_kept_waiting(self) -> bool:
        """Whether the server is delaying the connection, because it is busy or at its connection limit."""
        ...

    def reject(self, reason: str) -> None: ...


class HandshakeQueue:
    def __init__(self, loop: asyncio.AbstractEventLoop, monotonic: Callable[[], float]) -> None:
        self._loop = loop
        self._monotonic = monotonic
        self._steps: deque[Callable[[], None]] = deque()
        self._is_scheduled = False
        self._since_s: dict[PendingConnection, float] = {}
        """When each connection's timeout started, oldest first."""

    def step(self, step: Callable[[], None], *, has_begun: bool = False) -> None:
        """Queues a handshake step.

        Handshakes in progress go first, because their work would be wasted if they timed out.
        """
        if has_begun:
            self._steps.appendleft(step)
        else:
            self._steps.append(step)
        self._schedule()

    def _schedule(self) -> None:
        if self._steps and not self._is_scheduled:
            self._is_scheduled = True
            self._loop.call_soon(self._take_turn)

    def _take_turn(self) -> None:
        end_s = self._monotonic() + TURN_S
        try:
            while self._steps:
                self._steps.popleft()()
                if self._monotonic() >= end_s:
                    break
        finally:
            self._is_scheduled = False
            self._schedule()

    def begin(self, connection: PendingConnection, now_s: float) -> None:
        """Starts the timeout of a connection's next phase: the TLS handshake or SASL."""
        self._since_s.pop(connection, None)
        self._since_s[connection] = now_s

    def done(self, connection: PendingConnection) -> None:
        self._since_s.pop(connection, None)

    def tick(self, now_s: float) -> None:
        """Rejects the connections that have timed out."""
        while self._since_s:
            connection, since_s = next(iter(self._since_s.items()))
            if now_s - since_s < AUTHENTICATION_TIMEOUT_S:
                return
            if connection.is_kept_waiting:
                self.begin(connection, now_s)
                continue
            del self._since_s[connection]
            connection.reject(f"it did not authenticate within {AUTHENTICATION_TIMEOUT_S:g} s")
