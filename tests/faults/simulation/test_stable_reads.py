"""A read_committed consumer sees neither markers nor aborted records, from any start offset."""

from __future__ import annotations

import pytest

from protocol.messages.fetch import FetchResponse
from protocol.records.builder import build_batch, build_end_transaction_marker
from protocol.records.control import EndTransactionMarker
from protocol.records.record import Record
from tests.faults.simulation.clients import FetchedData
from tests.faults.simulation.register import Violation
from tests.faults.simulation.stable_reads import stable_records

pytestmark = pytest.mark.extended


def data(producer_id: int, *offsets: int) -> bytes:
    records = [Record(offset, 0, None, b"%d" % offset) for offset in offsets]
    return build_batch(records, producer_id=producer_id, producer_epoch=0, base_sequence=0, is_transactional=True)


def end(producer_id: int, offset: int, *, is_commit: bool) -> bytes:
    marker = EndTransactionMarker(is_commit, 0)
    return build_end_transaction_marker(
        marker, timestamp=0, producer_id=producer_id, producer_epoch=0, base_offset=offset
    )  # fmt: skip


LOG = (
    data(1, 0, 1), data(2, 2), end(1, 3, is_commit=False), data(1, 4), end(2, 5, is_commit=True),
    end(1, 6, is_commit=True), build_batch([Record(7, 0, None, b"7")]),
)  # fmt: skip
"""The first transaction of producer 1 is aborted, its second and that of producer 2 are committed."""


def fetched(batches: tuple[bytes, ...], last_stable_offset: int = 8) -> FetchedData:
    aborted = [FetchResponse.AbortedTransaction(producer_id=1, first_offset=0)]
    return FetchResponse.PartitionData(
        records=b"".join(batches), last_stable_offset=last_stable_offset, aborted_transactions=aborted
    )


@pytest.mark.parametrize(
    ("first_batch", "position", "offsets"),
    [(0, 0, [2, 4, 7]), (0, 1, [2, 4, 7]), (1, 2, [2, 4, 7]), (2, 3, [4, 7]), (5, 6, [7])],
)
def test_only_committed_records_are_read(first_batch: int, position: int, offsets: list[int]) -> None:
    records, end = stable_records(fetched(LOG[first_batch:]), position)
    assert [record.offset for record in records] == offsets
    assert end == 8


def test_an_answer_beyond_the_last_stable_offset_is_a_violation() -> None:
    with pytest.raises(Violation):
        stable_records(fetched(LOG, last_stable_offset=7), 0)
