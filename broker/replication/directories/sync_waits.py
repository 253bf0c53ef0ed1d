"""Measures how long writes wait for their syncs, including the wait for their turn.

A disk that is at its limit still does each sync quickly, so timing the syncs shows nothing. Timing every write would
cost too much. So each log directory follows one write a second, and reports the result to its `DiskTimer`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Clock
from broker.replication.leader.delayed import DelayedProduce
from protocol.errors import ErrorCode
from storage.disk_timer import DiskTimer

if TYPE_CHECKING:
    from broker.replication.replica import Replica

PAUSE_S: Final = 1.0
WAIT_MAX_S: Final = 60.0


class SyncWaits:
    def __init__(self, clock: Clock, timers: Mapping[str, DiskTimer]) -> None:
        self.due = dict(timers)
        """The log directories whose next write should be followed."""
        self._clock = clock
        self._loop = asyncio.get_running_loop()

    def follow(self, replica: Replica) -> None:
        """Measures the wait of the replica's newest records, if its directory is due."""
        log = replica.log
        is_awaited = replica.settings.is_synced and not (replica.is_stopped or replica.is_catching_up)
        if is_awaited and log.synced_end < log.log_end_offset and log.log_dir in self.due:
            on_end = partial(self._on_end, log.log_dir, self.due.pop(log.log_dir), self._clock.monotonic())
            DelayedProduce(self._loop, WAIT_MAX_S).wait_for(replica.sync_waiters, log.log_end_offset, on_end)

    def _on_end(self, log_dir: str, timer: DiskTimer, started_s: float, code: ErrorCode) -> None:
        if code == ErrorCode.NONE:  # Otherwise the records were truncated, or the disk hangs, which is reported anyway.
            now_s = self._clock.monotonic()
            timer.add_wait(now_s, now_s - started_s)
        self._loop.call_later(PAUSE_S, self.due.__setitem__, log_dir, timer)
