"""Collects what a request's response has to wait for, while the request is still working through its partitions."""

from __future__ import annotations

import asyncio

from broker.replication.leader.delayed import OffsetWait


class PartitionWaits(OffsetWait):
    """The offsets for which a request waits at its partitions.

    A partition reports an offset or the loss of its leadership only to those that are already waiting. So a request
    that yields to the event loop must call `wait_for` together with each change. Unlike a `DelayedProduce`, this wait
    can neither end nor time out before the request has made its last change and calls `start`.
    """

    __slots__ = ("_started",)

    def __init__(self) -> None:
        super().__init__()
        self._started: tuple[asyncio.Future[None], asyncio.TimerHandle] | None = None

    def start(self, timeout_ms: int) -> asyncio.Future[None] | None:
        """Returns a future that completes once each partition has its result, or None if each has it already."""
        if not self._open:
            return None
        loop = asyncio.get_running_loop()
        self._started = loop.create_future(), loop.call_later(timeout_ms / 1000, self.expire)
        return self._started[0]

    def _on_finished(self) -> None:
        if self._started is not None:
            future, timer = self._started
            timer.cancel()
            if not future.done():
                future.set_result(None)
