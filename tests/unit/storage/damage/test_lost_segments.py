"""A segment that was deleted, emptied or shortened externally must not be mistaken for a compaction gap."""

from __future__ import annotations

import struct

import pytest

from fsck.checks.findings import FindingKind, Findings
from fsck.checks.log import LogCheck, LogState
from fsck.repairs.salvage import plan_salvage
from storage.damage.lost_segments import find_lost_segments, find_outdated_segments, find_shortened_segments
from storage.failures import CorruptLogError
from storage.log_config import LogConfig
from tests.support.files_check import damage_in
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import DIRECTORY, NOW, append, new_log, offsets, open_log


@pytest.fixture
def files():
    files = MemoryFiles()
    log = new_log(files=files)
    for _ in range(3):
        append(log)
        log.roll(NOW)
    log.close(NOW)
    return files


def segment(base_offset):
    return f"{DIRECTORY}/{base_offset:020d}.log"


@pytest.mark.parametrize("is_clean", [True, False])
@pytest.mark.parametrize("base_offset", [0, 1])
@pytest.mark.parametrize("content", [None, b""])
def test_a_log_with_a_lost_segment_is_not_opened(files, content, base_offset, is_clean):
    files.tamper(segment(base_offset), content)
    names = files.list_dir(DIRECTORY)
    with pytest.raises(CorruptLogError, match=rf"{base_offset:020d}.log is missing or empty.*fsck --repair /data"):
        open_log(files, clean_shutdown=is_clean)
    assert files.list_dir(DIRECTORY) == names


@pytest.mark.parametrize("content", [None, b""])
def test_fsck_finds_a_lost_segment_after_a_crash(files, content):
    files.tamper(segment(1), content)
    assert segment(1) in [each.path for each in damage_in(files, ["/data"])]


def test_a_lost_segment_below_the_log_start_is_no_damage(files):
    files.tamper(segment(0), None)
    assert offsets(open_log(files, log_start_offset=1)) == [(1, 1), (2, 2)]


def test_a_deletion_that_apache_kafka_began_is_finished(files):
    files.rename(segment(0), segment(0) + ".deleted")
    assert offsets(open_log(files)) == [(1, 1), (2, 2)]


@pytest.mark.parametrize("case", ["swap", "no index", "padded index"])
def test_a_missing_or_empty_segment_is_not_lost_without_evidence(files, case):
    index = segment(1).replace(".log", ".timeindex")
    files.tamper(segment(1), b"")
    if case == "swap":
        files.write_bytes(segment(0) + ".swap", b"x")
    else:
        files.tamper(index, None if case == "no index" else bytes(24))
    assert find_lost_segments(files, DIRECTORY, files.list_dir(DIRECTORY), 0, is_clean=True) == []


def test_a_stray_file_after_the_active_segment_does_not_make_it_a_sealed_one(files):
    files.write_bytes(segment(3).replace(".log", ".timeindex"), b"x" * 12)
    files.write_bytes(segment(9).replace(".log", ".index"), b"")
    assert find_lost_segments(files, DIRECTORY, files.list_dir(DIRECTORY), 0, is_clean=False) == []


@pytest.mark.parametrize("content", [None, b""])
@pytest.mark.parametrize("rolls", [0, 1])
def test_a_log_that_lost_its_last_segment_after_a_clean_shutdown_is_not_opened(content, rolls):
    files = closed_log(rolls)
    files.tamper(segment(rolls), content)
    names = files.list_dir(DIRECTORY)
    with pytest.raises(CorruptLogError, match=rf"{rolls:020d}.log is missing or empty"):
        open_log(files, clean_shutdown=True)
    assert files.list_dir(DIRECTORY) == names


@pytest.mark.parametrize(("rolls", "prefix"), [(0, "0"), (1, f"{1:020d}")])
def test_a_log_that_lost_its_last_segment_with_the_indexes_is_not_opened(rolls, prefix):
    files = closed_log(rolls)
    for name in files.list_dir(DIRECTORY):
        if name.startswith(prefix):
            files.tamper(f"{DIRECTORY}/{name}", None)
    for _ in range(2):
        with pytest.raises(CorruptLogError, match=f"ended at offset {rolls + 1} .*fsck --repair"):
            open_log(files, clean_shutdown=True, recovery_point=rolls + 1)


def test_a_wrong_recovery_point_alone_does_not_keep_a_log_closed():
    assert open_log(closed_log(1), clean_shutdown=True, recovery_point=9).log_end_offset == 2


def closed_log(rolls):
    files = MemoryFiles()
    log = new_log(files=files)
    for _ in range(rolls):
        append(log)
        log.roll(NOW)
    append(log)
    log.close(NOW)
    return files


@pytest.fixture
def indexed():
    """A closed log with an index entry for each batch: segment 0 has the offsets 0 to 3, and segment 4 follows."""
    files = MemoryFiles()
    log = new_log(LogConfig(index_interval_bytes=0), files)
    for _ in range(4):
        append(log)
    log.roll(NOW)
    append(log)
    log.close(NOW)
    return files


def keep_two_batches(files):
    data = files.read_bytes(segment(0))
    files.tamper(segment(0), data[: len(data) // 2])


def test_a_log_with_a_shortened_segment_is_not_opened(indexed):
    keep_two_batches(indexed)
    for _ in range(2):
        with pytest.raises(CorruptLogError, match=rf"{0:020d}.log is truncated.*fsck --repair"):
            open_log(indexed, clean_shutdown=True)
    found = LogCheck(indexed, DIRECTORY, LogState(is_clean=True), Findings([].append)).run().incomplete
    assert plan_salvage(indexed, DIRECTORY, 5, is_end_exact=True, incomplete=found).lost == [(2, 3)]


def test_fsck_finds_a_shortened_segment(indexed):
    keep_two_batches(indexed)
    findings = Findings((found := []).append)
    LogCheck(indexed, DIRECTORY, LogState(is_clean=True, recovery_point=5, log_start_offset=0), findings).run()
    assert [each.path for each in found if each.kind is FindingKind.DAMAGE] == [segment(0)]


def test_a_shortened_segment_below_the_log_start_is_no_damage(indexed):
    keep_two_batches(indexed)
    assert find_shortened_segments(indexed, DIRECTORY, indexed.list_dir(DIRECTORY), 4) == []


@pytest.mark.parametrize("entry", [(3, 1 << 20), (1 << 20, 1 << 20), (1 << 20, 0), (0, 0)])
def test_a_damaged_index_does_not_make_a_segment_shortened(indexed, entry):
    indexed.tamper(segment(0).replace(".log", ".index"), struct.pack(">ii", *entry))
    assert open_log(indexed, clean_shutdown=True).log_end_offset == 5


@pytest.mark.parametrize(
    ("newer_ms", "offset", "expected"), [(1, 3, [0]), (1, 2, [0]), (0, 3, []), (1, 1, []), (1, 4, []), (1, -1, [])]
)
def test_both_fields_of_the_time_index_must_name_a_missing_batch(indexed, newer_ms, offset, expected):
    keep_two_batches(indexed)
    path = segment(0).replace(".log", ".timeindex")
    indexed.tamper(path, struct.pack(">qi", int.from_bytes(indexed.read_bytes(path)[-12:-4]) + newer_ms, offset))
    indexed.tamper(segment(0).replace(".log", ".index"), None)
    assert find_shortened_segments(indexed, DIRECTORY, indexed.list_dir(DIRECTORY), 0) == expected


def test_a_smaller_segment_that_reaches_the_next_one_is_not_shortened(indexed):
    assert find_shortened_segments(indexed, DIRECTORY, indexed.list_dir(DIRECTORY), 0, sizes=[(0, 1 << 20)]) == []


@pytest.mark.parametrize("case", ["copied", "synced", "being deleted", "swap", "no indexes", "torn", "no gap"])
def test_a_missing_time_index_is_evidence_unless_something_explains_it(files, case):
    prefix = segment(0).removesuffix(".log")
    files.tamper(f"{prefix}.timeindex", None)
    if case != "no gap":
        files.tamper(segment(1), None)
    if case == "being deleted":
        files.write_bytes(f"{prefix}.timeindex.deleted", b"")
    elif case == "swap":
        files.write_bytes(f"{prefix}.timeindex.swap", b"")
    elif case == "no indexes":
        files.tamper(f"{prefix}.index", None)
    elif case == "torn":
        files.tamper(segment(0), files.read_bytes(segment(0))[:-1])
    found = find_outdated_segments(files, DIRECTORY, files.list_dir(DIRECTORY), 2 if case == "synced" else 0)
    assert found == ([0] if case == "copied" else [])
