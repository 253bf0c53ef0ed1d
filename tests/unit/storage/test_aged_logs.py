"""A request costs what it reads, and memory does not grow with the bytes stored. These tests count bytes, function
calls and allocated memory at two sizes; `python -m bench.aged` measures a whole node."""

import gc
import tracemalloc
from functools import cache, partial
from itertools import pairwise
from tempfile import mkdtemp

import pytest

from protocol.native import native
from storage.damage.log_verification import LogVerifier
from storage.files import DiskFiles
from storage.log import Log
from storage.log_config import LogConfig
from storage.open_segments import OpenSegments
from storage.transaction_index import AbortedTransaction
from tests.support.memory_files import MemoryFiles
from tests.support.work import calls_of, counted_lines
from tests.unit.storage.logs import FAR, NOW, TP, append, batch, open_log

DENSE = LogConfig(index_interval_bytes=1)
"""With an entry for every batch, a short segment has a long index."""
FEW, MANY = 2048, 20_480


@cache
def encode_batches(start, count):
    return b"".join(batch(offset=each, timestamp=NOW + each, leader_epoch=0) for each in range(start, start + count))


def fill(log, count):
    for start in range(0, count, 128):
        log.append_as_follower(encode_batches(start, 128), leader_epoch=0, now_ms=NOW)
    return log


def search(log):
    for offset in range(5, log.log_end_offset, log.log_end_offset // 8):
        assert log.read(offset, 1, max_offset=FAR).first_offset == offset
        assert log.offset_for_timestamp(NOW + offset).offset == offset


def count_kept_bytes(create):
    """Returns the memory that the storage code has allocated for the result."""
    tracemalloc.start()
    try:
        kept = create()
        gc.collect()
        traces = tracemalloc.take_snapshot().traces
    finally:
        tracemalloc.stop()
    assert kept is not None
    return sum(each.size for each in traces if each.traceback[0].filename.split("/")[-2:-1] == ["storage"])


@pytest.mark.extended
@pytest.mark.parametrize("state", ["appended", "rolled", "restarted", "recovered"])
def test_memory_does_not_grow_with_a_segment(tmp_path, state):
    def create(count):
        open_on_disk = partial(Log.open, DiskFiles(), mkdtemp(dir=tmp_path), TP, DENSE, now_ms=NOW)
        log = fill(open_on_disk(), count)
        if state == "rolled":
            log.roll(NOW)
            log.flush(NOW)
        elif state == "restarted":
            log.close(NOW)
            log = open_on_disk(clean_shutdown=True)
        elif state == "recovered":
            log = open_on_disk()
        search(log)
        return log

    create(MANY)
    few, many = (count_kept_bytes(lambda count=count: create(count)) for count in (FEW, MANY))
    assert 0 < many < few + 30_000, "whole indexes would add 370,000"


@pytest.mark.parametrize("is_rolled", [False, True])
@pytest.mark.parametrize("open_files", [1, 100])
def test_a_start_and_searches_read_no_more_of_a_longer_segment(monkeypatch, is_rolled, open_files):
    def count_read_bytes(count):
        files, sizes = MemoryFiles(), []
        log = fill(open_log(files, DENSE), count)
        file_class = type(log.active.file())
        if is_rolled:
            log.roll(NOW)
        log.close(NOW)

        def counted(read):
            return lambda *arguments: sizes.append(len(data := read(*arguments))) or data

        with monkeypatch.context() as patch:
            patch.setattr(file_class, "pread", counted(file_class.pread))
            patch.setattr(MemoryFiles, "read_bytes", counted(MemoryFiles.read_bytes))
            search(open_log(files, DENSE, clean_shutdown=True, open_segments=OpenSegments(segments_max=open_files)))
        return sum(sizes)

    assert 0 < count_read_bytes(MANY) < 1.2 * count_read_bytes(FEW)


@pytest.mark.skipif(native is None, reason="needs the C extension")
def test_recovery_makes_no_call_for_each_batch():
    files = MemoryFiles()
    fill(open_log(files), MANY)
    assert calls_of(lambda: open_log(files)) < MANY / 5


def test_an_aborted_transaction_takes_about_its_size_on_disk():
    log = open_log(MemoryFiles())

    def abort():
        for offset in range(1000, 3000):
            log.active.add_aborted(AbortedTransaction(offset, offset - 1, offset, offset + 1))
        return log

    assert count_kept_bytes(abort) < 2000 * 45
    assert log.aborted_transactions(2000, 2000) == [AbortedTransaction(2000, 1999, 2000, 2001)]


def read_committed(log):
    for offset in range(log.log_end_offset):
        log.aborted_in(log.read(offset, 1000, max_offset=FAR), offset)


def scrub(log):
    verifier = LogVerifier(log)
    for segment, following in pairwise(log.segments):
        verifier.require_intact(segment, following.base_offset)


def expire(log):
    while log.delete_old_segments(NOW + 10**12, most=4):
        pass
    assert log.is_empty


@pytest.mark.parametrize("task", [read_committed, scrub, expire])
def test_work_grows_no_faster_than_the_number_of_segments_and_epochs(task):
    def count_calls(segments):
        log = open_log(MemoryFiles())
        for epoch in range(segments):
            append(log, leader_epoch=epoch)
            log.roll(NOW)
        log.flush(NOW)
        log.update_high_watermark(segments)
        return calls_of(lambda: task(log))

    assert count_calls(200) < 11 * count_calls(20)


def test_listing_closed_segments_during_a_flush_of_many_takes_linear_work():
    def count_lines(count):
        log = open_log(MemoryFiles(), LogConfig())
        for number in range(2 * count):
            append(log)
            log.roll(NOW)
            if number == count - 1:
                log.flush(NOW)
        assert log.flush_begin() is not None
        with counted_lines("storage.") as lines:
            assert log.list_closed_on_disk() == list(log.segments[:count])
        return lines.total()

    assert count_lines(50) < 11 * count_lines(5)
