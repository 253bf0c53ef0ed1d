"""Flushes logs to disk off the event loop: one sync per log at a time, one executor lane per log directory.

Requests that arrive during a sync are covered by the next one (group commit). A slow directory delays only its own
lane. A failed sync is never retried: the directory goes offline.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from broker.environment.counters import DurationHistogram
from broker.environment.environment import Clock, Executor
from protocol.errors import StorageError
from storage.failures import TransientStorageError
from storage.flush import FlushJob

if TYPE_CHECKING:
    from broker.replication.replica import Replica

DISK_FULL_RETRY_S: Final = 1.0


class Flusher:
    def __init__(self, executor: Executor, clock: Clock) -> None:
        self._executor = executor
        self._clock = clock
        self._again: set[Replica] = set()
        """Replicas that are flushed once more when the flush in progress is done."""
        self.durations = DurationHistogram()
        """How long syncs took, including their wait for the lane."""

    def request(self, replica: Replica, up_to: int | None = None) -> None:
        """Syncs the log up to `up_to`, or to its end, and then calls the replica's `has_synced`."""
        log = replica.log
        if log.failure is not None or replica.is_stopped:
            return
        if replica.is_writing:
            replica.when_idle(lambda: self.request(replica, up_to))
            return
        if log.is_flushing:
            self._again.add(replica)
            return
        job = log.flush_begin(up_to)
        if job is None:
            return
        started_s = self._clock.monotonic()
        future = self._executor.lane(log.log_dir).run(job.run)
        future.add_done_callback(lambda done: self._on_flushed(replica, job, done, started_s))

    def _on_flushed(self, replica: Replica, job: FlushJob, future: asyncio.Future[None], started_s: float) -> None:
        self.durations.add(self._clock.monotonic() - started_s)
        log = replica.log
        is_wanted = replica in self._again
        self._again.discard(replica)
        if future.cancelled():
            return
        error = future.exception()
        if isinstance(error, TransientStorageError):
            replica.storage_failed(error)
            replica.when_idle(lambda: log.flush_postponed(job))
            asyncio.get_running_loop().call_later(DISK_FULL_RETRY_S, self.request, replica)
            return
        if error is not None:
            if not isinstance(error, StorageError):
                error = StorageError(log.log_dir, f"syncing {log.topic_partition}: {error!r}")
            replica.storage_failed(error)
            if is_wanted:
                self.request(replica)  # in another directory: the log that failed was replaced meanwhile
            return
        replica.when_idle(lambda: self._take_back(replica, job, is_wanted))

    def _take_back(self, replica: Replica, job: FlushJob, is_wanted: bool) -> None:
        replica.log.flush_done(job, self._clock.wall_ms())
        if not replica.is_stopped:
            replica.has_synced()
            if is_wanted:
                self.request(replica)
