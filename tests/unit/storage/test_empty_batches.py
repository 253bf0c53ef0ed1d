"""A consumer's read begins at a batch with records, and skips nothing else."""

import pytest

from protocol.records.batch import ATTRIBUTES_POSITION, HEADER_BYTES, MAGIC_POSITION
from protocol.records.builder import build_batch
from protocol.records.crc import crc32c
from protocol.records.record import Record
from storage.damage.holes import Defect, Evidence, HoleError
from storage.empty_batches import (
    DECODED_BYTES_WITHOUT_WAIT,
    STEP_BYTES,
    STEPS_WITHOUT_WAIT,
    has_no_records,
    read_records,
)
from storage.log_config import LogConfig
from storage.log_slice import LogSlice
from tests.support.legacy_messages import message
from tests.support.log_shapes import ROLL, data_batch, empty_batch, write_shape
from tests.unit.storage.logs import flip, new_log, open_log

FIRST, LAST = data_batch(0, 5), data_batch(10, 15)
PER_STEP = STEP_BYTES // HEADER_BYTES


def log_of(*parts):
    log = new_log(LogConfig())
    write_shape(log, parts)
    log.suspects = []
    log.on_suspicion = lambda _, offset: log.suspects.append(offset)
    return log


def read(log, offset, max_bytes=1000, **options):
    found = read_records(log, offset, max_bytes, **{"max_offset": log.log_end_offset, **options})
    return found.first_offset, bytes(found.read())


@pytest.mark.parametrize("wait", [True, False])
@pytest.mark.parametrize(
    "between",
    [
        [empty_batch(5, 10)],
        [empty_batch(5, 10), ROLL],
        [ROLL, empty_batch(5, 10), ROLL],
        [empty_batch(5, 7), empty_batch(7, 8), ROLL, empty_batch(8, 10)],
        [empty_batch(5, 10, producer_id=7, producer_epoch=0, is_transactional=True, is_control=True), ROLL],
    ],
)
def test_empty_batches_are_skipped_and_are_no_damage(between, wait):
    log = log_of(FIRST, *between, LAST)
    for offset in range(5, 10):
        assert read(log, offset, wait=wait) == read(log, offset, 1, wait=wait) == (10, LAST)
    assert read(log, 4, wait=wait)[1].startswith(FIRST)
    assert log.read(5, 1, max_offset=15).read() == next(filter(None, between))
    assert (log.suspects, log.missing) == ([], None)


def test_only_an_empty_end_reports_a_later_offset_without_data():
    log = log_of(FIRST, empty_batch(5, 10), LAST)
    assert read(log, 5, max_offset=10) == (10, b"")
    assert read(log, 5, max_offset=12) == (5, b"")
    assert read(log, 5, len(LAST) - 1, min_one_batch=False) == (5, b"")
    assert read(log_of(FIRST, empty_batch(5, 10), ROLL), 5) == (10, b"")


@pytest.mark.parametrize("count", [PER_STEP, PER_STEP + 1, STEPS_WITHOUT_WAIT * PER_STEP])
def test_a_long_run_is_skipped_in_steps(count):
    last = data_batch(count, count + 1)
    log = log_of(*(empty_batch(each, each + 1) for each in range(count)), last)
    assert read(log, 0, wait=False) == (count, last)


def test_a_longer_one_leaves_the_event_loop():
    count = STEPS_WITHOUT_WAIT * PER_STEP + 1
    log = log_of(*(empty_batch(each, each + 1) for each in range(count)))
    with pytest.raises(BlockingIOError):
        read(log, 0, wait=False)
    assert read(log, 0) == (count, b"")


def test_so_does_a_read_from_the_disk(monkeypatch):
    log = log_of(FIRST, empty_batch(5, 10), LAST)
    monkeypatch.setattr(LogSlice, "read_nowait", lambda _: None)
    with pytest.raises(BlockingIOError):
        read(log, 5, wait=False)
    assert read(log, 5) == (10, LAST)


def test_a_known_hole_is_not_skipped():
    log = log_of(FIRST, empty_batch(5, 7), empty_batch(8, 10), LAST)
    position = len(FIRST) + HEADER_BYTES
    log.active.set_holes([Defect(Evidence.DAMAGED_BYTES, 7, 8, position, position)])
    with pytest.raises(HoleError):
        read(log, 5)


@pytest.mark.parametrize("number", [0, 1])
def test_an_empty_batch_with_a_wrong_checksum_is_not_skipped(number):
    log = log_of(FIRST, empty_batch(5, 7), empty_batch(7, 10), LAST)
    flip(log.files, log.active.path(), len(FIRST) + number * HEADER_BYTES + 40)
    assert read(log, 5)[0] == (5, 7)[number]


@pytest.mark.parametrize("rest", [[LAST], [ROLL, LAST]])
@pytest.mark.parametrize(("bit", "count"), [(1, 1), (3, 1), (2, 2)], ids=["higher", "much higher", "lower"])
def test_a_wrong_base_offset_makes_no_reader_skip_records(rest, bit, count):
    empty = [empty_batch(5, 10)] if count == 1 else [empty_batch(5, 6), empty_batch(6, 7)]
    log = log_of(FIRST, *empty, *rest)
    flip(log.files, log.segments[0].path(), len(FIRST) + (count - 1) * HEADER_BYTES + 7, bit)
    with pytest.raises(HoleError):
        read(log, 5)
    assert log.suspects == [0]


def test_only_a_whole_empty_batch_has_no_records():
    old = message(0, b"k", b"v" * 26, magic=1)
    with_count = data_batch(0, 1)
    assert len(old) == HEADER_BYTES and has_no_records(empty_batch(0, 1))
    assert not any(map(has_no_records, [b"", old, with_count[:HEADER_BYTES], empty_batch(0, 1)[:-1]]))


@pytest.mark.parametrize("position", [11, MAGIC_POSITION, HEADER_BYTES - 1], ids=["length", "magic", "count"])
def test_a_valid_checksum_is_not_enough(position):
    data = bytearray(empty_batch(0, 1))
    data[position] ^= 2
    data[MAGIC_POSITION + 1 : ATTRIBUTES_POSITION] = crc32c(data[ATTRIBUTES_POSITION:]).to_bytes(4)
    assert not has_no_records(data)


@pytest.mark.parametrize("rest", [b"", LAST], ids=["alone", "with others"])
def test_the_fast_paths_never_begin_at_an_empty_batch(rest):
    log = log_of(FIRST, empty_batch(5, 10) + rest)
    for _ in range(2):
        end_offset = log.log_end_offset
        for offset in (5, end_offset):
            log.active.position_of(offset)
        assert log.locate_recent(5, 1000, end_offset) is None
        assert log.read_recent(5, 1000, end_offset, 1000) is None
        log.close(1)
        log = open_log(log.files, clean_shutdown=True)


def shortened(**fields):
    """Compaction has left the offsets 5 and 7 of 5 to 9."""
    records = [Record(each, 1, b"key", fields.pop("value", b"value")) for each in (5, 7)]
    return build_batch(records, last_offset=9, partition_leader_epoch=0, **fields)


@pytest.mark.parametrize("wait", [True, False])
@pytest.mark.parametrize("compression", [0, 1])
@pytest.mark.parametrize("between", [[], [ROLL]])
def test_a_batch_whose_last_records_are_gone_is_skipped_once_it_is_read(between, compression, wait):
    log = log_of(FIRST, shortened(compression=compression), *between, LAST)
    assert [read(log, each, 1, wait=wait)[0] for each in range(4, 11)] == [0, 5, 5, 5, 10, 10, 10]
    assert read(log, 8, max_offset=10, wait=wait) == (10, b"")
    assert log.read_recent(8, 1000, 15, 1000) is None


@pytest.mark.parametrize("compression", [0, 1])
def test_a_large_one_is_not_decoded_on_the_event_loop(compression):
    log = log_of(FIRST, shortened(compression=compression, value=bytes(DECODED_BYTES_WITHOUT_WAIT)), LAST)
    assert read(log, 6, 1, wait=False)[0] == 5
    with pytest.raises(BlockingIOError):
        read(log, 8, wait=False)
    assert read(log, 8) == (10, LAST)


@pytest.mark.parametrize("problem", ["checksum", "records", "size"])
def test_one_that_cannot_be_decoded_is_sent(problem, monkeypatch):
    data = bytearray(shortened(compression=problem == "size"))
    log = log_of(FIRST, bytes(data), LAST)
    if problem == "size":
        monkeypatch.setattr("storage.empty_batches.DEFAULT_MAX_DECOMPRESSED_BYTES", 1)
    else:
        data[-2 if problem == "checksum" else HEADER_BYTES] ^= 64
        if problem == "records":
            data[MAGIC_POSITION + 1 : ATTRIBUTES_POSITION] = crc32c(data[ATTRIBUTES_POSITION:]).to_bytes(4)
        log.active.file().pwritev([data], len(FIRST))
    assert read(log, 8)[0] == 5
