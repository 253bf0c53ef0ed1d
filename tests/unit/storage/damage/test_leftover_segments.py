"""A segment leaves its log only if a clean stop's manifest omits it, or another segment covers it."""

import pytest
from msgspec.structs import replace

from storage.damage.leftover_segments import LeftoverSearch
from storage.damage.lost_segments import TIME_INDEX_ENTRY
from storage.damage.state import LostStart
from storage.leftovers import base_offsets_of
from storage.manifest import LogManifest
from storage.segment import file_name
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import DIRECTORY, NOW, batch


def batches(*offsets, value=b"value", epoch=0):
    return b"".join(batch(offset=each, value=value, leader_epoch=epoch) for each in offsets)


def search(segments, manifest, clean_end=None, others=None):
    """Returns the names that stay, and the segments' contents. Checks that the others are kept."""
    files = MemoryFiles()
    files.make_dirs(DIRECTORY)
    for base_offset, data in segments.items():
        files.write_bytes(f"{DIRECTORY}/{file_name(base_offset, '.log')}", data)
        files.write_bytes(f"{DIRECTORY}/{file_name(base_offset, '.timeindex')}", TIME_INDEX_ENTRY.pack(NOW, 0))
    for name, data in (others or {}).items():
        files.write_bytes(f"{DIRECTORY}/{file_name(*name)}", data)
    names = LeftoverSearch(files, DIRECTORY, manifest).run(files.list_dir(DIRECTORY), clean_end)
    found = {each: files.read_bytes(f"{DIRECTORY}/{file_name(each, '.log')}") for each in base_offsets_of(names)}
    for each in segments.keys() - found.keys():
        assert files.read_bytes(f"/data/leftover-t-0-{file_name(each, '.log')}") == segments[each]
    return names, found


LOG = {10: batches(10), 20: batches(20)}
LEFTOVERS = {0: batches(0), 15: batches(15), 30: batches(30)}
MANIFEST = LogManifest(segments=(10, 20), with_aborts=(10,), epochs_checksum=1, sizes=((10, len(LOG[10])),))
ALL = [0, 10, 15, 20, 30]


@pytest.mark.parametrize(
    ("changes", "clean_end", "expected"),
    [
        pytest.param({}, 21, [10, 20], id="clean stop"),
        pytest.param({}, None, ALL, id="crash"),
        pytest.param({"epochs_checksum": None}, 21, ALL, id="manifest of a running node"),
        pytest.param({"sizes": ((10, 5),)}, 21, ALL, id="other size"),
        pytest.param({}, 31, ALL, id="other end"),
        pytest.param({"segments": (10,)}, 11, ALL, id="no active segment"),
        pytest.param({"lost_start": LostStart(0, (0,))}, 21, [0, 10, 20], id="lost segment is back"),
    ],
)
def test_segments_that_the_manifest_omits(changes, clean_end, expected):
    assert list(search(LOG | LEFTOVERS, replace(MANIFEST, **changes), clean_end)[1]) == expected


def test_old_swaps_and_transaction_indexes_go_too():
    stay = [(10, ".txnindex"), (21, ".snapshot"), (5, ".log.deleted")]
    go = [(20, ".txnindex"), (10, ".log.swap"), (5, ".timeindex")]
    names, _ = search(LOG, MANIFEST, 21, dict.fromkeys(stay + go, b"x"))
    assert [each for each in stay + go if file_name(*each) in names] == stay


@pytest.mark.parametrize(
    ("first", "second", "newest", "rest"),
    [
        pytest.param(batches(0, 6), batches(5, 6), 0, {}, id="the same batch"),
        pytest.param(batches(0, 6), batches(5, 6, 7), 0, {7: batches(7)}, id="partly covered"),
        pytest.param(batches(0, 6), batches(5) + b"?" + batches(6), 0, {}, id="the covered one is damaged"),
        pytest.param(batches(0, 7, 9), batches(5, 8), 0, {}, id="two batches confirm the offsets"),
        pytest.param(batches(0, 7), batches(5), 7, {}, id="the index confirms the offset"),
        pytest.param(batches(4, 5), b"", 0, {}, id="the previous batch confirms the offset"),
        pytest.param(batches(0, 6, 9), batches(6, epoch=1), 0, None, id="the first overlapping batch decides"),
        pytest.param(batches(0, 6), batches(7) + b"?", 6, {7: batches(7) + b"?"}, id="uncovered damage stays"),
        pytest.param(batches(0, 4), batches(5), 0, None, id="no overlap"),
        pytest.param(batches(0, 1, 66), batches(5), 0, None, id="flipped offset"),
        pytest.param(batches(0, 6), batches(5, 6, value=b"other"), 6, None, id="other records"),
        pytest.param(batches(0, 6), batches(5, 6, epoch=1), 6, None, id="other epoch"),
        pytest.param(batches(0, 5, 6)[:-1] + b"?", batches(5, 6), 0, None, id="the covering one is damaged"),
        pytest.param(batches(0, 6), batches(5, 6), None, None, id="never sealed"),
    ],
)
def test_segments_that_overlap(first, second, newest, rest):
    index = b"" if newest is None else TIME_INDEX_ENTRY.pack(NOW, newest)
    _, found = search({0: first, 5: second}, LogManifest(), others={(0, ".timeindex"): index})
    assert found == {0: first} | ({5: second} if rest is None else rest)


def test_a_batch_across_the_boundary_is_compared_with_the_first_intact_one():
    first = batches(0, 1) + batch(5, offset=2, leader_epoch=0)
    assert search({0: first, 5: b"?" + batches(6, epoch=1)}, LogManifest())[1] == {
        0: first,
        5: b"?" + batches(6, epoch=1),
    }


def test_the_index_of_a_covered_segment_is_no_sign_of_a_loss():
    names, _ = search({0: batches(4, 5)}, LogManifest(), others={(5, ".timeindex"): b"x"})
    assert file_name(5, ".timeindex") not in names


@pytest.mark.parametrize(("content", "expected"), [(b"", [10, 20, 21]), (batches(21), [10, 20])])
def test_a_segment_at_the_end_of_the_log_stays_only_if_it_is_empty(content, expected):
    assert list(search(LOG, MANIFEST, 21, {(21, ".log"): content})[1]) == expected
