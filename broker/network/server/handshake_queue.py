"""Connections that have yet to show who they are: handshakes take turns, and end in time.

A TLS handshake costs a millisecond of processor time. If a thousand clients came back at once, all others would wait
for a second; so a turn of the loop does a few steps, and the rest waits for the next. Whoever is not done with its
handshake within ten seconds is cut off, and again within ten of its login.

Counterpart: Kafka has no such limit but `connections.max.idle.ms`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

TURN_S: Final = 0.005
"""How long handshakes take the loop at a stretch."""
AUTHENTICATION_TIMEOUT_S: Final = 10.0


class PendingConnection(Protocol):
    @property
    def is_kept_waiting(self) -> bool:
        """Whether this side is the one to act: it has no time yet, or too many connections are open."""
        ...

    def reject(self, reason: str) -> None: ...


class HandshakeQueue:
    def __init__(self, loop: asyncio.AbstractEventLoop, monotonic: Callable[[], float]) -> None:
        self._loop = loop
        self._monotonic = monotonic
        self._steps: deque[Callable[[], None]] = deque()
        self._is_scheduled = False
        self._since_s: dict[PendingConnection, float] = {}
        """Since when each has had time. Who came first is first."""

    def step(self, step: Callable[[], None], *, has_begun: bool = False) -> None:
        """Does a step of a handshake when its turn comes.

        Those that have begun go first: were they given up for the wait, their work would have been for nothing."""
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
        """Gives a connection the time for what comes next: its handshake, or its login."""
        self._since_s.pop(connection, None)
        self._since_s[connection] = now_s

    def done(self, connection: PendingConnection) -> None:
        self._since_s.pop(connection, None)

    def tick(self, now_s: float) -> None:
        """Cuts off those that took too long."""
        while self._since_s:
            connection, since_s = next(iter(self._since_s.items()))
            if now_s - since_s < AUTHENTICATION_TIMEOUT_S:
                return
            if connection.is_kept_waiting:
                self.begin(connection, now_s)
                continue
            del self._since_s[connection]
            connection.reject(f"it has not logged in within {AUTHENTICATION_TIMEOUT_S:g} s")
