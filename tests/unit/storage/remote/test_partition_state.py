"""The state of remote segments, their records, and the rules of expiration."""

from __future__ import annotations

import base64

import pytest
from msgspec.structs import replace

from broker.environment.time_slicing import run_to_completion
from broker.tiering.metadata_topic import metadata_partition
from protocol.errors import DecodeError
from storage.log_config import LogConfig
from storage.remote.expiration import LocalPart, failed_copies, obsolete_segments, retained_start
from storage.remote.partition_state import Lineage, RemoteLogState, RemotePartition
from storage.remote.segment_metadata import RemoteSegment, SegmentState, decode_event, encode_event, update_of

STARTED, FINISHED, DELETING, DELETED = SegmentState
ONE_EPOCH = Lineage([(0, 0)], 1000)


def segment(start, end, epochs=None, **fields):
    identity = {"topic": "t", "topic_id": bytes(range(16)), "partition": 0, "broker_id": 1, "event_timestamp_ms": 0}
    defaults = {"id": repr((start, end, epochs)).encode(), "max_timestamp_ms": end, "size": end + 1 - start}
    epochs = tuple((epochs or {0: start}).items())
    return RemoteSegment(start_offset=start, end_offset=end, leader_epochs=epochs, **identity | defaults | fields)


def partition_of(*finished, started=()):
    partition = RemotePartition()
    for each in (*finished, *started):
        assert partition.apply(each)
    for each in finished:
        assert partition.apply(update_of(each, FINISHED, 1, 0))
    return partition


def ranges(segments):
    return [(each.start_offset, each.end_offset) for each in segments]


def test_metadata_partition_is_the_one_of_apache_kafka():
    assert metadata_partition(base64.urlsafe_b64decode("MWJ6FHTfRYy67jzwZdeqSQ=="), 7, 50) == 26


def test_events_survive_encoding_and_invalid_ones_are_refused():
    added = segment(5, 9, {1: 5, 3: 7}, id=bytes(16), custom_metadata=b"x", is_txn_index_empty=True)
    for event in (added, update_of(added, DELETING, 2, 77)):
        assert decode_event(encode_event(event)) == event
    invalid = replace(added, leader_epochs=()), replace(added, size=-1)
    for value in (b"", b"\x01\x09\x00", *map(encode_event, invalid)):
        with pytest.raises(DecodeError):
            decode_event(value)


def test_repeated_and_late_events_change_nothing():
    state, first = RemoteLogState(), segment(0, 9)
    steps = [first, first, *(update_of(first, each, 1, 0) for each in (DELETED, FINISHED, FINISHED)), first]
    assert [state.apply(each) for each in steps] == [True, False, False, True, False, False]
    steps = [update_of(first, each, 1, 0) for each in (DELETING, FINISHED, DELETED, FINISHED)]
    assert [state.apply(each) for each in steps] == [True, False, True, False]
    assert state.partitions == {}


def test_only_the_deletion_of_a_finished_segment_shows_where_the_log_started():
    state, first, failed = RemoteLogState(), segment(0, 9), segment(10, 19)
    for event in (first, failed, *[update_of(first, FINISHED, 1, 0)] * 2, update_of(failed, DELETING, 1, 0)):
        state.apply(event)
    assert state.deleted_ends == {}
    state.apply(update_of(first, DELETING, 1, 0))
    assert list(state.deleted_ends.values()) == [10]


def test_a_short_segment_after_a_gap_is_not_copied():
    assert partition_of(segment(0, 49), segment(60, 69)).copied_end(0, ONE_EPOCH, 1000) == 50


def test_a_log_without_epochs_lets_nothing_be_deleted():
    partition, lineage = partition_of(segment(0, 9), started=[segment(0, 8)]), Lineage([], 20)
    assert [*obsolete_segments(partition, lineage, 20), *failed_copies(partition, lineage, 20, 50)] == []


def test_retention_never_lowers_the_start():
    partition, config = partition_of(segment(0, 9), segment(10, 19)), LogConfig(retention_ms=-1, retention_bytes=5)
    assert run_to_completion(retained_start(partition, ONE_EPOCH, config, 15, LocalPart(20, 5), 100)) == 20
    partition = partition_of(segment(0, 9), segment(10, 19), segment(20, 29, max_timestamp_ms=100))
    config = LogConfig(retention_ms=-1, retention_bytes=11)
    assert run_to_completion(retained_start(partition, ONE_EPOCH, config, 10, LocalPart(30, 1), 100)) == 20


def test_only_finished_segments_without_a_gap_count_as_copied():
    partition = partition_of(segment(0, 9), segment(5, 19), segment(30, 39), started=[segment(20, 29)])
    assert [partition.copied_end(each, ONE_EPOCH, 1000) for each in (0, 12, 20, 30)] == [20, 20, 20, 40]
    assert partition.find(25, ONE_EPOCH) is None
    assert partition.copied_end(0, ONE_EPOCH, 1000, {partition.finished[1].id}) == 10
    assert partition.copied_end(0, Lineage([(0, 0)], 15), 15) == 10


def test_a_diverged_segment_is_valid_only_up_to_the_divergence():
    lineage, diverged = Lineage([(0, 0), (2, 15)], 40), segment(10, 29, {0: 10, 1: 20})
    partition = partition_of(segment(0, 9), diverged)
    assert lineage.common_end(diverged) == 15
    assert [partition.find(each, lineage) is not None for each in (14, 15, 20)] == [True, False, False]
    assert partition.copied_end(0, lineage, 40) == 10
    assert lineage.common_end(segment(20, 29, {1: 20})) == 20


def test_segments_with_aborts_come_by_start_offset():
    partition = partition_of(
        segment(0, 50), segment(100, 200), segment(0, 300), segment(301, 302, is_txn_index_empty=True)
    )
    assert ranges(partition.with_aborts(60, 400))[-2:] == [(0, 300), (100, 200)]


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ({}, 0),
        ({"retention_bytes": 26}, 0),
        ({"retention_bytes": 25}, 10),
        ({"retention_bytes": 0}, 30),
        ({"retention_ms": 81}, 15),
        ({"retention_ms": 80}, 20),
        ({"retention_ms": 0, "deletes_old_segments": False}, 0),
    ],
)
def test_retention_counts_overlapping_and_diverged_segments_once(config, expected):
    partition = partition_of(segment(0, 9), segment(5, 14), segment(10, 19), segment(20, 29), segment(20, 99, {7: 20}))
    retention = retained_start(
        partition, ONE_EPOCH, LogConfig(**{"retention_ms": -1, **config}), 0, LocalPart(30, 5), 100
    )
    assert run_to_completion(retention) == expected


def test_retention_does_not_count_a_segment_both_as_local_and_as_remote():
    config = LogConfig(retention_ms=-1, retention_bytes=10)
    retention = retained_start(partition_of(segment(20, 29)), ONE_EPOCH, config, 0, LocalPart(0, 30), 100)
    assert run_to_completion(retention) == 0


def test_a_later_epoch_protects_a_segment_below_the_log_start():
    partition = partition_of(segment(0, 9), segment(10, 19, {7: 10}), segment(10, 29))
    assert ranges(obsolete_segments(partition, ONE_EPOCH, 25)) == [(0, 9)]


def test_a_failed_copy_is_deleted_only_once_another_has_its_records():
    started = [segment(0, 8), segment(5, 19), segment(1, 2, event_timestamp_ms=50), segment(3, 4, {9: 3})]
    partition = partition_of(segment(0, 9), started=started)
    assert ranges(failed_copies(partition, ONE_EPOCH, 0, 50)) == [(0, 8)]
    assert ranges(failed_copies(partition, ONE_EPOCH, 20, 50)) == [(0, 8), (5, 19)]


def test_a_second_copy_of_the_same_records_does_not_count_toward_the_retention_size():
    copies = [segment(0, 9), segment(10, 19), segment(10, 19, id=b"again"), segment(20, 29)]
    config = LogConfig(retention_ms=-1, retention_bytes=20)
    for log_start, retained in ((0, 10), (10, 10), (20, 20)):
        assert (
            run_to_completion(retained_start(partition_of(*copies), ONE_EPOCH, config, log_start, LocalPart(30, 0), 0))
            == retained
        )


def test_a_segment_below_the_start_does_not_hold_retention_back():
    partition = partition_of(segment(0, 9), segment(10, 19, max_timestamp_ms=0), segment(20, 29, max_timestamp_ms=900))
    config = LogConfig(retention_ms=995)
    assert run_to_completion(retained_start(partition, ONE_EPOCH, config, 10, LocalPart(30, 0), 1000)) == 20
