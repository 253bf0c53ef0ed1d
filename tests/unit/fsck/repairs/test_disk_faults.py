"""fsck judges unreadable sectors and flipped leader epochs as a node does."""

import pytest

from fsck.checks.findings import FindingKind
from fsck.repairs.directory import ClusterInfo
from tests.unit.fsck.checks.written import DATA, ORDERS, ExpectedFinding, batches_of, found_in, segments_of, write
from tests.unit.fsck.repairs.repaired import crashed, records_in, repair, settled, stopped
from tests.unit.storage.logs import NOW, flip


@pytest.mark.parametrize(("segment", "number"), [(0, 0), (1, 7), (1, 8), (1, -1), (2, 0), (3, -1)])
def test_a_flipped_epoch_is_blamed_on_its_batch_and_corrected(segment, number):
    intact, directories = write()
    directories.close(NOW, broker_epoch=5)
    name = segments_of(intact)[segment]
    batch = batches_of(intact, name)[number]
    for bit in (0, 1, 2, 9, 20, 31):
        files = settled(intact, 0)
        flip(files, f"{DATA}/{name}", batch.position + 15 - bit // 8, bit % 8)
        assert found_in(files) == [ExpectedFinding(FindingKind.DAMAGE, name, batch.position, batch.base_offset)], bit
        assert repair(files) == []
        assert files.read_bytes(f"{DATA}/{name}") == intact.read_bytes(f"{DATA}/{name}"), bit


@pytest.mark.parametrize("left_by", [stopped, crashed])
@pytest.mark.parametrize(("segment", "lost"), [(1, range(31, 62)), (2, range(62, 92)), (3, range(92, 107))])
def test_an_unreadable_sector_costs_only_its_batches(left_by, segment, lost):
    files = left_by()
    name = segments_of(files)[segment]
    files.make_unreadable(f"{DATA}/{name}", 0)
    assert found_in(files) == [ExpectedFinding(FindingKind.DAMAGE, name, 0, lost.start)]
    assert len(repair(files, cluster=ClusterInfo(node_id=1, is_alone=True))) == 1
    assert list(records_in(files)[ORDERS]) == [each for each in records_in(left_by())[ORDERS] if each not in lost]


@pytest.mark.parametrize(
    "name", ["31.index", "31.timeindex", "31.txnindex", "31.snapshot", "epoch-checkpoint", "point-offset-checkpoint"]
)
def test_other_unreadable_files_are_rebuilt(name):
    files = stopped()
    files.make_unreadable(next(each for each in files.file_paths(DATA) if each.endswith(name)), 0)
    assert found_in(files)
    assert repair(files) == []
    assert found_in(files) == []
    assert records_in(files) == records_in(stopped())
