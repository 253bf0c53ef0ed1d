"""Flushes logs to disk off the event loop, in rounds for each log directory.

A round takes all logs that are waiting for a flush, and hands them to the directory's thread at once. Requests that
arrive meanwhile are covered by the next round (group commit). A log is never in two rounds at once. A slow directory
delays only its own logs. A failed sync is never retried: the directory goes offline.

There are two kinds of request. `request_flush` must raise the log's recovery point. `request_sync` only needs its
synced end, so if it has to wait for a running flush, it is offered to the journal again afterwards.

There are three special cases:

- Most flushes only sync one open file. They take a fast path (`sync_fast_path.py`), and wait for no other log.
- If syncs are slow, a round is spread over several threads, and the next round may start before this one ends. The disk
  then gets many syncs at once, and can combine them.
- The logs of followers that are catching up get their own small rounds, one round at a time. After a broker start there
  can be thousands of these logs, each with several files to sync. Producers must not wait behind them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Final

from broker.environment.counters import DurationHistogram
from broker.environment.environment import Clock, Executor
from broker.replication.directories.sync_fast_path import SyncFastPath
from broker.replication.leader.delayed import DelayedProduce
from protocol.errors import ErrorCode, StorageError
from storage.failures import TransientStorageError
from storage.files import File
from storage.flush import FlushJob

if TYPE_CHECKING:
    from broker.replication.replica import Replica

DISK_FULL_RETRY_S: Final = 1.0
SYNC_THREADS: Final = 16
THREAD_SHARE_S: Final = 0.002
"""The seconds of work to give each thread when many logs are flushed together. For example, 40 syncs of 0.2 ms are 8 ms
of work, and so are spread over 4 threads.
"""
SLOW_SYNC_S: Final = 0.001
"""If a sync takes at least this long on average, flushes overlap: a round of flushes may start before the previous
round has finished.

Overlapping makes the rounds smaller, which costs CPU time. So it is only worthwhile if syncs are slow.
"""
CATCHING_UP_AT_ONCE: Final = SYNC_THREADS

_Flush = tuple["Replica", FlushJob]
_Result = tuple[list[Exception | None], float]
"""The result of a group of flushes: the error of each job, if any, and the mean duration of a job."""


class _DirectoryQueue:
    def __init__(self, path: str) -> None:
        self.path = path
        self.waiting: dict[Replica, int | None] = {}
        self.catching_up: dict[Replica, int | None] = {}
        """The follower replicas that are catching up and need a flush, each with the offset to sync up to (None for the
        log end). They are flushed in small rounds, separately from the other logs.
        """
        self.is_catch_up_running = False
        self.is_scheduled = False
        self.running_calls = 0
        self.sync_s = 0.0
        """A moving average of the duration of one sync."""

    @property
    def is_slow(self) -> bool:
        return self.sync_s >= SLOW_SYNC_S


class Flusher:
    def __init__(
        self,
        executor: Executor,
        clock: Clock,
        repeat_sync: Callable[[Replica], None],
        on_failure: Callable[[Replica, StorageError], None],
    ) -> None:
        """Creates the flusher. `repeat_sync` gets each `request_sync` that has had to wait for another flush.
        `on_failure` gets each failed sync, also that of a stopped replica.
        """
        self._repeat_sync = repeat_sync
        self._on_failure = on_failure
        self._executor = executor
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._queues: dict[str, _DirectoryQueue] = {}
        self._again: set[Replica] = set()
        """The replicas that need another flush when their running flush is done."""
        self._must_flush: set[Replica] = set()
        """The replicas with a `request_flush` whose flush has not begun yet."""
        self._job_counts: dict[Replica, int] = {}
        """The running jobs of each replica. They include jobs for a log that was truncated or moved since."""
        self._syncing_file: set[Replica] = set()
        self._observers: dict[Replica, list[asyncio.Future[bool]]] = {}
        """The callers that wait for the end of a replica's next flush. They get False if it has failed."""
        self._running: set[asyncio.Future[list[_Result]]] = set()
        self.durations = DurationHistogram()
        """How long syncs took, including their wait for the thread."""
        self._fast_path = SyncFastPath(executor, clock, SYNC_THREADS, self._on_result)

    def request_sync(self, replica: Replica, up_to: int | None = None) -> None:
        """Syncs the log up to `up_to` (by default, its end), and then calls the replica's `on_sync`."""
        path = replica.log.log_dir
        queue = self._queues.get(path) or self._queues.setdefault(path, _DirectoryQueue(path))
        queue.waiting[replica] = None if replica in queue.waiting else up_to
        self._schedule_round(queue)

    def request_flush(self, replica: Replica, up_to: int | None = None) -> None:
        """Like `request_sync`, but never leaves the work to the journal."""
        self._must_flush.add(replica)
        self.request_sync(replica, up_to)

    async def flush_to(self, replica: Replica, offset: int) -> bool:
        """Flushes a log until its recovery point has reached `offset`. Returns False if a flush fails or is postponed,
        or if the log is stopped, moved or truncated.
        """
        log, truncations = replica.log, replica.log.truncations
        while replica.log is log and log.truncations == truncations and log.failure is None and not replica.is_stopped:
            if log.recovery_point >= offset:
                return True
            self.request_flush(replica)
            if not await self._observe(replica):
                break
        return False

    async def sync_file(self, replica: Replica, file: File) -> None:
        """Syncs one segment file of a log that cannot be flushed. Raises OSError.

        No flush of the replica runs meanwhile: of two syncs on one descriptor, only one would report an error.
        """
        self._syncing_file.add(replica)
        try:
            while replica in self._job_counts:
                await self._observe(replica)
            await self._executor.lane(f"{replica.log.log_dir}:sync", SYNC_THREADS).run(file.sync)
        finally:
            self._syncing_file.discard(replica)
            self._repeat_if_wanted(replica)

    def _observe(self, replica: Replica) -> asyncio.Future[bool]:
        future: asyncio.Future[bool] = self._loop.create_future()
        self._observers.setdefault(replica, []).append(future)
        return future

    def _notify(self, replica: Replica, *, has_succeeded: bool) -> None:
        for future in self._observers.pop(replica, ()):
            if not future.done():
                future.set_result(has_succeeded)

    async def finish(self) -> None:
        """Waits for the running flushes.

        A clean shutdown must see their results, because Linux reports a failed sync only once.
        """
        while self._running or self._fast_path.is_busy:
            await (asyncio.wait(self._running) if self._running else self._fast_path.wait_until_idle())
        self._fast_path.close()

    def _schedule_round(self, queue: _DirectoryQueue) -> None:
        if not queue.is_scheduled and queue.waiting and queue.running_calls < (SYNC_THREADS if queue.is_slow else 1):
            queue.is_scheduled = True
            self._loop.call_soon(self._begin_round, queue)

    def _begin_round(self, queue: _DirectoryQueue) -> None:
        queue.is_scheduled = False
        waiting, queue.waiting = queue.waiting, {}
        simple: list[_Flush] = []
        writing: list[_Flush] = []
        for replica, up_to in waiting.items():
            if replica.is_catching_up:
                queue.catching_up[replica] = None if replica in queue.catching_up else up_to
                continue
            job = self._begin_flush(queue, replica, up_to)
            if job is not None and not self._fast_path.try_start(replica, job):
                (simple if job.only_syncs_batches else writing).append((replica, job))
        if not (simple or writing or queue.catching_up):
            return
        threads = len(simple) if queue.is_slow else int(len(simple) * queue.sync_s / THREAD_SHARE_S)
        if threads > 1 or queue.is_slow:
            for group in _split(simple, threads):
                self._start(self._executor.lane(f"{queue.path}:sync", SYNC_THREADS), [group], queue)
        elif simple:
            self._start(self._executor.lane(queue.path), [simple], queue)
        if writing:
            # These keep their order with the directory's other work, which may rename their folders.
            self._start(self._executor.lane(queue.path), _split(writing, SYNC_THREADS), queue)
        if queue.catching_up and not queue.is_catch_up_running:
            self._begin_catch_up_round(queue)

    def _begin_catch_up_round(self, queue: _DirectoryQueue) -> None:
        flushes: list[_Flush] = []
        while queue.catching_up and len(flushes) < CATCHING_UP_AT_ONCE:
            for replica in list(islice(queue.catching_up, CATCHING_UP_AT_ONCE - len(flushes))):
                if (job := self._begin_flush(queue, replica, queue.catching_up.pop(replica))) is not None:
                    flushes.append((replica, job))
        queue.is_catch_up_running = bool(flushes)
        if flushes:
            call = self._start(self._executor.lane(queue.path), _split(flushes, SYNC_THREADS), None)
            call.add_done_callback(lambda _: None if call.cancelled() else self._begin_catch_up_round(queue))

    def _begin_flush(self, queue: _DirectoryQueue, replica: Replica, up_to: int | None) -> FlushJob | None:
        """Starts flushing the replica's log, and returns the job. None if no flush is needed or the flush is
        postponed.
        """
        log = replica.log
        if log.failure is not None or replica.is_stopped:
            self._must_flush.discard(replica)
            self._notify(replica, has_succeeded=False)
        elif log.log_dir != queue.path:
            self.request_sync(replica, up_to)
        elif replica.is_writing:
            replica.when_idle(partial(self._flush_alone, queue, replica, up_to))
        elif log.is_flushing or replica in self._syncing_file:
            self._again.add(replica)
        else:
            self._must_flush.discard(replica)
            job = log.flush_begin(up_to)
            if job is None:
                self._notify(replica, has_succeeded=True)
            else:
                self._job_counts[replica] = self._job_counts.get(replica, 0) + 1
            return job
        return None

    def _flush_alone(self, queue: _DirectoryQueue, replica: Replica, up_to: int | None) -> None:
        """Flushes one log by itself, as soon as a write to that log has ended.

        Logs are normally flushed together in rounds. A round has to skip a log that is being written at that moment. On
        a slow disk, a busy log is being written almost all the time, and later rounds would skip it too. So a skipped
        log is flushed by this method instead.
        """
        job = self._begin_flush(queue, replica, up_to)
        if job is None or self._fast_path.try_start(replica, job):
            return
        # The directory's own thread would sync one log at a time, and its queued writes would wait for each.
        if job.only_syncs_batches:
            self._start(self._executor.lane(f"{queue.path}:sync", SYNC_THREADS), [[(replica, job)]], None)
        else:
            self._start(self._executor.lane(queue.path), [[(replica, job)]], None)

    def _start(
        self, lane: Executor, groups: list[list[_Flush]], queue: _DirectoryQueue | None
    ) -> asyncio.Future[list[_Result]]:
        """Starts the flushes on the executor, with one thread for each list in `groups`."""
        if queue is not None:
            queue.running_calls += 1
        synced_parents: set[str] = set()
        future = lane.run_together([partial(self._run, each, synced_parents) for each in groups])
        self._running.add(future)
        future.add_done_callback(partial(self._on_flushed, groups, queue, self._clock.monotonic()))
        return future

    def _run(self, flushes: list[_Flush], synced_parents: set[str]) -> _Result:
        started_s = self._clock.monotonic()
        errors: list[Exception | None] = []
        for _, job in flushes:
            try:
                job.run(synced_parents)
                errors.append(None)
            except Exception as error:
                errors.append(error)
        return errors, (self._clock.monotonic() - started_s) / len(flushes)

    def _on_flushed(
        self,
        groups: list[list[_Flush]],
        queue: _DirectoryQueue | None,
        started_s: float,
        future: asyncio.Future[list[_Result]],
    ) -> None:
        self._running.remove(future)
        if future.cancelled():
            return
        results = future.result()
        if queue is not None:
            _, sync_s = results[0]
            queue.sync_s += (sync_s - queue.sync_s) / 4
            queue.running_calls -= 1
            self._schedule_round(queue)
        duration_s = self._clock.monotonic() - started_s
        for flushes, (errors, _) in zip(groups, results, strict=True):
            for (replica, job), error in zip(flushes, errors, strict=True):
                self._on_result(replica, job, error, duration_s)

    def _on_result(self, replica: Replica, job: FlushJob, error: Exception | None, duration_s: float) -> None:
        self.durations.add(duration_s)
        if (count := self._job_counts.pop(replica)) > 1:
            self._job_counts[replica] = count - 1
        if error is None:
            replica.when_idle(partial(self._take_back, replica, job))
        else:
            self._on_failed(replica, job, error)

    def _on_failed(self, replica: Replica, job: FlushJob, error: Exception) -> None:
        log = replica.log
        if not isinstance(error, StorageError):
            error = StorageError(log.log_dir, f"syncing {log.topic_partition}: {error!r}")
        replica.storage_failed(error)
        self._notify(replica, has_succeeded=False)
        if isinstance(error, TransientStorageError):
            replica.when_idle(lambda: log.flush_postponed(job))
            self._loop.call_later(DISK_FULL_RETRY_S, self.request_flush, replica)
        else:
            self._on_failure(replica, error)
            self._repeat_if_wanted(replica)  # The log that failed may have been replaced by one in another directory.

    def _take_back(self, replica: Replica, job: FlushJob) -> None:
        replica.log.flush_done(job, self._clock.wall_ms())
        if not replica.is_stopped:
            replica.on_sync()
        if self._observers:
            self._notify(replica, has_succeeded=True)
        self._repeat_if_wanted(replica)

    def _repeat_if_wanted(self, replica: Replica) -> None:
        if replica in self._again:
            self._again.remove(replica)
            if replica in self._must_flush:
                self.request_sync(replica)
            else:
                self._repeat_sync(replica)


def _split(flushes: list[_Flush], threads: int) -> list[list[_Flush]]:
    threads = min(threads, SYNC_THREADS, len(flushes))
    return [flushes[first::threads] for first in range(threads)]


async def sync_replicas(replicas: Iterable[Replica], timeout_s: float) -> bool:
    """Syncs the logs up to their present ends. Returns False if a sync fails, a replica loses its leadership, or the
    timeout passes.
    """
    unsynced = [each for each in replicas if each.log.unsynced_messages > 0]
    if not unsynced:
        return True
    errors: list[ErrorCode] = []
    delayed = DelayedProduce(asyncio.get_running_loop(), timeout_s)
    for replica in unsynced:
        delayed.wait_for(replica.sync_waiters, replica.log.log_end_offset, errors.append)
        replica.request_sync()
    await delayed.future
    return not any(errors)
