"""Indexes that are mostly in their files give the results of whole ones."""

import errno
import random

import pytest

from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles
from tests.support.small_index_pages import small_index_pages
from tests.unit.storage.logs import FAR, NOW, append, batch, open_log

CONFIG = LogConfig(index_interval_bytes=1)


def fill(log, count):
    for _ in range(count):
        append(log, batch(2, timestamp=NOW + log.log_end_offset))
    return log


def search_all(log):
    for segment in log.segments:
        offsets, times = segment.offset_index, segment.time_index
        yield len(offsets), len(times), [each.encode() for each in segment.read_indexes()]
        for offset in range(segment.base_offset - 1, segment.base_offset + 2 * len(offsets) + 4):
            yield offsets.lookup(offset), offsets.lookup_earlier(offset), offsets.upper_bound_position(offset)
            yield times.lookup(NOW + offset)
            for position in (offsets.lookup(offset), offsets.lookup(offset) + 1):
                yield offsets.upper_bound_offset(position), offsets.position_before(position)


def run_history(seed):
    draw, files = random.Random(seed), MemoryFiles()
    log = open_log(files, CONFIG)
    for _ in range(12):
        fill(log, draw.randrange(10))
        match draw.choice(("roll", "flush", "truncate", "stop", "kill", "release")):
            case "roll":
                log.roll(NOW)
            case "flush":
                log.flush(NOW)
            case "truncate":
                log.truncate_to(max(0, log.log_end_offset - 2 * draw.randrange(15)), NOW)
            case "stop":
                log.close(NOW)
                log = open_log(files, CONFIG, clean_shutdown=True)
            case "kill":
                log = open_log(files, CONFIG, recovery_point=log.recovery_point)
            case "release":
                draw.choice(log.segments).release()
        yield list(search_all(log))
    log.close(NOW)
    yield [files.read_bytes(each.path(suffix)) for each in log.segments for suffix in (".index", ".timeindex")]


@pytest.mark.parametrize("seeds", [range(20), pytest.param(range(20, 200), marks=pytest.mark.extended)])
def test_searches_and_files_equal_those_of_indexes_in_memory(seeds):
    for seed in seeds:
        expected = list(run_history(seed))
        with small_index_pages():
            assert list(run_history(seed)) == expected, seed


def check_reads(log):
    for offset in range(0, log.log_end_offset, 2):
        assert log.read(offset, 1, max_offset=FAR).first_offset == offset
        assert log.offset_for_timestamp(NOW + offset).offset == offset


@small_index_pages()
@pytest.mark.parametrize("suffix", [".index", ".timeindex"])
@pytest.mark.parametrize("damage", ["zeros", "ones", "shortened", "deleted"])
def test_damage_in_the_file_is_skipped_and_reported(suffix, damage):
    files, suspected = MemoryFiles(), []
    log = fill(open_log(files, CONFIG), 40)
    log.on_suspicion = lambda _, offset: suspected.append(offset)
    path = log.active.path(suffix)
    if damage == "deleted":
        files.remove(path)
    elif damage == "shortened":
        files.open(path).truncate(50)
    else:
        files.open(path).pwritev([(b"\0" if damage == "zeros" else b"\x7f") * 72], 96)
    check_reads(log)
    assert set(suspected) == {0}
    fill(log, 10).roll(NOW)
    log.flush(NOW)
    check_reads(log)


@small_index_pages()
@pytest.mark.parametrize("suffix", [".index", ".timeindex"])
@pytest.mark.parametrize("is_synced", [False, True])
def test_a_bad_sector_in_the_file_fails_neither_an_append_nor_a_flush(suffix, is_synced):
    files = MemoryFiles()
    log = fill(open_log(files, CONFIG), 20)
    files.make_unreadable(log.active.path(suffix), 0)
    fill(log, 20)
    if is_synced:
        log.flush(NOW)
    log.roll(NOW)
    log.close(NOW)
    check_reads(open_log(files, CONFIG, clean_shutdown=True))


@small_index_pages()
def test_a_search_without_waiting_opens_no_file_and_reads_no_cold_page(monkeypatch):
    log = fill(open_log(MemoryFiles(), CONFIG), 40)
    index = log.active.offset_index
    assert index.lookup(79, False)
    with pytest.raises(BlockingIOError):
        index.lookup(10, False)
    assert index.lookup(10) < index.lookup(40, False)
    monkeypatch.setattr(type(log.active.file()), "pread_nowait", lambda *_: None)
    with pytest.raises(BlockingIOError):
        index.lookup(10, False)


@small_index_pages()
def test_entries_stay_in_memory_while_they_cannot_be_written(monkeypatch):
    def refuse(*_, **__):
        raise OSError(errno.ENOSPC, "full")

    log = fill(open_log(MemoryFiles(), CONFIG), 10)
    with monkeypatch.context() as patch:
        patch.setattr(MemoryFiles, "open", refuse)
        assert len(fill(log, 30).active.offset_index.tail) > 30
    assert len(fill(log, 2).active.offset_index.tail) < 8
    check_reads(log)
