"""Filters one partition's fetched data as a consumer does.

It skips control batches and, under read_committed, aborted records. This module does no I/O. Counterpart:
CompletedFetch.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from heapq import heapify, heappop
from typing import TYPE_CHECKING, NamedTuple, Self

from protocol.constants import NO_EPOCH
from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.control import ControlRecordType, decode_control_key
from protocol.wire import Buffer

if TYPE_CHECKING:
    from protocol.messages.fetch import FetchResponse


class Fetched(NamedTuple):
    """The result of a fetch for one partition: records, an error, or a notice that the end of the log is reached."""

    partition: TopicPartition
    start: int
    """The fetch offset."""
    data: Buffer = b""
    aborted: Sequence[tuple[int, int]] = ()
    """The aborted transactions that a read_committed fetch has reported, as (first offset, producer id) pairs."""
    error_code: int = 0
    is_at_end: bool = False
    """Whether the log had nothing from `start` on."""
    is_truncated: bool = False
    """Whether the consumer must go back to the offset `start`, because the partition's log was truncated there.

    The consumer had already fetched records from `start` on, but the partition's new leader does not have them.
    """
    high_watermark: int = -1
    """Set with `is_at_end`. It is above `start` if an open transaction holds records back from read_committed."""

    @classmethod
    def from_response(cls, partition: TopicPartition, start: int, response: FetchResponse.PartitionData) -> Self:
        """Converts one partition's part of the response to a fetch from the offset `start`."""
        data = response.records or b""
        assert isinstance(data, bytes | bytearray | memoryview)  # Only a broker's own responses refer to files.
        aborted = [(each.first_offset, each.producer_id) for each in response.aborted_transactions or ()]
        return cls(partition, start, data, aborted, response.error_code)


def next_offset(fetched: Fetched) -> int:
    """Returns the offset after the last complete batch of a fetch result. Raises DecodeError for damaged batches."""
    return next_position(fetched)[0]


def next_position(fetched: Fetched) -> tuple[int, int]:
    """Returns the offset after the last complete batch of a fetch result, and that batch's leader epoch or NO_EPOCH.

    Raises DecodeError for damaged batches.
    """
    offset, epoch = fetched.start, NO_EPOCH
    for batch in iter_batches(fetched.data, partial_tail=True):
        if batch.next_offset > offset:
            offset, epoch = batch.next_offset, batch.partition_leader_epoch
    return offset, epoch


def batches_of(fetched: Fetched, *, checks_crc: bool = True) -> Iterator[RecordBatch]:
    """Yields the fetched batches, except control batches and the batches of aborted transactions. The first batch may
    include records from before the fetch offset.

    Raises DecodeError at the first batch that is damaged.
    """
    aborted = list(fetched.aborted)
    heapify(aborted)
    aborting: set[int] = set()
    """The ids of the producers that are inside an aborted transaction. Each one's records are skipped until its abort
    marker.
    """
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
