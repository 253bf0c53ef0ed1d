"""A .swap file that an earlier copy has left in a log's folder replaces no newer record."""

import pytest

from fsck.checks.findings import Findings
from fsck.checks.layout import find_segments
from storage.damage.lost_segments import TIME_INDEX_ENTRY
from storage.leftovers import find_short_swaps, finished_among
from storage.log_config import LogConfig
from storage.manifest import LogManifest
from storage.segment import file_name
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import DIRECTORY, NOW, append_transactions, batch, new_log, offsets, open_log


def path(base_offset, suffix):
    return f"{DIRECTORY}/{file_name(base_offset, suffix)}"


def write_folder(segments, swaps):
    files = MemoryFiles()
    files.make_dirs(DIRECTORY)
    for ending, contents in (("", segments), (".swap", swaps)):
        for base, own in contents.items():
            files.write_bytes(path(base, ".log" + ending), b"".join(batch(offset=at, leader_epoch=0) for at in own))
            files.write_bytes(path(base, ".index" + ending), b"")
            newest = TIME_INDEX_ENTRY.pack(NOW, own[0] - base) if own else b""
            files.write_bytes(path(base, ".timeindex" + ending), newest)
    return files


@pytest.mark.parametrize(
    ("segments", "swaps"),
    [
        pytest.param({0: [1, 7, 9], 10: [10]}, {0: [1, 4]}, id="its segment has grown by a later merge"),
        pytest.param({0: [7, 9], 10: [10]}, {0: []}, id="it is empty"),
        pytest.param({0: [1, 4, 7, 9], 10: [10]}, {3: [3, 4]}, id="an earlier segment has absorbed it"),
        pytest.param({0: [2], 3: [5], 6: [9], 10: [10]}, {0: [2], 6: [9]}, id="a segment lies between two"),
    ],
)
def test_the_start_and_fsck_keep_the_newer_records(segments, swaps):
    files = write_folder(segments, swaps)
    expected = [each for own in segments.values() for each in own]
    checked = find_segments(files, DIRECTORY, files.list_dir(DIRECTORY), Findings(lambda _: None))
    content = b"".join(files.read_bytes(f"{DIRECTORY}/{each.names['.log']}") for each in checked)
    assert all(batch(offset=each, leader_epoch=0) in content for each in expected)
    log = open_log(files, LogConfig(is_compacted=True), clean_shutdown=False, manifest=LogManifest())
    assert [first for first, _ in offsets(log)] == expected
    assert not any(each.endswith(".swap") for each in files.list_dir(DIRECTORY))


def test_the_swap_of_a_repair_replaces_a_damaged_segment_that_is_longer():
    files = write_folder({0: [1, 4, 7], 10: [10]}, {0: [1, 4]})
    files.write_bytes(path(0, ".log"), files.read_bytes(path(0, ".log")).replace(b"value", b"wrong", 1))
    assert offsets(open_log(files, clean_shutdown=False)) == [(1, 1), (4, 4), (10, 10)]


def test_a_segment_that_stays_gets_back_the_transaction_index_that_the_swap_had_removed():
    log = new_log()
    append_transactions(log)
    aborted = list(log.active.aborted)
    log.roll(NOW)
    log.close(NOW)
    log.files.write_bytes(path(0, ".log.swap"), b"")
    log.files.rename(path(0, ".txnindex"), path(0, ".txnindex.deleted"))
    reopened = open_log(log.files, clean_shutdown=False, recovery_point=log.log_end_offset)
    assert aborted and list(reopened.segments[0].aborted) == aborted


def test_the_first_piece_of_a_split_replaces_the_longer_segment():
    far = 2**32
    files = write_folder({0: [1, far], far + 1: [far + 1]}, {0: [1], far: [far]})
    assert not find_short_swaps(files, DIRECTORY, finished_among(files.list_dir(DIRECTORY)))
    assert [first for first, _ in offsets(open_log(files, clean_shutdown=False))] == [1, far, far + 1]
