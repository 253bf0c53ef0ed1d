"""Schedules TLS handshakes, and times out connections that do not authenticate.

A TLS handshake costs a millisecond of CPU time, so 1,000 reconnecting clients would stall all others for a second. The
steps of handshakes are therefore queued, and each loop iteration runs only some of them:

1. Handshakes in progress go first, because their work would be wasted if they timed out.
2. New handshakes follow. They wait in several queues, which take turns. Other nodes have their own queues, so that they
   need not wait behind clients.

A queue is normally first in, first out. That fails under overload, because many clients time out after some seconds.
Each would reach the front just before its timeout, and give up in the middle of its login. So once the oldest client
has waited for `OVERLOAD_AFTER_S`, the newest client goes first. One step in `OLDEST_EVERY` still goes to the oldest
client, so that a patient client cannot starve.

A client has a minute for its TLS handshake and another for SASL, because a Java consumer advances its login only inside
`poll()`. It has only ten seconds if it has sent nothing, or while unfinished logins may keep other clients out. The
time that it waits for the node does not count. Kafka has no such limit, apart from `connections.max.idle.ms`.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable, Hashable
from typing import Final, Protocol

TURN_S: Final = 0.005
"""The time spent on TLS handshakes per event loop iteration, when the loop has little else to do."""
TURN_SHARE: Final = 0.25
TURN_MAX_S: Final = 0.05
"""The maximum time spent on TLS handshakes per event loop iteration.

The time for handshakes is normally a share (`TURN_SHARE`) of the time that the iteration spent on other work, and at
least `TURN_S`. A busy node has few iterations per second, so with a fixed time it would complete very few handshakes.
"""
OVERLOAD_AFTER_S: Final = 1.0
OLDEST_EVERY: Final = 4
AUTHENTICATION_TIMEOUT_S: Final = 60.0
SHORT_TIMEOUT_S: Final = 10.0

Step = Callable[[], None]


class PendingConnection(Protocol):
    has_begun_login: bool

    @property
    def is_kept_waiting(self) -> bool:
        """Whether the server is delaying the connection, because it is busy or at its connection limit."""
        ...

    def reject(self, reason: str) -> None: ...


class _NewHandshakes:
    """A queue of TLS handshakes that have not begun yet."""

    def __init__(self) -> None:
        self.queued_s: OrderedDict[Step, float] = OrderedDict()
        self._taken = 0

    def is_overloaded(self, now_s: float) -> bool:
        return now_s - next(iter(self.queued_s.values())) >= OVERLOAD_AFTER_S

    def take(self, now_s: float) -> Step:
        self._taken += 1
        return self.queued_s.popitem(last=self.is_overloaded(now_s) and self._taken % OLDEST_EVERY != 0)[0]


class HandshakeQueue:
    def __init__(self, loop: asyncio.AbstractEventLoop, monotonic: Callable[[], float]) -> None:
        self._loop = loop
        self._monotonic = monotonic
        self._queues: OrderedDict[Hashable, _NewHandshakes] = OrderedDict()
        """The non-empty queues of new handshakes, in the order in which they are served."""
        self._begun_steps: deque[Step] = deque()
        self._is_scheduled = False
        self._spent_s: dict[PendingConnection, float] = {}
        """The seconds that each connection has spent on its current phase of authentication: TLS or SASL."""

    def step(self, step: Step, queue_key: Hashable = None, *, has_begun: bool = False) -> None:
        """Queues `step`, a function that runs the next step of a TLS handshake. `has_begun` means that this node has
        already sent its first message in that handshake. Such a step gets priority.
        """
        if has_begun:
            self._begun_steps.append(step)
        else:
            if queue_key not in self._queues:
                self._queues[queue_key] = _NewHandshakes()
            self._queues[queue_key].queued_s[step] = self._monotonic()
        self._schedule()

    def cancel(self, step: Step, queue_key: Hashable = None) -> None:
        """Removes the queued handshake of a closed connection.

        Under overload, the queue serves its newest clients first, and its oldest client only now and then. If closed
        connections stayed in the queue, they would pile up among the oldest entries. They would then use up the rare
        chances that long-waiting clients get.
        """
        if (queue := self._queues.get(queue_key)) is not None:
            queue.queued_s.pop(step, None)
            if not queue.queued_s:
                del self._queues[queue_key]

    def count_overloaded(self) -> int:
        """Returns the total number of handshakes in all overloaded queues.

        A queue is overloaded once its oldest handshake has waited for at least `OVERLOAD_AFTER_S` seconds.
        """
        now_s = self._monotonic()
        return sum(len(each.queued_s) for each in self._queues.values() if each.is_overloaded(now_s))

    def _schedule(self) -> None:
        if (self._begun_steps or self._queues) and not self._is_scheduled:
            self._is_scheduled = True
            self._loop.call_soon(self._take_turn, self._monotonic())

    def _take_turn(self, scheduled_s: float) -> None:
        now_s = self._monotonic()
        end_s = now_s + min(max((now_s - scheduled_s) * TURN_SHARE, TURN_S), TURN_MAX_S)
        try:
            while self._begun_steps and self._monotonic() < end_s:
                self._begun_steps.popleft()()
            while self._queues:  # At least one, or clients that send their handshakes byte by byte could block all.
                self._take_new_step(now_s)()
                if self._monotonic() >= end_s:
                    break
        finally:
            self._is_scheduled = False
            self._schedule()

    def _take_new_step(self, now_s: float) -> Step:
        key, queue = self._queues.popitem(last=False)
        step = queue.take(now_s)
        if queue.queued_s:
            self._queues[key] = queue
        return step

    def begin(self, connection: PendingConnection) -> None:
        """Starts the timeout of a connection's next phase: the TLS handshake or SASL."""
        self._spent_s[connection] = 0.0

    def done(self, connection: PendingConnection) -> None:
        self._spent_s.pop(connection, None)

    def tick(self, elapsed_s: float, *, is_crowded: bool) -> None:
        """Counts the elapsed time against each connection's authentication timeout, and rejects the connections that
        have timed out. A connection's timeout is paused while the server keeps that connection waiting.

        `is_crowded` says whether other clients lack the connection slots or the memory that unfinished logins hold.
        """
        overdue = []
        for connection in self._spent_s:
            if not connection.is_kept_waiting:
                self._spent_s[connection] += elapsed_s
                limit_s = AUTHENTICATION_TIMEOUT_S if connection.has_begun_login and not is_crowded else SHORT_TIMEOUT_S
                if self._spent_s[connection] >= limit_s:
                    overdue.append((connection, limit_s))
        for connection, limit_s in overdue:
            self.done(connection)
            connection.reject(f"it did not authenticate within {limit_s:g} s")
