"""A repair keeps what Apache Kafka needs to find the remote part of a tiered log."""

from __future__ import annotations

from storage.checkpoints import LEADER_EPOCH_CHECKPOINT, LOG_START_OFFSET_CHECKPOINT, encode_offsets
from tests.unit.fsck.checks.written import DATA, ORDERS, change, findings_in, segments_of, written_cleanly
from tests.unit.fsck.repairs.repaired import repair
from tests.unit.fsck.repairs.test_repairs import ALONE


def test_start_offset_leader_epochs_and_first_snapshot_stay():
    files, log = written_cleanly(), f"{DATA}/{ORDERS}"
    local = segments_of(files)[2]
    base = local.removeprefix(f"{ORDERS}/")[:20]
    for name in files.list_dir(log):
        if name[:20].isdigit() and name[:20] < base:
            files.remove(f"{log}/{name}")
    files.write_bytes(f"{DATA}/{LOG_START_OFFSET_CHECKPOINT}", encode_offsets({ORDERS: 0}))
    paths = f"{DATA}/{LOG_START_OFFSET_CHECKPOINT}", f"{log}/{LEADER_EPOCH_CHECKPOINT}", f"{log}/{base}.snapshot"
    before = [files.read_bytes(path) for path in paths]
    assert not findings_in(files)

    change(files, local, lambda data: data.__setitem__(70, data[70] ^ 0xFF))
    assert repair(files, cluster=ALONE)

    assert [files.read_bytes(path) for path in paths] == before
