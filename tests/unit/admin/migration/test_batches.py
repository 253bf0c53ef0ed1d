"""The batches of a copy, for shapes that the random sources lack."""

import pytest

from admin.migration.batches import rewrite, skip_to
from protocol.errors import ApiError, DecodeError
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch, build_end_transaction_marker, build_marker_without_producer
from protocol.records.control import EndTransactionMarker
from protocol.records.fetched import Fetched
from protocol.records.record import Record
from storage.copied_batches import split_copied
from tests.support.legacy_messages import message

PARTITION = TopicPartition("orders", 0)


def batch(*offsets, **options):
    return build_batch([Record(each, 1000 + each, b"k", b"v%d" % each) for each in offsets], **options)


def copy(start, *batches, aborted=(), is_compacted=False, max_bytes=1 << 20):
    return rewrite(
        Fetched(PARTITION, start, b"".join(batches), aborted), is_compacted=is_compacted, max_bytes=max_bytes
    )


def shape(chunk):
    return [
        ("marker" if each.is_control else each.records_count, each.base_offset, each.last_offset)
        for each in iter_batches(chunk.batches)
    ]


def test_a_gap_is_covered_unless_the_topic_is_compacted_and_no_chunk_ends_empty():
    batches = batch(5, 6), build_batch([], base_offset=9, last_offset=12, max_timestamp=7)
    assert shape(copy(0, *batches)) == [(0, 0, 4), (2, 5, 6), (0, 7, 11), ("marker", 12, 12)]
    assert shape(copy(0, *batches, is_compacted=True)) == [(2, 5, 6), ("marker", 12, 12)]


def test_records_before_the_start_of_the_source_stay_deleted():
    assert shape(copy(2, batch(0, 1, 2, 3, compression=4))) == [(2, 2, 3)]


def test_the_markers_for_a_large_aborted_batch_come_in_limited_chunks():
    aborted = batch(
        *range(1000), producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True, compression=1
    )
    first = copy(0, aborted, aborted=[(0, 7)], max_bytes=7800)
    assert shape(first) == [("marker", each, each) for each in range(100)] and first.end_offset == 100
    assert copy(100, aborted, aborted=[(0, 7)]).end_offset == 1000


def test_a_tombstone_does_not_keep_the_deadline_of_the_source():
    tombstone = Record(0, 1000, b"k", None)
    (copied,) = iter_batches(copy(0, build_batch([tombstone], delete_horizon_ms=5000), is_compacted=True).batches)
    assert copied.delete_horizon_ms is None and list(copied.records()) == [tombstone]


def test_a_leader_accepts_the_placeholders_of_this_release_and_of_the_previous():
    (run,) = split_copied(skip_to(0, 1).batches + build_marker_without_producer(1), 0, 0, 1 << 20)
    assert [(each.is_control, each.is_transactional) for each in iter_batches(run.batches)] == [
        (True, False),
        (True, True),
    ]


def test_old_formats_are_converted():
    (converted,) = iter_batches(copy(3, message(3, b"k", b"v", timestamp=55)).batches)
    assert converted.magic == 2 and list(converted.records()) == [Record(3, 55, b"k", b"v")]


def test_a_damaged_batch_does_not_get_a_new_checksum():
    with pytest.raises(DecodeError, match="offset 0 does not match"):
        copy(0, batch(0, producer_id=1, producer_epoch=0, base_sequence=0)[:-2] + b"x\0")


def test_each_run_of_a_long_skip_fits_a_segment():
    runs = list(split_copied(skip_to(0, 5 * 10**9).batches, 0, 9, 1 << 20))
    assert [each.end_offset for each in runs] == [2**31 - 1, 2**32 - 2, 5 * 10**9]
    assert {each.partition_leader_epoch for run in runs for each in iter_batches(run.batches)} == {9}


ABORT = build_end_transaction_marker(
    EndTransactionMarker(False, 0), timestamp=1, producer_id=-1, producer_epoch=-1, base_offset=5
)


@pytest.mark.parametrize(
    ("batches", "problem"),
    [
        (batch(5, producer_id=0, producer_epoch=0, base_sequence=0), "has a producer id"),
        (batch(5, is_transactional=True), "not a commit marker"),
        (ABORT, "not a commit marker"),
        (batch(4, 5), "has the offsets 4 to 5"),
        (batch(5) + build_marker_without_producer(5), "has the offsets 5 to 5"),
        (batch(5)[:-1], "incomplete"),
        (batch(5) + b"x", "incomplete"),
        (message(5, b"k", bytes(99)), "old format"),
    ],
    ids=range(8),
)
def test_a_leader_rejects_what_no_copier_sends(batches, problem):
    with pytest.raises(ApiError, match=problem):
        list(split_copied(batches, 5, 0, 1 << 20))
