"""Reads the original records whose key and value are copied to a dead letter topic. Counterpart:
ShareGroupDLQRecordFetcher.

The most recently read batches are cached in decoded form for a while. Share consumers reject the records of a batch one
by one, so a batch of n records would otherwise be decoded n times.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

from broker.sharing.share_partition import SharePartition
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.ids import Uuid
from protocol.records.batch import iter_batches
from protocol.records.record import Record
from protocol.wire import Buffer
from storage.log import Log
from storage.readable_log import RemoteOffsetError

GONE: Final = "The record is no longer in the log."
UNREADABLE: Final = "The record's batch cannot be decoded."
READ_BYTES: Final = 1 << 20
CACHE_BYTES: Final = 32 << 20
"""The size limit of the cache of decoded batches. The newest batch stays even if it exceeds the limit."""
CACHE_BATCHES: Final = 64
CACHE_IDLE_S: Final = 60.0
_RECORD_OVERHEAD_BYTES: Final = 250


class _DecodedBatch(NamedTuple):
    offsets: range
    records: dict[int, Record]
    size: int = 0
    problem: str = GONE
    """The reason to report for an offset of this batch that has no entry in `records`."""


class OriginalRecords:
    def __init__(self) -> None:
        self._cache: list[tuple[tuple[Uuid, int, int], _DecodedBatch]] = []
        """The decoded batches, each with its topic id, partition and leader epoch. The most recently used is last."""
        self._timer: asyncio.TimerHandle | None = None

    async def read(self, source: SharePartition, offsets: Sequence[int]) -> list[Record | str]:
        """Returns the original records at the offsets, for copying into dead letters.

        In place of a missing record, the list has a string that says why it is missing. Reading stops after about
        READ_BYTES, so the list can be shorter than `offsets`.
        """
        found: list[Record | str] = []
        batch, size = _DecodedBatch(range(0), {}), 0
        for offset in offsets:
            if offset not in batch.offsets:
                batch = await self._batch_at(source, offset)
            record = batch.records.get(offset)
            found.append(batch.problem if record is None else record)
            size += 0 if record is None else _size_of(record)
            if size >= READ_BYTES:
                break
        return found

    async def _batch_at(self, source: SharePartition, offset: int) -> _DecodedBatch:
        replica = source.replica
        key = source.key.topic_id, source.key.partition, replica.state.leader_epoch
        index = next((at for at, each in enumerate(self._cache) if each[0] == key and offset in each[1].offsets), None)
        if index is None:
            batch = await _read_batch(source, offset)
        else:
            batch = self._cache.pop(index)[1]
        self._cache = [*self._cache[1 - CACHE_BATCHES :], (key, batch)]
        size = sum(each.size for _, each in self._cache)
        while size > CACHE_BYTES and len(self._cache) > 1:
            size -= self._cache.pop(0)[1].size
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(CACHE_IDLE_S, self.clear)
        return batch

    def clear(self) -> None:
        self._cache = []
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


async def _read_batch(source: SharePartition, offset: int) -> _DecodedBatch:
    """Reads and decodes the batch that contains an offset.

    Raises ApiError if the batch is in remote storage, and that storage is unavailable. The dead letter then waits for a
    retry, instead of being written without its original record.
    """
    log, limit = source.replica.log, source.replica.settings.rules.max_decompressed_bytes
    read: Callable[[], Buffer] = partial(_read_local, log, offset)
    reader = source.remote_reader
    if reader is not None and log.is_remote(offset):
        try:
            records = await reader.read(source.replica, offset, 1, is_read_committed=False)
        except ApiError as error:
            if error.code != ErrorCode.CORRUPT_MESSAGE:
                raise
            return _DecodedBatch(range(offset, offset + 1), {}, problem=UNREADABLE)
        read = partial(records.pread, records.first_batch_size, 0)
    batch: _DecodedBatch = await source.read_in_thread(partial(_decode_batch, read, offset, limit, reader is not None))
    return batch


def _read_local(log: Log, offset: int) -> Buffer:
    return log.read(offset, 1, max_offset=log.log_end_offset).read()


def _decode_batch(
    read: Callable[[], Buffer], offset: int, max_decompressed_bytes: int, has_store: bool
) -> _DecodedBatch:
    offsets = range(offset, offset + 1)
    try:
        for batch in iter_batches(read()):
            offsets = range(min(offset, batch.base_offset), batch.next_offset)
            if not batch.is_control:
                records = {record.offset: record for record in batch.records(max_decompressed_bytes)}
                size = sum(map(_size_of, records.values())) + _RECORD_OVERHEAD_BYTES * len(records)
                return _DecodedBatch(offsets, records, size)
    except (ApiError, DecodeError) as error:
        if isinstance(error, RemoteOffsetError) and has_store:
            raise  # Local retention has just deleted the segment.
        if not (isinstance(error, ApiError) and error.code == ErrorCode.OFFSET_OUT_OF_RANGE):
            return _DecodedBatch(offsets, {}, problem=UNREADABLE)
    return _DecodedBatch(offsets, {})


def _size_of(record: Record) -> int:
    size = len(record.key or b"") + len(record.value or b"")
    return size + sum(len(name) + len(value or b"") for name, value in record.headers) if record.headers else size
