"""The remote reads of Fetch requests.

A fetch never waits for the store itself. It starts a read, and treats the partition as one without data. The read
outlives the fetch, and its result is kept for the same or the next one. So other partitions are not delayed, and a
consumer makes progress however slow the store is. Apache Kafka discards a result that comes after
remote.fetch.max.wait.ms. Counterpart: DelayedRemoteFetch, RemoteLogReader.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from typing import Final

from broker.environment.counters import DurationHistogram
from broker.replication.remote_tier import RemoteReader, RemoteRecords
from broker.replication.replica import Replica
from broker.tiering.context import TieringContext
from protocol.errors import ApiError, ErrorCode

logger = logging.getLogger(__name__)

RESULT_EXPIRY_S: Final = 5.0
TAKEN_EXPIRY_S: Final = 1.0
"""A fetch reads all its partitions again if one has to wait for the disk, so a result must survive its first use."""
WAITING_MAX: Final = 20_000

_ReadKey = tuple[Replica, int, bool]
"""With the offset, and whether the isolation level is read_committed."""


class _Read:
    __slots__ = ("expiry", "result", "task", "truncations")

    def __init__(self, task: asyncio.Task[None], truncations: int) -> None:
        self.task = task
        self.truncations = truncations
        self.result: RemoteRecords | ErrorCode | None = None
        self.expiry: asyncio.TimerHandle | None = None


class PendingFetches:
    """A `RemoteFetches`."""

    def __init__(self, context: TieringContext, reader: RemoteReader) -> None:
        self._context = context
        self._reader = reader
        self._reads: dict[_ReadKey, _Read] = {}
        self._taken: dict[_ReadKey, _Read] = {}
        self._waiting: OrderedDict[_ReadKey, tuple[int, float]] = OrderedDict()
        """Reads beyond the limit, with their size and the time of the latest request. They start in order of arrival,
        so that a consumer of many partitions cannot starve the others."""
        self.running = 0
        self.durations = DurationHistogram()

    @property
    def max_wait_ms(self) -> int:
        return self._context.config.remote_fetch_max_wait_ms

    @property
    def _limit(self) -> int:
        config = self._context.config
        return config.remote_log_reader_threads + config.remote_log_reader_max_pending_tasks

    def poll(self, replica: Replica, offset: int, max_bytes: int, is_read_committed: bool) -> RemoteRecords | None:
        key = replica, offset, is_read_committed
        read = self._reads.get(key) or self._taken.get(key)
        if read is None:
            if key in self._waiting or len(self._waiting) < WAITING_MAX:
                self._waiting[key] = max_bytes, self._context.clock.monotonic()
            self._start_waiting()
            return None
        if read.result is not None and read.truncations != replica.log.truncations:
            read.result = ErrorCode.NOT_LEADER_OR_FOLLOWER
        if isinstance(read.result, ErrorCode):
            self._drop(key)
            raise ApiError(read.result)
        return read.result

    def is_ready(self, replica: Replica, offset: int, is_read_committed: bool) -> bool:
        key = replica, offset, is_read_committed
        read = self._reads.get(key) or self._taken.get(key)
        return read is not None and read.result is not None

    def release(self, replica: Replica, offset: int, is_read_committed: bool) -> None:
        key = replica, offset, is_read_committed
        read = self._reads.get(key)
        if read is None:
            return
        self._drop(key)
        if isinstance(read.result, RemoteRecords) and read.result.size:
            if len(self._taken) >= self._limit:
                self._drop(next(iter(self._taken)))
            self._taken[key] = read
            read.expiry = asyncio.get_running_loop().call_later(TAKEN_EXPIRY_S, self._drop, key)

    def _drop(self, key: _ReadKey) -> None:
        read = self._reads.pop(key, None) or self._taken.pop(key)
        if read.expiry is not None:
            read.expiry.cancel()
        self._start_waiting()

    def _start_waiting(self) -> None:
        while self._waiting and len(self._reads) < self._limit:
            key, (max_bytes, asked_s) = self._waiting.popitem(last=False)
            replica = key[0]
            if not replica.is_stopped and self._context.clock.monotonic() - asked_s < RESULT_EXPIRY_S:
                task = asyncio.get_running_loop().create_task(self._run(key, max_bytes))
                self._reads[key] = _Read(task, replica.log.truncations)

    async def _run(self, key: _ReadKey, max_bytes: int) -> None:
        replica, offset, is_read_committed = key
        read, started_s = self._reads[key], self._context.clock.monotonic()
        result: RemoteRecords | ErrorCode
        self.running += 1
        try:
            result = await self._reader.read(replica, offset, max_bytes, is_read_committed=is_read_committed)
        except ApiError as error:
            result = error.code
        except Exception:
            logger.exception("a remote read of %s failed", replica.topic_partition)
            result = ErrorCode.UNKNOWN_SERVER_ERROR
        finally:
            self.running -= 1
        self.durations.add(self._context.clock.monotonic() - started_s)
        read.result = result
        read.expiry = asyncio.get_running_loop().call_later(RESULT_EXPIRY_S, self._drop, key)
        self._context.replicas.has_news(replica)

    async def close(self) -> None:
        self._waiting.clear()
        reads = list(self._reads.values())
        for read in reads:
            read.task.cancel()
        await asyncio.gather(*(read.task for read in reads), return_exceptions=True)
        for key in [*self._reads, *self._taken]:
            self._drop(key)
