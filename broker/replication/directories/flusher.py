"""Flushes logs to disk off the event loop, in rounds for each log directory.

A round takes all logs that wait, and hands them to the directory's thread at once. Requests that arrive meanwhile are
covered by the next round (group commit). If syncs are slow, a round spreads over several threads, so that the disk can
combine them. A slow directory delays only its own logs. A failed sync is never retried: the directory goes offline.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING, Final

from broker.environment.counters import DurationHistogram
from broker.environment.environment import Clock, Executor
from broker.replication.leader.delayed import DelayedProduce
from protocol.errors import ErrorCode, StorageError
from storage.failures import TransientStorageError
from storage.flush import FlushJob

if TYPE_CHECKING:
    from broker.replication.replica import Replica

DISK_FULL_RETRY_S: Final = 1.0
SYNC_THREADS: Final = 16
THREAD_SHARE_S: Final = 0.002
"""A round gets one thread for each such time that its syncs would take one after another."""

_Flush = tuple["Replica", FlushJob]
_Result = tuple[list[Exception | None], float]
"""The error of each job, and the mean duration of one."""


class _DirectoryQueue:
    def __init__(self, path: str) -> None:
        self.path = path
        self.waiting: dict[Replica, int | None] = {}
        self.is_busy = False
        """Whether a round is scheduled or running."""
        self.running_threads = 0
        self.sync_s = 0.0
        """A moving average of the duration of one sync."""


class Flusher:
    def __init__(self, executor: Executor, clock: Clock) -> None:
        self._executor = executor
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._queues: dict[str, _DirectoryQueue] = {}
        self._again: set[Replica] = set()
        """Replicas that are flushed once more when a flush outside the rounds is done."""
        self.durations = DurationHistogram()
        """How long syncs took, including their wait for the thread."""

    def request(self, replica: Replica, up_to: int | None = None) -> None:
        """Syncs the log up to `up_to`, or to its end, and then calls the replica's `on_sync`."""
        path = replica.log.log_dir
        queue = self._queues.get(path) or self._queues.setdefault(path, _DirectoryQueue(path))
        queue.waiting[replica] = None if replica in queue.waiting else up_to
        if not queue.is_busy:
            queue.is_busy = True
            self._loop.call_soon(self._begin_round, queue)

    def _begin_round(self, queue: _DirectoryQueue) -> None:
        waiting, queue.waiting = queue.waiting, {}
        flushes: list[_Flush] = []
        for replica, up_to in waiting.items():
            log = replica.log
            if log.failure is not None or replica.is_stopped:
                continue
            if log.log_dir != queue.path:
                self.request(replica, up_to)
            elif replica.is_writing:
                replica.when_idle(partial(self._flush_alone, replica, up_to))
            elif log.is_flushing:
                self._again.add(replica)
            elif (job := log.flush_begin(up_to)) is not None:
                flushes.append((replica, job))
        queue.is_busy = bool(flushes)
        threads = min(SYNC_THREADS, len(flushes), int(len(flushes) * queue.sync_s / THREAD_SHARE_S))
        if threads > 1:
            # Jobs that write files keep their order with the directory's other work.
            simple = [each for each in flushes if each[1].only_syncs_batches]
            flushes = [each for each in flushes if not each[1].only_syncs_batches]
            lane = self._executor.lane(f"{queue.path}:sync", SYNC_THREADS)
            for first in range(min(threads, len(simple))):
                self._start(lane, simple[first::threads], queue)
        if flushes:
            self._start(self._executor.lane(queue.path), flushes, queue)

    def _flush_alone(self, replica: Replica, up_to: int | None) -> None:
        """A busy log in a slow directory is idle only between two writes, so it cannot wait for a round."""
        log = replica.log
        if log.failure is not None or replica.is_stopped:
            return
        if log.is_flushing:
            self._again.add(replica)
        elif (job := log.flush_begin(up_to)) is not None:
            self._start(self._executor.lane(log.log_dir), [(replica, job)], None)

    def _start(self, lane: Executor, flushes: list[_Flush], queue: _DirectoryQueue | None) -> None:
        if queue is not None:
            queue.running_threads += 1
        on_done = partial(self._on_flushed, flushes, queue, self._clock.monotonic())
        lane.run(self._run, flushes).add_done_callback(on_done)

    def _run(self, flushes: list[_Flush]) -> _Result:
        started_s = self._clock.monotonic()
        errors: list[Exception | None] = []
        for _, job in flushes:
            try:
                job.run()
                errors.append(None)
            except Exception as error:
                errors.append(error)
        return errors, (self._clock.monotonic() - started_s) / len(flushes)

    def _on_flushed(
        self, flushes: list[_Flush], queue: _DirectoryQueue | None, started_s: float, future: asyncio.Future[_Result]
    ) -> None:
        if future.cancelled():
            return
        errors, sync_s = future.result()
        if queue is not None:
            queue.sync_s += (sync_s - queue.sync_s) / 4
            queue.running_threads -= 1
            if not queue.running_threads:
                queue.is_busy = bool(queue.waiting)
                if queue.is_busy:
                    self._loop.call_soon(self._begin_round, queue)
        duration_s = self._clock.monotonic() - started_s
        for (replica, job), error in zip(flushes, errors, strict=True):
            self.durations.add(duration_s)
            if error is None:
                replica.when_idle(partial(self._take_back, replica, job))
            else:
                self._on_failed(replica, job, error)

    def _on_failed(self, replica: Replica, job: FlushJob, error: Exception) -> None:
        log = replica.log
        if not isinstance(error, StorageError):
            error = StorageError(log.log_dir, f"syncing {log.topic_partition}: {error!r}")
        replica.storage_failed(error)
        if isinstance(error, TransientStorageError):
            replica.when_idle(lambda: log.flush_postponed(job))
            self._loop.call_later(DISK_FULL_RETRY_S, self.request, replica)
        else:
            self._repeat_if_wanted(replica)  # The log that failed may have been replaced by one in another directory.

    def _take_back(self, replica: Replica, job: FlushJob) -> None:
        replica.log.flush_done(job, self._clock.wall_ms())
        if not replica.is_stopped:
            replica.on_sync()
        self._repeat_if_wanted(replica)

    def _repeat_if_wanted(self, replica: Replica) -> None:
        if replica in self._again:
            self._again.remove(replica)
            self.request(replica)


async def sync_replicas(replicas: Iterable[Replica], timeout_s: float) -> bool:
    """Syncs the logs up to their present ends. Returns False after an error, a lost leadership or the timeout."""
    unsynced = [each for each in replicas if each.log.unflushed_messages > 0]
    if not unsynced:
        return True
    errors: list[ErrorCode] = []
    delayed = DelayedProduce(asyncio.get_running_loop(), timeout_s)
    for replica in unsynced:
        delayed.wait_for(replica.sync_waiters, replica.log.log_end_offset, errors.append)
        replica.request_flush()
    await delayed.future
    return not any(errors)
