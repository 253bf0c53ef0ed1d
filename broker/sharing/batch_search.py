"""Finds the whole batches that contain a given range of offsets, by reading batch headers. The functions may run on any
thread.

The response to an ordinary fetch may end in the middle of a batch, but a share fetch has to know exactly which offsets
it delivers. Counterpart: ShareFetchUtils.maybeSliceFetchRecords, SharePartition.fetchAbortedTransactionRecordBatches.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from struct import Struct
from typing import TYPE_CHECKING, Final, NamedTuple

from broker.sharing.acquisition import LogBatch
from broker.sharing.record_gaps import GapFinder, Read
from protocol.errors import ApiError, ErrorCode
from protocol.records.batch import (
    CONTROL_FLAG,
    CURRENT_MAGIC,
    LOG_OVERHEAD_BYTES,
    MESSAGE_BYTES_MIN,
    NO_PRODUCER_ID,
    TRANSACTIONAL_FLAG,
)
from storage.damage.holes import HoleError
from storage.failures import storage_error
from storage.files import File
from storage.log import Log
from storage.log_slice import LogSlice
from storage.transaction_index import AbortedTransaction

if TYPE_CHECKING:
    from broker.replication.remote_tier import RemoteRecords

_HEADER: Final = Struct(">qi4xb4xhi8xqq6xi")
"""The format for unpacking these fields of a batch header: base offset, length, magic, attributes, last offset delta,
max timestamp, producer id and record count.
"""
_V1_TIMESTAMP: Final = Struct(">18xq")
_OLD_CODEC: Final = Struct(">17xb")
_CODEC_MASK: Final = 0x07
_CHUNK_BYTES: Final = 16 * 1024
_SMALL_BATCH_BYTES: Final = 2048
"""The size below which a record batch counts as small.

The search for a share fetch's batches normally reads one batch header at a time. After a small batch, it reads a large
block instead, which is likely to hold many headers.
"""


class BatchQuery(NamedTuple):
    first_offset: int
    last_offset: int
    max_bytes: int
    is_read_committed: bool


class FoundBatches(NamedTuple):
    first_offset: int
    """The first requested offset that still exists in the log. Any requested offsets before it have been removed by
    compaction.
    """
    file: File | RemoteRecords | None
    batches: list[LogBatch]
    gaps: list[range]
    """The offsets within the found batches that have no record to deliver.

    These are the offsets of transaction markers and of records that compaction has removed. With read_committed, the
    offsets of aborted records are gaps too.
    """


def readable_end(log: Log, is_read_committed: bool) -> int:
    return log.last_stable_offset if is_read_committed else log.high_watermark


def find_batches(log: Log, search: BatchQuery, end_offset: int, finder: GapFinder, wait: bool) -> FoundBatches:
    """Finds the batches that hold the requested offsets, and the gaps in those batches. Searches only one segment.

    A gap is a range of offsets that have no record to deliver. The first batch is included even if it is larger than
    `search.max_bytes`. Raises the same errors as `Log.read`.
    """
    found = log.read(search.first_offset, search.max_bytes, max_offset=end_offset, wait=wait)
    if found.file is None:
        return FoundBatches(found.first_offset, None, [], [])
    try:
        read = found.file.pread if wait else found.file.pread_nowait
        batches = _read_headers(read, found.position, found.position + found.size, search)
        if batches[0].base_offset > search.first_offset:
            return FoundBatches(batches[0].base_offset, None, [], [])
        intact_count, gaps = finder.find(batches, read, wait)
    except BlockingIOError:
        raise
    except OSError as error:
        raise storage_error(log.log_dir, error, f"reading {log.topic_partition}") from error
    if not intact_count:
        log.suspect(search.first_offset)
        raise HoleError(f"the damaged batch at offset {search.first_offset} of {log.topic_partition}")
    del batches[intact_count:]
    if search.is_read_committed:
        gaps += _aborted_offsets(log, found, batches, wait)
    return FoundBatches(search.first_offset, found.file, batches, gaps)


def find_remote_batches(records: RemoteRecords, search: BatchQuery, end_offset: int, finder: GapFinder) -> FoundBatches:
    """Like `find_batches`, but searches `records`, which were read from remote storage up to `end_offset`.

    Returns the batches that hold the requested offsets, and their gaps (the offsets that have no record to deliver).
    Blocks on the disk.
    """
    try:
        batches = _read_headers(records.pread, 0, records.size, search)
        intact_count, gaps = finder.find(batches, records.pread, True)
    except OSError as error:
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"reading the cache of remote storage: {error}") from error
    first_offset = batches[0].base_offset if batches else end_offset
    if first_offset > search.first_offset or not batches:
        return FoundBatches(first_offset, None, [], [])
    if not intact_count:
        raise HoleError(f"the damaged batch at offset {search.first_offset} in remote storage")
    del batches[intact_count:]
    if search.is_read_committed:
        gaps += _offsets_in(records.aborted, batches)
    return FoundBatches(search.first_offset, records, batches, gaps)


def _read_headers(read: Read, position: int, end: int, search: BatchQuery) -> list[LogBatch]:
    batches: list[LogBatch] = []
    chunk_bytes, last_offset = _HEADER.size, search.last_offset
    while position < end:
        data = read(chunk_bytes, position)
        if data is None:
            raise BlockingIOError
        if len(data) < _HEADER.size:
            data = bytes(data).ljust(_HEADER.size, b"\0")  # Messages of the formats 0 and 1 can be that short.
        start, limit, size = 0, len(data) - _HEADER.size, 0
        while start <= limit and position < end:
            header = _HEADER.unpack_from(data, start)
            base_offset, length, magic, attributes, delta, timestamp, producer_id, count = header
            if length < MESSAGE_BYTES_MIN or magic > CURRENT_MAGIC:
                raise ApiError(ErrorCode.CORRUPT_MESSAGE, f"a batch at position {position} has length {length}")
            size = length + LOG_OVERHEAD_BYTES
            if magic < CURRENT_MAGIC:
                delta, attributes, count = 0, 0, 1
                timestamp = _V1_TIMESTAMP.unpack_from(data, start)[0] if magic else -1
                if _OLD_CODEC.unpack_from(data, start)[0] & _CODEC_MASK:
                    # A compressed message has the offset of the last one inside, and says nothing of the others.
                    first_offset = batches[-1].last_offset + 1 if batches else search.first_offset
                    delta = max(0, base_offset - first_offset)
                    base_offset -= delta
            if batches and (position + size > end or base_offset > last_offset):
                return batches
            if attributes & (TRANSACTIONAL_FLAG | CONTROL_FLAG) != TRANSACTIONAL_FLAG:
                producer_id = NO_PRODUCER_ID
            has_records = count > 0 and not attributes & CONTROL_FLAG
            may_have_gaps = count <= delta or not has_records
            batches.append(
                LogBatch(
                    base_offset, base_offset + delta, position, size, producer_id, timestamp, has_records, may_have_gaps
                )
            )
            if base_offset + delta >= last_offset:
                return batches
            start += size
            position += size
        chunk_bytes = _CHUNK_BYTES if size < _SMALL_BATCH_BYTES else _HEADER.size
    return batches


def _aborted_offsets(log: Log, found: LogSlice, batches: list[LogBatch], wait: bool) -> list[range]:
    if all(batch.producer_id == NO_PRODUCER_ID for batch in batches):
        return []
    found.size = batches[-1].position + batches[-1].size - found.position
    return _offsets_in(log.aborted_in(found, batches[0].base_offset, wait=wait), batches)


def _offsets_in(transactions: Iterable[AbortedTransaction], batches: list[LogBatch]) -> list[range]:
    offsets: defaultdict[int, list[range]] = defaultdict(list)
    for each in transactions:
        offsets[each.producer_id].append(range(each.first_offset, each.last_offset + 1))
    return [
        range(batch.base_offset, batch.last_offset + 1)
        for batch in batches
        if any(batch.last_offset in each for each in offsets[batch.producer_id])
    ]
