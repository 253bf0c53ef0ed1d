"""A repair lists every intact record that it drops because segments overlap."""

import pytest

from fsck.checks.log import LogState
from fsck.repairs.log import LogLocation, LogStep
from fsck.repairs.salvage import plan_salvage
from protocol.records.builder import build_empty_batch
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
