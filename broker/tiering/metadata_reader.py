"""Follows all partitions of `__remote_log_metadata`, and applies their committed records to a `RemoteLogState`.

The reader groups the topic's partitions by leader, and runs one task for each leader. The task for this broker reads
the local logs. The other tasks send Fetch requests. A task pauses regularly while it applies records, so that the node
can keep handling requests.

After startup, the reader asks for each partition's end offset. The partition is *loaded* once it has been read up to
that offset. Until then, the `RemoteLogState` may lack segments that exist.

Counterpart: ConsumerTask, which reads only the partitions that the broker's own replicas need, and starts over for each
new replica.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from broker.environment.change_notifier import ChangeNotifier
from broker.environment.retry import RetryBackoff
from broker.environment.time_slicing import TimeSlicer
from broker.metadata.image import TopicImage
from broker.network.broker_links import BrokerConnections
from broker.replication.replica import Replica
from broker.tiering.context import TieringContext
from protocol.constants import EARLIEST, LATEST
from protocol.errors import ApiError, DecodeError, ErrorCode, StorageError
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.records.batch import iter_batches
from protocol.wire import Buffer
from storage.log import Log
from storage.remote.partition_state import RemoteLogState
from storage.remote.segment_metadata import SegmentEvent, decode_event

logger = logging.getLogger(__name__)

READ_BYTES: Final = 1 << 20
RESPONSE_BYTES: Final = 8 << 20
FETCH_WAIT_MS: Final = 1000
LOCAL_WAIT_S: Final = 10.0
FIRST_RETRY_S: Final = 0.05
LONGEST_RETRY_S: Final = 1.0


class Cursor:
    """The read position in one partition of `__remote_log_metadata`."""

    __slots__ = ("end_offset", "leader_epoch", "offset", "partition")

    def __init__(self, partition: int) -> None:
        self.partition = partition
        self.leader_epoch = -1
        self.offset = 0
        self.end_offset: int | None = None
        """The partition's end offset as its leader first reported it, or None before that report. The partition counts
        as loaded once it has been read up to this offset.
        """

    @property
    def is_loaded(self) -> bool:
        return self.end_offset is not None and self.offset >= self.end_offset


class _Leader(Protocol):
    """Reads partitions of `__remote_log_metadata` from the broker that leads them.

    Each method returns a dict that maps a partition's cursor to the result or an error code. `fetch` may leave out
    partitions that have no new records.
    """

    async def offsets(self, cursors: Sequence[Cursor], timestamp: int) -> dict[Cursor, int | ErrorCode]: ...

    async def fetch(self, cursors: Sequence[Cursor], *, wait: bool) -> dict[Cursor, Buffer | ErrorCode]: ...


class MetadataReader:
    def __init__(self, context: TieringContext, on_change: Callable[[SegmentEvent | None], None]) -> None:
        """Creates an idle reader.

        Once a partition of `__remote_log_metadata` is loaded, `on_change` is called with each further event from that
        partition. `on_change` is called with None when a partition finishes loading, and when the reader has to skip
        deleted records or start over.
        """
        self._context = context
        self._on_change = on_change
        self._connections = context.new_connections()
        self.state = RemoteLogState()
        self.topic: TopicImage | None = None
        self.cursors: list[Cursor] = []
        self.progress = ChangeNotifier()
        self.has_unreadable_records = False
        self._tasks: dict[int, tuple[list[tuple[Cursor, int]], asyncio.Task[None]]] = {}
        """The running read tasks: leader's broker id -> (partitions that the task reads, task). Each partition is given
        as (cursor, leader epoch when the task started).
        """
        self._cancelled: set[asyncio.Task[None]] = set()

    @property
    def is_complete(self) -> bool:
        """Whether this reader has applied every record of `__remote_log_metadata` that was committed before this broker
        started.
        """
        return bool(self.cursors) and all(each.is_loaded for each in self.cursors) and not self.has_unreadable_records

    def follow(self, topic: TopicImage | None) -> None:
        """Starts and stops the reading tasks, so that they match the current partitions and leaders of
        `__remote_log_metadata`.
        """
        if topic is self.topic:
            return
        if self.topic is not None and (topic is None or topic.id != self.topic.id):
            logger.error("%s was deleted: the segments in remote storage can no longer be found", self.topic.name)
            self._start_over()
        self.topic = topic
        wanted: dict[int, list[tuple[Cursor, int]]] = {}
        if topic is not None:
            self.cursors += map(Cursor, range(len(self.cursors), len(topic.partitions)))
            for cursor in self.cursors:
                registration = topic.partitions[cursor.partition]
                cursor.leader_epoch = registration.leader_epoch
                if registration.leader >= 0:
                    wanted.setdefault(registration.leader, []).append((cursor, cursor.leader_epoch))
        for leader_id in [each for each in self._tasks if self._tasks[each][0] != wanted.get(each)]:
            self._cancel(leader_id)
        for leader_id, assigned in wanted.items():
            if leader_id not in self._tasks:
                reading = self._read_from(leader_id, [cursor for cursor, _ in assigned])
                self._tasks[leader_id] = assigned, asyncio.get_running_loop().create_task(reading)

    def _start_over(self) -> None:
        self.state, self.cursors, self.topic = RemoteLogState(), [], None
        self.has_unreadable_records = False
        for leader_id in list(self._tasks):
            self._cancel(leader_id)
        self._on_change(None)

    def _cancel(self, leader_id: int) -> None:
        _, task = self._tasks.pop(leader_id)
        task.cancel()
        self._cancelled.add(task)
        task.add_done_callback(self._cancelled.discard)

    async def close(self) -> None:
        for leader_id in list(self._tasks):
            self._cancel(leader_id)
        await asyncio.gather(*self._cancelled, return_exceptions=True)
        self._connections.close()

    async def _read_from(self, leader_id: int, cursors: list[Cursor]) -> None:
        assert self.topic is not None
        leader: _Leader = _RemoteLeader(self._connections, leader_id, self.topic)
        if leader_id == self._context.config.node_id:
            leader = _LocalLeader(self._context, self.topic)
        what = f"reading {REMOTE_LOG_METADATA_TOPIC} from broker {leader_id}"
        backoff = RetryBackoff(logger, what, first_s=FIRST_RETRY_S, longest_s=LONGEST_RETRY_S)
        while True:
            try:
                await self._read_once(leader, cursors)
                backoff.succeeded()
            except (ApiError, OSError, StorageError) as error:
                await asyncio.sleep(backoff.failed(error))
            except Exception:
                logger.exception("%s failed", what)
                await asyncio.sleep(LONGEST_RETRY_S)

    async def _read_once(self, leader: _Leader, cursors: list[Cursor]) -> None:
        """Fetches once from a leader, and applies the records. A partition's error is raised as ApiError only if no
        partition made progress. That way, one failing partition does not slow down the others."""
        failure: ErrorCode | None = None
        if unmeasured := [each for each in cursors if each.end_offset is None]:
            for cursor, offset in (await leader.offsets(unmeasured, LATEST)).items():
                if isinstance(offset, ErrorCode):
                    failure = offset
                else:
                    cursor.end_offset = offset
            if any(each.is_loaded for each in unmeasured):
                self._on_change(None)
        has_progress = False
        for cursor, records in (await leader.fetch(cursors, wait=failure is None)).items():
            if records is ErrorCode.OFFSET_OUT_OF_RANGE:
                await self._find_position(leader, cursor)
            if isinstance(records, ErrorCode):
                failure = records
            else:
                await self._apply(cursor, records)
                has_progress = True
        self.progress.notify()
        if failure is not None and not has_progress:
            raise ApiError(failure)

    async def _find_position(self, leader: _Leader, cursor: Cursor) -> None:
        start_offset = (await leader.offsets([cursor], EARLIEST)).get(cursor)
        if start_offset is None or isinstance(start_offset, ErrorCode):
            return
        name = f"{REMOTE_LOG_METADATA_TOPIC}-{cursor.partition}"
        if start_offset > cursor.offset:
            logger.warning("%s starts at offset %d: older remote segments cannot be found", name, start_offset)
            cursor.offset = start_offset
            self._on_change(None)
        else:
            logger.error("%s has lost records below offset %d, and is read again", name, cursor.offset)
            topic = self.topic
            self._start_over()
            self.follow(topic)
            raise asyncio.CancelledError  # New tasks have replaced this one.

    async def _apply(self, cursor: Cursor, records: Buffer) -> None:
        was_loaded, slicer = cursor.is_loaded, TimeSlicer(self._context.clock)
        for batch in iter_batches(records, partial_tail=True):
            if not batch.is_valid_crc():
                raise ApiError(ErrorCode.CORRUPT_MESSAGE, f"partition {cursor.partition}, offset {batch.base_offset}")
            for record in () if batch.is_control else batch.records():
                # A cancelled task may have applied the first records of this batch.
                if record.offset >= cursor.offset and record.value is not None:
                    self._apply_value(cursor, record.offset, record.value)
                    cursor.offset = record.offset + 1
                    await slicer.pause()
            cursor.offset = max(cursor.offset, batch.next_offset)
        if cursor.is_loaded and not was_loaded:
            self._on_change(None)

    def _apply_value(self, cursor: Cursor, offset: int, value: Buffer) -> None:
        try:
            event = decode_event(value)
        except DecodeError as error:
            if not self.has_unreadable_records:
                name = f"{REMOTE_LOG_METADATA_TOPIC}-{cursor.partition}"
                logger.error("%s has an unreadable record at offset %d, which is skipped: %s", name, offset, error)
            self.has_unreadable_records = True
            return
        if event is not None and self.state.apply(event) and cursor.is_loaded:
            self._on_change(event)


class _LocalLeader:
    def __init__(self, context: TieringContext, topic: TopicImage) -> None:
        self._context = context
        self._topic_id = topic.id
        self._advanced = ChangeNotifier()

    def _replica(self, cursor: Cursor) -> Replica | None:
        replica = self._context.replicas.find_by_id(self._topic_id, cursor.partition)
        return replica if replica is not None and replica.leads_in(cursor.leader_epoch) else None

    async def offsets(self, cursors: Sequence[Cursor], timestamp: int) -> dict[Cursor, int | ErrorCode]:
        offsets: dict[Cursor, int | ErrorCode] = {}
        for cursor in cursors:
            replica = self._replica(cursor)
            if replica is None:
                offsets[cursor] = ErrorCode.NOT_LEADER_OR_FOLLOWER
            elif timestamp == EARLIEST:
                offsets[cursor] = replica.log.log_start_offset
            elif replica.is_high_watermark_behind:
                offsets[cursor] = ErrorCode.OFFSET_NOT_AVAILABLE  # The previous leader may have committed more.
            else:
                offsets[cursor] = replica.log.high_watermark
        return offsets

    async def fetch(self, cursors: Sequence[Cursor], *, wait: bool) -> dict[Cursor, Buffer | ErrorCode]:
        replicas = {cursor: replica for cursor in cursors if (replica := self._replica(cursor)) is not None}
        results: dict[Cursor, Buffer | ErrorCode] = {
            cursor: ErrorCode.NOT_LEADER_OR_FOLLOWER for cursor in cursors if cursor not in replicas
        }
        size = 0
        for cursor, replica in replicas.items():
            log = replica.log
            # A cursor above a new leader's high watermark just waits. One beyond the log end is read, to get
            # OFFSET_OUT_OF_RANGE.
            if size < RESPONSE_BYTES and not log.high_watermark <= cursor.offset <= log.log_end_offset:
                try:
                    records = await self._context.read_lane(log).run(_read, log, cursor.offset, log.high_watermark)
                    results[cursor] = records
                    size += len(records)
                except ApiError as error:
                    results[cursor] = error.code
                except StorageError as error:
                    replica.storage_failed(error)
                    results[cursor] = ErrorCode.KAFKA_STORAGE_ERROR
        if wait and not results:
            await self._until_advanced(list(replicas.values()))
        return results

    async def _until_advanced(self, replicas: list[Replica]) -> None:
        def notify(*_: object) -> None:
            self._advanced.notify()

        for replica in replicas:
            replica.listeners[notify] = None
        try:
            await self._advanced.wait(LOCAL_WAIT_S)
        finally:
            for replica in replicas:
                replica.listeners.pop(notify, None)


def _read(log: Log, offset: int, end_offset: int) -> Buffer:
    found = log.read(offset, READ_BYTES, max_offset=end_offset)
    data = found.read()
    log.check_batches(found, data)
    return data


class _RemoteLeader:
    def __init__(self, connections: BrokerConnections, leader_id: int, topic: TopicImage) -> None:
        self._connections = connections
        self._leader_id = leader_id
        self._topic = topic

    async def offsets(self, cursors: Sequence[Cursor], timestamp: int) -> dict[Cursor, int | ErrorCode]:
        partitions = [
            ListOffsetsRequest.ListOffsetsPartition(
                partition_index=each.partition, current_leader_epoch=each.leader_epoch, timestamp=timestamp
            )
            for each in cursors
        ]
        topic = ListOffsetsRequest.ListOffsetsTopic(name=self._topic.name, partitions=partitions)
        response = await self._connections.to(self._leader_id).send(ListOffsetsRequest(replica_id=-1, topics=[topic]))
        assert isinstance(response, ListOffsetsResponse)
        by_partition = {each.partition: each for each in cursors}
        return {
            by_partition[result.partition_index]: ErrorCode(result.error_code) if result.error_code else result.offset
            for each in response.topics
            for result in each.partitions
        }

    async def fetch(self, cursors: Sequence[Cursor], *, wait: bool) -> dict[Cursor, Buffer | ErrorCode]:
        partitions = [
            FetchRequest.FetchPartition(
                partition=each.partition,
                current_leader_epoch=each.leader_epoch,
                fetch_offset=each.offset,
                partition_max_bytes=READ_BYTES,
            )
            for each in cursors
        ]
        request = FetchRequest(
            max_wait_ms=FETCH_WAIT_MS if wait else 0,
            min_bytes=1,
            max_bytes=RESPONSE_BYTES,
            topics=[FetchRequest.FetchTopic(topic=self._topic.name, topic_id=self._topic.id, partitions=partitions)],
        )
        response = await self._connections.to(self._leader_id).send(request)
        assert isinstance(response, FetchResponse)
        if response.error_code:
            raise ApiError(ErrorCode(response.error_code))
        if response.throttle_time_ms:
            await asyncio.sleep(response.throttle_time_ms / 1000)
        by_partition = {each.partition: each for each in cursors}
        results: dict[Cursor, Buffer | ErrorCode] = {}
        for topic in response.responses:
            for data in topic.partitions:
                if data.error_code:
                    results[by_partition[data.partition_index]] = ErrorCode(data.error_code)
                elif data.records:
                    assert isinstance(data.records, bytes | bytearray | memoryview)
                    results[by_partition[data.partition_index]] = data.records
        return results
