"""A repair lists every intact record that it drops because segments overlap, and moves none to another offset."""

from itertools import combinations

import pytest

from fsck.checks.log import LogState
from fsck.repairs.log import LogLocation, LogStep
from fsck.repairs.salvage import plan_salvage
from protocol.records.builder import build_batch, build_empty_batch
from protocol.records.record import Record
from storage.segment import LOG, file_name
from tests.support.memory_files import MemoryFiles
from tests.unit.fsck.checks.written import DATA, ORDERS
from tests.unit.storage.logs import NOW, batch


def batches_at(*offsets):
    return b"".join(offset.to_bytes(8, "big") + bytes(batch())[8:] for offset in offsets)


@pytest.mark.parametrize(
    ("merged", "expected"),
    [
        pytest.param(
            batches_at(0, 1) + build_empty_batch(2, 3) + batches_at(4, 5), [(2, 3)], id="within an empty batch"
        ),
        pytest.param(batches_at(0, 1, 4, 5), [(2, 3)], id="within a gap"),
        pytest.param(batches_at(0, 1, 5), [(5, 5)], id="a later batch is displaced"),
        pytest.param(batches_at(0, 1, 2, 4, 5), [(3, 3)], id="one duplicate"),
        pytest.param(batches_at(0, 1, 2, 3, 4, 5), [], id="only duplicates"),
    ],
)
def test_a_segment_that_is_put_back_after_compaction(merged, expected):
    files = MemoryFiles()
    location = LogLocation(DATA, "orders-0", ORDERS)
    files.make_dirs(location.path)
    for base_offset, data in {0: merged, 2: batches_at(2, 3), 6: batches_at(6)}.items():
        files.write_bytes(f"{location.path}/{file_name(base_offset, LOG)}", data)
    plan = plan_salvage(files, location.path, 7, is_end_exact=True)
    step = LogStep(files, location, LogState(True, 7, 0), plan, topic_id=None, now_ms=NOW)
    assert [(each.first_offset, each.last_offset) for each in step.lost] == expected


def record_at(offset, value):
    return offset.to_bytes(8, "big") + bytes(build_batch([Record(0, NOW, None, b"%d" % value)]))[8:]


def list_edits(segments):
    files = MemoryFiles()
    files.make_dirs(DATA)
    for base_offset, batches in segments.items():
        files.write_bytes(f"{DATA}/{file_name(base_offset, LOG)}", b"".join(batches))
    return [edit for each in plan_salvage(files, DATA, 8, is_end_exact=True).segments for edit in each.edits]


def test_a_second_copy_of_a_batch_is_not_moved_into_a_gap_of_compaction():
    for size in range(1, 7):
        for kept in combinations((0, 1, 2, 4, 5, 7), size):
            offsets = {0: kept, 2: (2, 4), 5: (5, 7)}
            assert not list_edits({base: [record_at(each, each) for each in offsets[base]] for base in offsets}), kept


def test_a_damaged_offset_is_corrected_although_another_batch_has_it():
    [(_, head)] = list_edits({0: [record_at(0, 0), record_at(3, 1)], 2: [record_at(2, 2), record_at(3, 3)]})
    assert int.from_bytes(head[:8]) == 1
