"""Digests and record hashes depend on the records, and not on segments, epochs or compression."""

from itertools import pairwise

import pytest

from protocol.records.batch import RecordBatch
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.damage import range_reader
from storage.damage.digests import DigestBuilder, DigestLookup, LogDigests, choose_shift, count_ranges, hash_batch
from storage.damage.range_reader import UnreadableRange, hash_record, read_digest, read_records
from storage.log_config import LogConfig
from tests.unit.storage.logs import new_log


def batch(offset, count=3, epoch=0, **options):
    records = [Record(each, 1000 + each, b"key", b"value %d" % each) for each in range(offset, offset + count)]
    return build_batch(records, partition_leader_epoch=epoch, **options)


BATCHES = [batch(offset) for offset in range(0, 90, 3)]


def log_of(batches, segment_bytes=1 << 20):
    log = new_log(LogConfig(segment_bytes=segment_bytes, index_interval_bytes=200))
    for each in batches:
        log.append_as_follower(each, leader_epoch=9, now_ms=0)
    return log


def test_the_hashes_that_releases_exchange_and_store_stay():
    assert hash_batch(2**40, 0xCAFEF00D) == 0x9581EA67628DB510
    assert hash_record(Record(5, 1000, b"key", None, [("name", b"value")]), is_control=False) == 0x74222278826BEAE1


def test_each_part_of_a_record_changes_its_hash():
    records = [
        Record(0, 1, b"a", b"b"),
        Record(0, 2, b"a", b"b"),
        Record(0, 1, b"ab", b""),
        Record(0, 1, b"ab", None),
        Record(0, 1, b"a", b"b", [("name", None)]),
    ]
    assert len({hash_record(each, is_control=flag) for each in records for flag in (False, True)}) == 10


@pytest.mark.parametrize("shift", [0, 2, 5, 63])
def test_kept_digests_equal_those_that_are_read_again_from_other_segments(shift):
    builder = DigestBuilder(4, 80, shift)
    for each in BATCHES:
        builder.add(RecordBatch(memoryview(each)))
    kept = builder.build()
    log = log_of([batch(offset, epoch=offset // 30) for offset in range(0, 90, 3)], segment_bytes=500)
    assert len(log.segments) > 5
    for start, end in [*pairwise(kept.boundaries), (4, 80)]:
        found = read_digest(log, start, end, 1 << 20)
        assert (found.end_offset, found.sum) == (end, DigestLookup(kept).find_sum(start, end))


def test_a_read_ends_after_its_limit(monkeypatch):
    log = log_of(BATCHES)
    found = read_digest(log, 4, 90, 500)
    assert 500 <= found.size < 1000 and found.first_offset == 3
    assert found == read_digest(log, 4, found.end_offset, 1 << 20)
    monkeypatch.setattr(range_reader, "RECORDS_MAX", 4)
    found = read_records(log, 4, 90)
    assert (found.end_offset, [each.offset for each in found.records]) == (8, [4, 5, 6, 7])


def test_records_are_equal_in_other_batches():
    other = log_of([batch(0, 40, compression=1), batch(40, 50, delete_horizon_ms=77)])
    found = read_records(log_of(BATCHES), 10, 89)
    assert found == read_records(other, 10, 89)
    assert len(found.records) == 79 and all(each.is_certain for each in found.records)


def test_a_batch_without_a_neighbour_is_uncertain():
    log = log_of([batch(0), batch(5), batch(10), batch(13), batch(20)])
    certain = [
        each.offset for offset in range(23) for each in read_records(log, offset, offset + 1).records if each.is_certain
    ]
    assert certain == [0, 1, 2, 10, 11, 12, 13, 14, 15]


def test_damage_is_no_evidence():
    log = log_of(BATCHES, segment_bytes=500)
    damaged, following = log.segments[1:3]
    data = bytearray(log.files.read_bytes(damaged.path()))
    data[70] ^= 1
    log.files.tamper(damaged.path(), bytes(data))
    assert read_digest(log, 0, 90, 1 << 20).end_offset == damaged.base_offset
    assert read_digest(log, damaged.base_offset, 90, 1 << 20) == UnreadableRange(following.base_offset)
    assert read_records(log, damaged.base_offset, 90) == UnreadableRange(following.base_offset)


@pytest.mark.parametrize(("size", "most"), [(1000, 1), (25 << 20, 66), (500 << 30, 8002)])
@pytest.mark.parametrize("record_bytes", [10, 1000])
def test_the_digests_of_a_log_are_few(size, most, record_bytes):
    start, offsets = 10**12 + 7, size // record_bytes
    assert most // 3 <= count_ranges(start, start + offsets, choose_shift(offsets, size)) <= most


@pytest.mark.parametrize("fields", [(0, 8, 2, bytes(8)), (0, 8, 64, bytes(8)), (-1, 0, 2, bytes(8)), (5, 4, 2, b"")])
def test_digests_that_do_not_fit_their_offsets_are_refused(fields):
    with pytest.raises(ValueError, match="do not fit"):
        LogDigests(*fields)
