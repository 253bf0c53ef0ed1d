"""The fetched data of one partition as a consumer sees it: from its position on, without control batches and, under
read_committed, without aborted records. Pure. Counterpart: CompletedFetch."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from heapq import heapify, heappop
from typing import Final, NamedTuple

from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.control import ControlRecordType, decode_control_key
from protocol.wire import Buffer

NO_EPOCH: Final = -1


class Fetched(NamedTuple):
    """Records of one partition, an error, or the end of the log."""

    partition: TopicPartition
    start: int
    """The fetch offset."""
    data: Buffer = b""
    aborted: Sequence[tuple[int, int]] = ()
    """The first offset and the producer id of each aborted transaction, under read_committed."""
    error_code: int = 0
    is_at_end: bool = False
    """Whether the log had nothing from `start` on."""
    is_truncated: bool = False
    """Whether a new leader lacks fetched records, from `start` on. Reading continues there."""


def next_offset(fetched: Fetched) -> int:
    """Returns the offset after the last whole batch. Raises DecodeError for damaged batches."""
    return next_position(fetched)[0]


def next_position(fetched: Fetched) -> tuple[int, int]:
    """Returns `next_offset`, and the leader epoch of the batch before it or NO_EPOCH. Raises DecodeError."""
    offset, epoch = fetched.start, NO_EPOCH
    for batch in iter_batches(fetched.data, partial_tail=True):
        if batch.next_offset > offset:
            offset, epoch = batch.next_offset, batch.partition_leader_epoch
    return offset, epoch


def batches_of(fetched: Fetched, *, checks_crc: bool = True) -> Iterator[RecordBatch]:
    """Yields the batches that have records to read. The first of them may begin with some from before the start.

    Raises DecodeError at the first batch that is damaged."""
    aborted = list(fetched.aborted)
    heapify(aborted)
    aborting: set[int] = set()
    """The producers whose records are skipped until their abort marker."""
    for batch in iter_batches(fetched.data, partial_tail=True):
        if checks_crc and not batch.is_valid_crc():
            raise DecodeError(f"the batch at offset {batch.base_offset} is damaged: its checksum does not match")
        while aborted and aborted[0][0] <= batch.last_offset:
            aborting.add(heappop(aborted)[1])
        if batch.is_control:
            if batch.producer_id in aborting and is_abort(batch):
                aborting.remove(batch.producer_id)
        elif not (batch.is_transactional and batch.producer_id in aborting):
            yield batch


def is_abort(batch: RecordBatch) -> bool:
    return any(decode_control_key(record.key) is ControlRecordType.ABORT for record in batch.records())
