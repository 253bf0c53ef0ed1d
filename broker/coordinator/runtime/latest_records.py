"""Finds the last record of each key while a coordinator's log is loaded.

Coordinator logs are compacted, so these records alone determine the state. But compaction lags, and never touches the
active segment. There, a thousand groups may have a million commits, which take ten seconds or more to decode and
replay. Finding the last record of each key takes a microsecond per record.

The outcome of each transaction is known before the first batch is read. Aborted records are skipped, committed ones are
treated as ordinary records, and markers are not needed. Records of undecided transactions are kept as pending,
alongside the committed ones. Tombstones are kept, and clear the pending records of their key.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, TypeAlias

from protocol.errors import DecodeError
from protocol.records.batch import RecordBatch, read_batch
from protocol.records.crc import crc32c
from protocol.records.native import native as _native
from protocol.schema import Buffer
from storage.transaction_index import AbortedTransaction

LatestRecord: TypeAlias = tuple[int, int, bytes | None]
"""offset, timestamp, value"""

IS_COMPILED: Final = hasattr(_native, "latest_records")
OFFSET_MAX: Final = 2**63 - 1


class _Transactions:
    """Transactions as ranges of offsets, by producer."""

    def __init__(self, transactions: Iterable[tuple[int, int, int]]) -> None:
        """Each is a producer id, and the first and the last offset."""
        self._sorted = sorted(transactions)
        self.numbers: Buffer = memoryview(array("q", (number for each in self._sorted for number in each))).cast("B")
        """All of it, for the compiled loop."""

    def include(self, batch: RecordBatch) -> bool:
        if not batch.is_transactional or not self._sorted:
            return False
        index = bisect_right(self._sorted, (batch.producer_id, batch.base_offset, OFFSET_MAX)) - 1
        producer_id, _, last_offset = self._sorted[index]
        return index >= 0 and producer_id == batch.producer_id and batch.base_offset <= last_offset


class LatestRecords:
    def __init__(self, undecided: Mapping[int, int]) -> None:
        """`undecided` has the producers whose last transaction is not decided, and its first offset."""
        self.committed: dict[bytes, LatestRecord] = {}
        """In the order of the log."""
        self._pending: dict[bytes, dict[int, LatestRecord]] = {}
        """By key and producer."""
        self._undecided = _Transactions((producer_id, first, OFFSET_MAX) for producer_id, first in undecided.items())
        self._aborted = _Transactions(())

    def expect(self, aborted: Iterable[AbortedTransaction]) -> None:
        """Learns of all aborted transactions that the next batches belong to."""
        self._aborted = _Transactions((each.producer_id, each.first_offset, each.last_offset) for each in aborted)

    def take(self, batches: memoryview, next_offset: int) -> tuple[int, int, int]:
        """Takes as many of the batches as can be taken at once, at least the first, from `next_offset` on.

        Returns the bytes taken, the next offset, and how many records there were. Raises DecodeError for a damaged
        batch, and for a record without a key.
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
        """Yields the producer id, key and record of each pending record."""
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
            latest = record.offset, record.timestamp, record.value
            if is_pending:
                self._pending.setdefault(record.key, {})[batch.producer_id] = latest
                continue
            self.committed.pop(record.key, None)
            self.committed[record.key] = latest
            if record.value is None:
                self._pending.pop(record.key, None)
