"""Loads a shard: replays the log of its partition from start to end, in slices, so that other tasks run in between.

In a compacted log, records are skipped if a later record with the same key is found (`LatestRecords`). Records of a
type that this node does not know are skipped too. They stay in the partition, and the node logs one line about them.
Anything else that cannot be decoded makes the load fail, because a coordinator with incomplete state would be worse
than no coordinator. Kafka's counterpart: CoordinatorLoaderImpl.
"""

from __future__ import annotations

import logging
from array import array
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from broker.coordinator.runtime.partition_writer import PartitionWriter
from broker.coordinator.runtime.shard import CoordinatorShard
from broker.environment.environment import Clock
from broker.environment.time_slicing import TimeSlicer
from protocol.coordinator.group import GroupMetadataValue
from protocol.coordinator.serde import CoordinatorRecord, UnknownRecordTypeError
from protocol.errors import DecodeError
from protocol.extensions.group_details_header import GROUP_DETAILS_HEADER, decode_details, with_details
from protocol.extensions.topic_id_header import topic_id_in, with_topic_id
from protocol.ids import TopicPartition
from protocol.native import native as _native
from protocol.records.batch import NO_PRODUCER_ID, RecordBatch, iter_batches, read_batch
from protocol.records.crc import crc32c
from protocol.records.record import Record
from protocol.schema import Buffer
from storage.transaction_index import AbortedTransaction

logger = logging.getLogger(__name__)

RECORDS_BETWEEN_CLOCK_READS: Final = 32
WINDOW_BYTES: Final = 128 * 1024
"""How many bytes of the log the loader scans in one step, while it looks for each key's latest record."""
KEYS_MAX: Final = 50_000
"""The maximum number of keys whose latest records the loader collects before it replays them. That many keys take about
20 MB.
"""

type LatestRecord = tuple[int, int, bytes | None, bytes | None]
"""A key's latest record, as (offset, timestamp, value, content of the header `topicId` or `groupDetails`)."""

IS_COMPILED: Final = hasattr(_native, "latest_records")
OFFSET_MAX: Final = 2**63 - 1


class _Transactions:
    """A set of transactions, each stored as a producer id and a range of offsets."""

    def __init__(self, transactions: Iterable[tuple[int, int, int]]) -> None:
        """Takes each transaction as (producer id, first offset, last offset)."""
        self._sorted = sorted(transactions)
        self.numbers: Buffer = memoryview(array("q", (number for each in self._sorted for number in each))).cast("B")
        """The sorted transactions as packed 64-bit integers, for the C extension."""

    def include(self, batch: RecordBatch) -> bool:
        if not batch.is_transactional or not self._sorted:
            return False
        index = bisect_right(self._sorted, (batch.producer_id, batch.base_offset, OFFSET_MAX)) - 1
        producer_id, _, last_offset = self._sorted[index]
        return index >= 0 and producer_id == batch.producer_id and batch.base_offset <= last_offset


class LatestRecords:
    """Finds the last record of each key while a coordinator's log is loaded.

    Coordinator logs are compacted, so the last record of each key is all that a shard needs. But compaction lags, and
    never touches the active segment. That segment may hold a million offset commits from a thousand groups. Decoding
    and replaying them all takes ten seconds or more. Scanning them for the last commit of each key takes only a
    microsecond per record.

    The scan is told the outcome of each transaction in advance, so it ignores the markers:

    - Records of aborted transactions are skipped.
    - Records of committed transactions are treated as ordinary records.
    - Records of open transactions are kept as pending, in addition to the last committed record of their key.

    A tombstone is kept like any other last record. It also removes the earlier pending records of its key.
    """

    def __init__(self, undecided: Mapping[int, int]) -> None:
        """Starts a scan. `undecided` maps each producer with an open transaction to that transaction's first offset."""
        self.committed: dict[bytes, LatestRecord] = {}
        """The latest committed record of each key, in log order."""
        self._pending: dict[bytes, dict[int, LatestRecord]] = {}
        """The latest record that each open transaction has written for each key. Indexed by key, and then by producer
        id.
        """
        self._undecided = _Transactions((producer_id, first, OFFSET_MAX) for producer_id, first in undecided.items())
        self._aborted = _Transactions(())

    def expect(self, aborted: Iterable[AbortedTransaction]) -> None:
        """Tells the scan which aborted transactions overlap the next batches, so that it skips the aborted records."""
        self._aborted = _Transactions((each.producer_id, each.first_offset, each.last_offset) for each in aborted)

    def take(self, batches: memoryview, next_offset: int) -> tuple[int, int, int]:
        """Scans batches, and keeps the latest record of each key. Records before `next_offset` are skipped.

        At least the first batch is scanned, but not necessarily all. Returns the number of bytes scanned, the offset at
        which to continue, and the number of records seen. Raises DecodeError if a batch is damaged or a record has no
        key.
        """
        if IS_COMPILED:
            taken = _native.latest_records(
                self.committed,
                self._pending,
                batches,
                next_offset,
                self._aborted.numbers,
                self._undecided.numbers,
                crc32c,
            )
            if taken[0]:
                return taken
        return self._take_one(batches, next_offset)

    def pending(self) -> Iterator[tuple[int, bytes, LatestRecord]]:
        """Yields (producer id, key, record) for the latest records of transactions that are still open."""
        for key, by_producer in self._pending.items():
            for producer_id, record in by_producer.items():
                yield producer_id, key, record

    def _take_one(self, batches: memoryview, next_offset: int) -> tuple[int, int, int]:
        batch = read_batch(batches, 0, len(batches))
        assert batch is not None
        if batch.next_offset <= next_offset:
            return batch.size, next_offset, 0
        if not batch.is_valid_crc():
            raise DecodeError(f"the batch at offset {batch.base_offset} is damaged")
        if not batch.is_control and not self._aborted.include(batch):
            self._put_records(batch, next_offset)
        return batch.size, batch.next_offset, batch.records_count

    def _put_records(self, batch: RecordBatch, first_offset: int) -> None:
        is_pending = self._undecided.include(batch)
        for record in batch.records():
            if record.key is None:
                raise DecodeError(f"the record at offset {record.offset} has no key")
            if record.offset < first_offset:
                continue
            latest = _latest(record)
            if is_pending:
                self._pending.setdefault(record.key, {})[batch.producer_id] = latest
                continue
            self.committed.pop(record.key, None)
            self.committed[record.key] = latest
            if record.value is None:
                self._pending.pop(record.key, None)


class ShardLoader:
    """Loads one shard by replaying its log.

    If this node is re-elected as the partition's leader during the load, the caller updates `leader_epoch`.
    """

    def __init__(
        self,
        topic_partition: TopicPartition,
        shard: CoordinatorShard,
        writer: PartitionWriter,
        clock: Clock,
        buffer_bytes: int,
        leader_epoch: int,
        *,
        is_compacted: bool = True,
    ) -> None:
        self._is_compacted = is_compacted
        self.leader_epoch = leader_epoch
        self.records_count = 0
        self.bytes_count = 0
        self.next_offset = 0
        self._topic_partition = topic_partition
        self._shard = shard
        self._writer = writer
        self._clock = clock
        self._buffer_bytes = buffer_bytes
        self._slices = TimeSlicer(clock)
        self._latest = LatestRecords({})
        self._unknown_types: dict[int, int] = {}

    async def run(self) -> None:
        """Loads the shard. Errors from reading the log are passed on. Raises DecodeError for an invalid record."""
        self.next_offset, _ = self._writer.log_range(self._topic_partition, self.leader_epoch)
        self._latest = LatestRecords(self._writer.undecided(self._topic_partition, self.leader_epoch))
        while self.next_offset < (end := self._writer.log_range(self._topic_partition, self.leader_epoch)[1]):
            data, aborted = await self._writer.read(
                self._topic_partition, self.leader_epoch, self.next_offset, self._buffer_bytes
            )
            self._latest.expect(aborted)
            if not data:
                self.next_offset = end  # All records before the end were removed by compaction.
                continue
            before = self.next_offset
            await (self._take(data) if self._is_compacted else self._replay_all(data))
            del data  # The next piece is read into other memory.
            if self.next_offset == before:
                raise DecodeError(f"{self._topic_partition} has nothing to read at offset {before}")
        await self._replay_latest()
        await self._replay_pending()
        for _ in self._shard.finish_loading(self._clock.wall_ms()):
            await self._slices.pause()
        for record_type, count in sorted(self._unknown_types.items()):
            logger.warning(
                "%s holds %d records of the unknown type %d: it ignores them, and they stay in the log",
                self._topic_partition,
                count,
                record_type,
            )

    async def _take(self, data: Buffer) -> None:
        """Collects each key's latest record from the complete batches in `data`.

        The collected records are replayed whenever there are KEYS_MAX of them.
        """
        view, position = memoryview(data), 0
        while (batch := read_batch(view, position, len(view))) is not None:
            window = view[position : position + max(WINDOW_BYTES, batch.size)]
            size, self.next_offset, count = self._latest.take(window, self.next_offset)
            position += size
            self.bytes_count += size
            self.records_count += count
            if len(self._latest.committed) >= KEYS_MAX:
                await self._replay_latest()
            await self._slices.pause()

    async def _replay_all(self, data: Buffer) -> None:
        """Replays every record of the complete batches in `data`.

        This is used for logs that are not compacted, which have no transactional records.
        """
        for batch in iter_batches(data, partial_tail=True):
            if batch.next_offset <= self.next_offset:
                continue
            if not batch.is_valid_crc():
                raise DecodeError(f"the batch at offset {batch.base_offset} is damaged")
            for record in () if batch.is_control else batch.records():
                if record.key is None:
                    raise DecodeError(f"the record at offset {record.offset} has no key")
                if record.offset >= self.next_offset:
                    self._replay_record(NO_PRODUCER_ID, record.key, _latest(record))
            self.next_offset = batch.next_offset
            self.bytes_count += batch.size
            self.records_count += batch.records_count
            await self._slices.pause()

    async def _replay_latest(self) -> None:
        """Replays the records that were collected so far.

        Each record is freed right after its replay. Freeing them all at the end would stall the event loop.
        """
        committed, self._latest.committed = self._latest.committed, {}
        keys = list(reversed(committed))
        while keys:
            key = keys.pop()
            self._replay_record(NO_PRODUCER_ID, key, committed.pop(key))
            if len(keys) % RECORDS_BETWEEN_CLOCK_READS == 0:
                await self._slices.pause()

    async def _replay_pending(self) -> None:
        for number, (producer_id, key, record) in enumerate(self._latest.pending()):
            self._replay_record(producer_id, key, record)
            if number % RECORDS_BETWEEN_CLOCK_READS == 0:
                await self._slices.pause()

    def _replay_record(self, producer_id: int, key: bytes, record: LatestRecord) -> None:
        offset, timestamp_ms, value, header = record
        try:
            decoded = self._shard.decode(key, value)
        except UnknownRecordTypeError as error:
            self._unknown_types[error.record_type] = self._unknown_types.get(error.record_type, 0) + 1
        else:
            self._shard.replay(offset, timestamp_ms, producer_id, with_header(decoded, header))


def with_header(record: CoordinatorRecord, content: bytes | None) -> CoordinatorRecord:
    """Adds the result of `find_header` to a decoded record."""
    if content is not None and type(record.value) is GroupMetadataValue:
        return record._replace(value=with_details(record.value, decode_details(content)))
    return with_topic_id(record, content)


def find_header(record: Record) -> bytes | None:
    return topic_id_in(record.headers) or dict(record.headers).get(GROUP_DETAILS_HEADER)


def _latest(record: Record) -> LatestRecord:
    return record.offset, record.timestamp, record.value, find_header(record)
