"""The remote reads of Fetch requests.

A fetch never blocks on remote storage. It starts a remote read in the background, and meanwhile treats the partition as
having no data. If the read finishes while the fetch is still waiting for data, that fetch gets the result. Otherwise
the result is kept for the consumer's next fetch. So other partitions are not delayed, and a consumer makes progress
however slow remote storage is. Apache Kafka discards a result that comes after remote.fetch.max.wait.ms.

A kept result takes space in the disk cache, and its consumer may never come back for it. So if other reads are waiting
for space, the results of consumers that seem gone are dropped. A consumer seems gone when it has not fetched for twice
its longest pause so far.

At first, nothing is known about a consumer's pauses, so the first result of a slow consumer may be dropped. When that
consumer fetches again, the broker learns the length of its pause. The broker then repeats the read, and this time keeps
the result long enough.

Counterpart: DelayedRemoteFetch, RemoteLogReader.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from typing import Final

from broker.environment.counters import DurationHistogram
from broker.replication.remote_tier import RemoteReader, RemoteRecords
from broker.replication.replica import Replica
from broker.tiering.block_cache import BlockCache
from broker.tiering.context import TieringContext
from protocol.errors import ApiError, ErrorCode

logger = logging.getLogger(__name__)

PAUSE_MIN_S: Final = 2.5
PAUSE_MAX_S: Final = 900.0
"""The longest time that a consumer is expected to pause between two fetches.

The broker measures each consumer's pauses to decide how long to keep the result of a remote read. A measured pause
counts as at least `PAUSE_MIN_S`, and at most this value.
"""
TAKEN_EXPIRY_S: Final = 1.0
"""How long the result of a remote read is kept after a fetch has used it.

The same fetch may need the result a second time. That happens if the data of another partition is not in the page
cache. The fetch then waits for the local disk, and afterwards reads all its partitions again.
"""
SWEEP_S: Final = 1.0
KNOWN_MAX: Final = 20_000
"""The maximum number of remote reads in each of these three collections:

- the reads that wait to start;
- the finished reads whose result no fetch has used yet;
- the reads that were dropped because their consumer seemed gone.
"""
BLOCKS_PER_READ: Final = 2
"""The number of cache blocks that a running remote read reserves. The read needs at least its first record batch in the
cache, and that batch may span two blocks.
"""
BATCHED_ABOVE: Final = 32
BATCH_S_PER_READ: Final = 0.0002
BATCH_MAX_S: Final = 0.2
"""The longest time that a finished remote read waits, so that several results can be handed to the waiting fetches
together. That saves work, because a waiting fetch checks all its partitions each time that it is woken.
"""

_ReadKey = tuple[Replica, int, bool]
"""Identifies a remote read: the replica, the offset, and whether the isolation level is read_committed."""


class _Read:
    __slots__ = ("asked_s", "held_bytes", "max_bytes", "pause_s", "result", "truncations")

    def __init__(self, max_bytes: int, now_s: float) -> None:
        self.max_bytes = max_bytes
        self.asked_s = now_s
        self.pause_s = PAUSE_MIN_S
        """The longest time so far between two consecutive Fetch requests that asked for this remote read."""
        self.truncations = 0
        """How many times the log had been truncated when the remote read started."""
        self.held_bytes = 0
        self.result: RemoteRecords | ErrorCode | None = None

    def ask(self, now_s: float) -> None:
        self.pause_s = min(max(self.pause_s, now_s - self.asked_s), PAUSE_MAX_S)
        self.asked_s = now_s

    def is_abandoned(self, now_s: float) -> bool:
        return now_s - self.asked_s > 2 * self.pause_s


class PendingFetches:
    """Runs the remote reads of Fetch requests, and keeps their results. Implements `RemoteFetches`.

    Each read is in one of these dictionaries:

    - `_waiting`: it has not started, because too many reads are running or the cache has no space.
    - `_running`: it is reading, and has reserved space in the cache.
    - `_finished`: it has a result that no fetch has used yet.
    - `_taken`: a fetch has used the result. The result is kept briefly, unless another read needs the space.
    - `_dropped`: its consumer seemed gone, so it has no result. It only remembers how long the consumer pauses between
      fetches, and returns to `_waiting` if the consumer asks again.
    """

    def __init__(self, context: TieringContext, reader: RemoteReader, cache: BlockCache) -> None:
        self._context = context
        self._reader = reader
        self._cache = cache
        self._waiting: OrderedDict[_ReadKey, _Read] = OrderedDict()
        """The remote reads that have not started yet. They start in order of arrival, so that a consumer of many
        partitions cannot starve the others.
        """
        self._running: dict[_ReadKey, _Read] = {}
        self._finished: dict[_ReadKey, _Read] = {}
        self._taken: OrderedDict[_ReadKey, _Read] = OrderedDict()
        self._dropped: OrderedDict[_ReadKey, _Read] = OrderedDict()
        self._tasks: set[asyncio.Task[None]] = set()
        self._sweep_timer: asyncio.TimerHandle | None = None
        self._batch_end_s = 0.0
        self.durations = DurationHistogram()

    @property
    def max_wait_ms(self) -> int:
        return self._context.config.remote_fetch_max_wait_ms

    @property
    def running(self) -> int:
        return len(self._running)

    def poll(self, replica: Replica, offset: int, max_bytes: int, is_read_committed: bool) -> RemoteRecords | None:
        key, now_s = (replica, offset, is_read_committed), self._context.clock.monotonic()
        read = self._waiting.get(key) or self._running.get(key) or self._finished.get(key) or self._taken.get(key)
        if read is None:
            if len(self._waiting) < KNOWN_MAX:
                self._waiting[key] = self._dropped.pop(key, _Read(max_bytes, now_s))
                self._waiting[key].ask(now_s)
                self._start_waiting()
            return None
        # A used result expires TAKEN_EXPIRY_S after the request that took it, however often it is read again.
        if key not in self._taken:
            read.ask(now_s)
        result = read.result
        # The records may no longer be in the log. The client retries after this error.
        if result is not None and read.truncations != replica.log.truncations:
            result = ErrorCode.NOT_LEADER_OR_FOLLOWER
        if isinstance(result, ErrorCode):
            self._discard(key)
            self._start_waiting()
            raise ApiError(result)
        return result

    def is_ready(self, replica: Replica, offset: int, is_read_committed: bool) -> bool:
        key = replica, offset, is_read_committed
        return key in self._finished or key in self._taken

    def release(self, replica: Replica, offset: int, is_read_committed: bool) -> None:
        key = replica, offset, is_read_committed
        read = self._finished.get(key)
        if read is None:
            return
        if read.held_bytes:
            self._taken[key] = self._finished.pop(key)
        else:
            self._discard(key)  # An empty result says nothing about later fetches.
        # Not at once, because this fetch may have to read its partitions again, and the result could make room.
        if self._waiting:
            asyncio.get_running_loop().call_soon(self._start_waiting)

    def _discard(self, key: _ReadKey) -> _Read:
        read = self._finished.pop(key, None) or self._taken.pop(key)
        self._hold(read, 0)
        read.result = None
        return read

    def _hold(self, read: _Read, size: int) -> None:
        self._cache.hold(size - read.held_bytes)
        read.held_bytes = size

    def _remember(self, key: _ReadKey, read: _Read) -> None:
        self._dropped[key] = read
        if len(self._dropped) > KNOWN_MAX:
            self._dropped.popitem(last=False)

    def _start_waiting(self) -> None:
        config, now_s = self._context.config, self._context.clock.monotonic()
        limit = config.remote_log_reader_threads + config.remote_log_reader_max_pending_tasks
        size = BLOCKS_PER_READ * self._cache.settings.block_bytes
        while self._waiting and len(self._running) < limit and len(self._finished) < KNOWN_MAX:
            while not self._cache.can_hold(size) and self._taken:
                self._discard(next(iter(self._taken)))
            if not self._cache.can_hold(size):
                break
            key, read = self._waiting.popitem(last=False)
            assert read.result is None and not read.held_bytes, "a waiting read holds nothing"
            replica, _, _ = key
            if read.is_abandoned(now_s) or replica.is_stopped:
                self._remember(key, read)
                continue
            self._running[key], read.truncations = read, replica.log.truncations
            self._hold(read, size)
            task = asyncio.get_running_loop().create_task(self._run(key, read))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        self._cache.is_contended = bool(self._waiting)
        self._schedule_sweep()

    async def _run(self, key: _ReadKey, read: _Read) -> None:
        replica, offset, is_read_committed = key
        started_s = self._context.clock.monotonic()
        result: RemoteRecords | ErrorCode
        try:
            result = await self._reader.read(replica, offset, read.max_bytes, is_read_committed=is_read_committed)
        except ApiError as error:
            result = error.code
        except Exception:
            logger.exception("a remote read of %s failed", replica.topic_partition)
            result = ErrorCode.UNKNOWN_SERVER_ERROR
        self.durations.add(self._context.clock.monotonic() - started_s)
        await self._wait_for_batch()
        now_s = self._context.clock.monotonic()
        self._finished[key] = self._running.pop(key)
        # The time that the store took is no pause of the consumer.
        read.result, read.asked_s = result, now_s
        self._hold(read, 0 if isinstance(result, ErrorCode) else len(result.ranges) * self._cache.settings.block_bytes)
        self._start_waiting()
        self._context.replicas.purgatory.recheck_soon(replica)

    async def _wait_for_batch(self) -> None:
        count, now_s = len(self._waiting) + len(self._running), self._context.clock.monotonic()
        if count > BATCHED_ABOVE:
            if self._batch_end_s <= now_s:
                self._batch_end_s = now_s + min(count * BATCH_S_PER_READ, BATCH_MAX_S)
            await asyncio.sleep(self._batch_end_s - now_s)

    def _schedule_sweep(self) -> None:
        if self._sweep_timer is None and (self._waiting or self._finished or self._taken or self._dropped):
            self._sweep_timer = asyncio.get_running_loop().call_later(SWEEP_S, self._sweep)

    def _sweep(self) -> None:
        self._sweep_timer, now_s = None, self._context.clock.monotonic()
        while self._taken and now_s - next(iter(self._taken.values())).asked_s >= TAKEN_EXPIRY_S:
            self._discard(next(iter(self._taken)))
        for key, read in list(self._finished.items()):
            # An old error or an empty result may no longer be true.
            may_drop = bool(self._waiting) or not read.held_bytes
            replica, _, _ = key
            if replica.is_stopped or now_s - read.asked_s > 2 * PAUSE_MAX_S:
                self._discard(key)
            elif may_drop and read.is_abandoned(now_s):
                self._remember(key, self._discard(key))
        while self._dropped and now_s - next(iter(self._dropped.values())).asked_s > 2 * PAUSE_MAX_S:
            self._dropped.popitem(last=False)
        self._start_waiting()

    async def close(self) -> None:
        self._waiting.clear()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        if self._sweep_timer is not None:
            self._sweep_timer.cancel()
        for key in [*self._finished, *self._taken]:
            self._discard(key)
