"""The fast path of `flusher.py`. It handles a flush whose only work is to sync a single, already open file.

Each log directory has its own threads, so a hung disk delays only its own logs.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import TYPE_CHECKING

from broker.environment.environment import Clock, Executor, ThreadExecutor
from broker.environment.sync_pool import HAS_SYNC_POOL, SyncPool
from protocol.errors import StorageError
from storage.disk_timer import DiskTimer, unwrap_timed_file
from storage.files import DiskFile
from storage.flush import FlushJob

if TYPE_CHECKING:
    from broker.replication.replica import Replica

_Sync = tuple["Replica", FlushJob, DiskFile, DiskTimer, str, float]
"""A running sync: the replica, its flush job, the file, the timer that measures the disk operation, the log directory
and the start time.
"""


class SyncFastPath:
    def __init__(
        self,
        executor: Executor,
        clock: Clock,
        threads_max: int,
        on_result: Callable[[Replica, FlushJob, Exception | None, float], None],
    ) -> None:
        """Creates the fast path.

        After each sync, `on_result` is called with (replica, job, error or None, duration). The duration includes the
        wait for a thread.
        """
        self._is_enabled = HAS_SYNC_POOL and isinstance(executor, ThreadExecutor)  # A simulation has no threads.
        self._threads_max = threads_max
        self._monotonic = clock.monotonic
        self._on_result = on_result
        self._pools: dict[DiskTimer, SyncPool[_Sync]] = {}

    def try_start(self, replica: Replica, job: FlushJob) -> bool:
        """Starts the flush on the fast path if possible. Returns False, without any effect, if the flush needs the
        general path in `flusher.py`.
        """
        parts = unwrap_timed_file(job.only_file()) if self._is_enabled else None
        if parts is None:
            return False
        file, timer = parts
        pool = self._pools.get(timer)
        if pool is None:
            try:
                pool = self._pools[timer] = SyncPool(self._threads_max, self._on_synced)
            except OSError:
                return False
            timer.native_sync_ages.append(pool.oldest_s)
        pool.start(file.fileno(), (replica, job, file, timer, replica.log.log_dir, self._monotonic()))
        return True

    @property
    def is_busy(self) -> bool:
        return any(pool.is_busy for pool in self._pools.values())

    async def wait_until_idle(self) -> None:
        for pool in list(self._pools.values()):
            await pool.wait_until_idle()

    def close(self) -> None:
        """Stops the sync threads. No sync may be running."""
        for timer, pool in self._pools.items():
            timer.native_sync_ages.remove(pool.oldest_s)
            pool.close()
        self._pools.clear()

    def _on_synced(self, sync: _Sync, code: int, duration_s: float) -> None:
        replica, job, file, timer, log_dir, started_s = sync
        now_s, error = self._monotonic(), None
        if not code:
            timer.add_sync(now_s, duration_s)
        elif not file.is_revoked:  # Otherwise the segment has been deleted, and there is nothing to sync.
            error = StorageError(log_dir, f"syncing {os.path.dirname(file.path)}: {OSError(code, os.strerror(code))}")
        self._on_result(replica, job, error, now_s - started_s)
