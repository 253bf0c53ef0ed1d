"""A restore stops at damage, or leaves it out and lists exactly what is lost."""

from __future__ import annotations

import asyncio

import pytest

from broker.coordinator.transactions.transaction import TransactionState
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from restore import node_restore
from restore.damage import checked_range
from restore.errors import DamagedLogError, RestoreError
from restore.verification import verify
from storage.backup.chain import Chain
from storage.backup.points import Gap
from tests.support.files_check import damage_in
from tests.support.memory_files import MemoryFiles, SimulatedCrashError
from tests.support.node_in_memory import DATA
from tests.support.virtual_cluster import DATA as CLUSTER_DATA
from tests.unit.broker.backup.cluster import BackupCluster
from tests.unit.restore.backups import (
    EPOCH,
    START_MS,
    BackupBuilder,
    contents,
    damage,
    member_config,
    node_config,
    open_log,
    records_of,
    restore_node,
    restore_skipping_damage,
    restore_with_result,
)
from tests.unit.restore.test_surviving_clients import TRANSACTIONS, markers, set_state

VALUES = [b"value %d" % number for number in range(6)]


def orders(brokers=(1,)):
    """Two ranges of three batches."""
    backup = BackupBuilder(brokers)
    backup.topic("orders")
    for some in (VALUES[:3], VALUES[3:]):
        for value in some:
            backup.append("orders", [value])
        backup.point()
    return backup


def offsets(files, name="orders"):
    return {record.offset: record.value for record in records_of(open_log(files, name))}


def all_but(*lost):
    return {offset: value for offset, value in enumerate(VALUES) if offset not in lost}


def test_an_interrupted_restore_remembers_its_holes_in_a_folder_whose_name_is_not_utf8():
    backup, files = orders(), MemoryFiles()
    damage(backup.store, VALUES[4])
    config = node_config(log_dirs="/d\udce4t")
    files.fail("create", path="partition.metadata")
    with pytest.raises(RestoreError, match="Input/output"):
        restore_skipping_damage(backup.store, files, config)
    files.kill()
    restore_skipping_damage(backup.store, files, config)
    segments = (path for path in files.file_paths("/d\udce4t/orders-0") if path.endswith(".log"))
    batches = [batch for path in segments for batch in iter_batches(files.read_bytes(path))]
    assert {record.offset: record.value for batch in batches for record in batch.records()} == all_but(4)


def test_any_flipped_bit_costs_one_batch_and_changes_no_other():
    backup = orders()
    expected = backup.partitions["orders", 0].ranges[1]
    data = bytes(backup.store.get_range(expected.key, expected.position, expected.size))
    batches = {batch.base_offset: bytes(batch.buffer) for batch in iter_batches(data)}
    for bit in range(len(data) * 8):
        changed = bytearray(data)
        changed[bit // 8] ^= 1 << bit % 8
        content, hit = checked_range(expected, memoryview(changed)), 3 + bit // 8 * 3 // len(data)
        assert [each[:2] for each in content.damage] == [(hit, hit + 1)], bit
        assert content.data == b"".join(batch for offset, batch in batches.items() if offset != hit), bit


@pytest.mark.parametrize("offset", [0, 2, 4, 5])
def test_a_damaged_batch_stops_the_restore_until_it_is_skipped(offset):
    backup, files = orders(), MemoryFiles()
    damage(backup.store, VALUES[offset])
    with pytest.raises(DamagedLogError, match=r"orders-0 .*--skip-damage"):
        restore_node(backup.store, files, force=True)
    assert restore_skipping_damage(backup.store, files)[1] == [("orders", offset, offset + 1)]
    assert offsets(files) == all_but(offset)
    log = open_log(files, "orders")
    assert (log.log_start_offset, log.log_end_offset) == (0, 6)
    assert not damage_in(files, [DATA])


@pytest.mark.parametrize("size", [None, 100])
def test_a_missing_or_short_object_loses_its_ranges(size):
    backup = orders()
    key = backup.partitions["orders", 0].ranges[0].key
    backup.store.delete([key]) if size is None else backup.store.put(key, [backup.store.get(key)[:size]])
    files, lost = restore_skipping_damage(backup.store)
    assert (lost, offsets(files)) == ([("orders", 0, 3)], all_but(0, 1, 2))


@pytest.mark.parametrize(("offset", "epoch"), [(2, EPOCH + 4), (3, EPOCH - 1), (5, EPOCH + (1 << 24))])
def test_an_epoch_that_was_damaged_at_the_edge_of_a_range_is_corrected(offset, epoch):
    backup = BackupBuilder()
    backup.topic("orders")
    for number, value in enumerate(VALUES):
        stored = epoch if number == offset else EPOCH
        backup.add_batch(
            "orders", 0, build_batch([Record(number, START_MS, None, value)], partition_leader_epoch=stored)
        )
        if number % 3 == 2:
            backup.point()
    files, _ = restore_node(backup.store, force=True)
    assert offsets(files) == all_but()
    assert {each.partition_leader_epoch for each in open_log(files, "orders").segments[0].batches(0)} == {EPOCH}
    assert not damage_in(files, [DATA])


def test_damage_in_front_of_the_log_start_loses_nothing():
    backup = orders()
    backup.change("orders", log_start_offset=2)
    backup.point()
    damage(backup.store, VALUES[0])
    files, _ = restore_node(backup.store, force=True)
    assert offsets(files).items() >= all_but(0, 1).items()
    assert open_log(files, "orders").log_start_offset == 2


def test_a_recorded_gap_is_noticed_before_the_takeover_and_by_verify():
    backup = BackupBuilder()
    backup.topic("orders")
    for value in VALUES:
        backup.append("orders", [value])
    del backup.pending_batches("orders")[2]
    backup.change("orders", gaps=(Gap(2, 3),))
    backup.point()
    before = contents(backup.store)
    with pytest.raises(DamagedLogError, match=r"lacks offsets 2 to 2 of orders-0.*--skip-damage"):
        restore_node(backup.store, force=True)
    assert contents(backup.store) == before
    for number in (1, None):
        (problem,) = verify(backup.store, Chain(backup.store).latest(), number).problems
        assert "lacks offsets 2 to 2" in problem
    files, lost = restore_skipping_damage(backup.store)
    assert (lost, offsets(files)) == ([("orders", 2, 3)], all_but(2))


def with_lost_marker(is_commit):
    backup = BackupBuilder()
    backup.topic("accounts")
    backup.append_in_transaction("accounts", [b"first"], producer_id=1)
    backup.point()
    backup.end_transaction("accounts", 1, is_commit)
    backup.point()
    for value in (b"second", b"third"):
        backup.append_in_transaction("accounts", [value], producer_id=1)
        backup.end_transaction("accounts", 1, True)
    backup.point()
    backup.store.delete([backup.partitions["accounts", 0].ranges[1].key])
    return backup


@pytest.mark.parametrize("is_commit", [False, True])
def test_a_transaction_without_its_marker_does_not_commit_with_the_next_one(is_commit):
    files, result = restore_with_result(with_lost_marker(is_commit).store, force=True, skips_damage=True)
    assert [(each.start_offset, each.end_offset, each.is_aborted) for each in result.losses] == [
        (0, 3, True),
        (1, 2, False),
    ]
    log = open_log(files, "accounts")
    assert markers(log) == [(1, False), (1, True)]
    assert [(each.first_offset, each.last_offset) for segment in log.segments for each in segment.aborted] == [(0, 3)]
    assert not damage_in(files, [DATA])


def test_an_old_decision_does_not_commit_a_transaction_whose_own_state_is_lost():
    backup = BackupBuilder()
    backup.topic("accounts", 2)
    backup.topic(TRANSACTIONS)
    backup.append_in_transaction("accounts", [b"undecided"], producer_id=1)
    set_state(backup, 1, TransactionState.PREPARE_COMMIT)
    backup.point()
    set_state(backup, 1, TransactionState.ONGOING)
    backup.point()
    backup.store.delete([backup.partitions[TRANSACTIONS, 0].ranges[1].key])
    files, lost = restore_skipping_damage(backup.store)
    assert lost == [(TRANSACTIONS, 1, 2)]
    assert markers(open_log(files, "accounts")) == [(1, False)]


@pytest.mark.extended
def test_it_lists_the_same_losses_after_an_interruption_at_any_step(monkeypatch):
    monkeypatch.setattr(node_restore, "SYNC_BYTES", 1)
    for step in range(1, 1000):
        backup, files = with_lost_marker(False), MemoryFiles(seed=step)
        files.crash_at_step = step
        try:
            restore_skipping_damage(backup.store, files)
        except SimulatedCrashError:
            files.power_cut()
        else:
            break
        if files.exists(f"{DATA}/restore-in-progress") or not files.exists(f"{DATA}/meta.properties"):
            assert restore_skipping_damage(backup.store, files)[1] == [("accounts", 0, 3), ("accounts", 1, 2)], step
        assert offsets(files, "accounts") == {0: b"first", 2: b"second", 4: b"third"}, step
        assert markers(open_log(files, "accounts")) == [(1, False), (1, True)], step
    assert 40 < step < 999


def test_a_node_that_skips_damage_joins_the_restore_of_the_others():
    backup = orders((1, 2, 3))
    damage(backup.store, VALUES[1])
    _, plan = restore_node(backup.store, config=member_config(2), force=True)
    assert restore_with_result(backup.store, config=member_config(1), skips_damage=True)[1].plan == plan
    assert restore_node(backup.store, config=member_config(3))[1] == plan


def test_all_replicas_become_identical_and_the_backup_is_whole_again():
    cluster = BackupCluster(3)

    def contents_of(machine):
        replica = machine.node.broker.replicas.find("orders", 0)
        return replica and [bytes(batch.buffer) for each in replica.log.segments for batch in each.batches(0)]

    async def test():
        await cluster.create("orders")
        for value in VALUES:
            await cluster.produce("orders", value)
        await cluster.until_backed_up()
        for machine in cluster.machines:
            machine.end(with_power=True)
        await asyncio.sleep(1)
        for offset in (0, 2, 5):
            damage(cluster.view, VALUES[offset])
        lost = []
        for machine in cluster.machines:
            machine.disk.remove_tree(CLUSTER_DATA)
            lost += restore_skipping_damage(cluster.view, machine.disk, machine._config)[1]
        assert lost == [("orders", offset, offset + 1) for offset in (0, 2, 5)]
        await cluster.start(*cluster.machines)
        await cluster.until(lambda: cluster.leader("orders"))
        expected = contents_of(cluster.leader("orders"))
        await cluster.until(lambda: all(contents_of(each) == expected for each in cluster.machines))
        assert len(expected) == len(VALUES), "empty batches stand for the lost ones"
        await cluster.until_backed_up()
        files, _ = restore_node(cluster.view, force=True)
        assert offsets(files) == all_but(0, 2, 5)

    cluster.run(test)
