"""Which records of a fetch response a reader receives."""

from __future__ import annotations

import pytest

from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.records.builder import build_batch, build_end_transaction_marker
from protocol.records.control import EndTransactionMarker
from protocol.records.fetched import Fetched, batches_of, next_offset
from protocol.records.record import Record

HERE = TopicPartition("t", 0)


def batch(start: int, count: int = 1, producer_id: int = -1) -> bytes:
    records = [Record(offset, 0, None, b"%d" % offset) for offset in range(start, start + count)]
    if producer_id < 0:
        return build_batch(records)
    return build_batch(records, producer_id=producer_id, producer_epoch=0, base_sequence=0, is_transactional=True)


def marker(offset: int, producer_id: int, *, is_commit: bool) -> bytes:
    end = EndTransactionMarker(is_commit, 0)
    return build_end_transaction_marker(end, timestamp=0, producer_id=producer_id, producer_epoch=0, base_offset=offset)


def offsets(fetched: Fetched) -> list[int]:
    return [record.offset for each in batches_of(fetched) for record in each.records()]


def test_markers_are_no_records_and_the_next_request_goes_on_behind_them() -> None:
    data = batch(3, 2, producer_id=7) + marker(5, 7, is_commit=True)
    fetched = Fetched(HERE, 4, data)
    assert offsets(fetched) == [3, 4]  # The batch is whole. The caller has to skip the records before the start.
    assert next_offset(fetched) == 6
    assert next_offset(Fetched(HERE, 4, data[:-1])) == 5  # The last batch is cut off.
    assert next_offset(Fetched(HERE, 4, data[:30])) == 4


def test_aborted_records_are_skipped_only_up_to_their_marker() -> None:
    data = (
        batch(0, producer_id=7)
        + batch(1, producer_id=8)
        + batch(2)
        + marker(3, 7, is_commit=False)
        + batch(4, producer_id=7)
        + marker(5, 8, is_commit=True)
        + marker(6, 7, is_commit=True)
        + batch(7, producer_id=8)
        + marker(8, 8, is_commit=False)
    )
    assert offsets(Fetched(HERE, 0, data, [(7, 8), (0, 7)])) == [1, 2, 4]
    assert offsets(Fetched(HERE, 0, data)) == [0, 1, 2, 4, 7]


def test_a_damaged_batch_ends_the_reading_behind_those_before_it() -> None:
    damaged = bytearray(batch(0) + batch(1))
    damaged[-1] ^= 1
    found = batches_of(Fetched(HERE, 0, bytes(damaged)))
    assert next(found).base_offset == 0
    with pytest.raises(DecodeError, match="offset 1 is damaged"):
        next(found)
    assert [each.base_offset for each in batches_of(Fetched(HERE, 0, bytes(damaged)), checks_crc=False)] == [0, 1]
