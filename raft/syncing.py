"""Group commit for the metadata log: one fsync runs at a time, and covers everything appended before it began.

If no sync is running, an append starts one immediately, so an idle leader responds after a single sync. If a sync is
running, all appends that arrive meanwhile share the next sync, so a busy leader batches them without any timer. Kafka
instead waits `append.linger.ms` (25) for more appends. Barnabas waits only if that setting is explicitly set above 0.

There is one exception: an append starts no sync if no request is waiting for its records. Those records become durable
with the next sync, which starts after a few seconds at the latest. Counterpart in Kafka: BatchAccumulator.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Protocol

from raft.events import LogSynced
from raft.log import ReplicatedLog

IDLE_SYNC_S = 5.0
"""How long metadata records may stay unsynced if no request is waiting for them."""


class Executor(Protocol):
    def run[T](self, function: Callable[..., T], *arguments: object) -> asyncio.Future[T]: ...

    def lane(self, name: str) -> Executor: ...


class LogSyncer:
    def __init__(
        self,
        replicated_log: ReplicatedLog,
        disk: Executor,
        linger_ms: float,
        *,
        on_synced: Callable[[LogSynced], int],
        on_fault: Callable[[BaseException], None],
    ) -> None:
        """Creates a syncer for the log.

        The syncer calls `on_synced` after each sync. That callback must return the offset below which the log is
        durable.
        """
        self.truncations = 0
        """The number of times that the log has been truncated.

        Each sync remembers this count when it begins, so that a truncation during the sync can be detected. After such
        a truncation, new records may reuse offsets that the sync was meant to cover. Those records must not count as
        synced.
        """
        self.awaited_offset = 0
        """The offset up to which records must be synced without delay, because a request is waiting for them."""
        self._log = replicated_log
        self._disk = disk
        self._linger_ms = linger_ms
        self._on_synced = on_synced
        self._on_fault = on_fault
        self._is_syncing = False
        self._is_sync_due = False
        self._is_stopped = False
        self._linger: asyncio.TimerHandle | asyncio.Handle | None = None
        self._idle_sync: asyncio.TimerHandle | None = None
        self._waiters: list[tuple[int, asyncio.Future[None]]] = []

    def stop(self) -> None:
        """Stops starting new syncs. A sync that is already running finishes, but `on_synced` is not called for it."""
        self._is_stopped = True
        for handle in (self._linger, self._idle_sync):
            if handle is not None:
                handle.cancel()

    def request(self, synced_offset: int) -> None:
        """Schedules a sync of the metadata log, which is durable up to `synced_offset` so far.

        The sync starts immediately if anyone is waiting for later records to become durable. Otherwise it starts within
        a few seconds.
        """
        if self.awaited_offset > synced_offset:
            self._request_now()
        elif self._idle_sync is None:
            self._idle_sync = asyncio.get_running_loop().call_later(IDLE_SYNC_S, self._request_now)

    async def wait_for(self, offset: int) -> None:
        """Requests a sync, and waits until the log is durable up to `offset`.

        Call this only if the log is not yet durable that far.
        """
        synced: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.append((offset, synced))
        self._request_now()
        await synced

    def _request_now(self) -> None:
        self._is_sync_due = True
        if self._is_syncing or self._linger is not None:
            return
        loop = asyncio.get_running_loop()
        if self._linger_ms > 0:
            self._linger = loop.call_later(self._linger_ms / 1000, self._begin)
        else:
            self._linger = loop.call_soon(self._begin)  # after all appends of this loop iteration

    def _begin(self) -> None:
        self._linger = None
        if self._idle_sync is not None:
            self._idle_sync.cancel()
            self._idle_sync = None
        if self._is_stopped:
            return
        self._is_sync_due = False
        self._is_syncing = True
        synced = LogSynced(self._log.end_offset, self.truncations)
        done = self._disk.run(self._log.begin_sync())
        done.add_done_callback(lambda done: self._on_done(done, synced))

    def _on_done(self, done: asyncio.Future[None], synced: LogSynced) -> None:
        self._is_syncing = False
        if done.cancelled():
            return
        fault = done.exception()
        if fault is not None:
            self._on_fault(fault)
        elif not self._is_stopped:
            self._log.end_sync()
            synced_offset = self._on_synced(synced)
            self._waiters = [waiter for waiter in self._waiters if not _release(waiter, synced_offset)]
            if self._is_sync_due:
                self._request_now()


def _release(waiter: tuple[int, asyncio.Future[None]], synced_offset: int) -> bool:
    """Completes the future in `waiter`, an (offset, future) pair, if the log is durable up to that offset.

    Returns whether the future is done.
    """
    offset, synced = waiter
    if synced_offset >= offset and not synced.done():
        synced.set_result(None)
    return synced.done()
