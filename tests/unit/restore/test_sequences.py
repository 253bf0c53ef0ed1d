"""An idempotent producer outlives the cluster, and continues with a sequence that the restored log has not reached."""

from __future__ import annotations

import asyncio

import pytest

from protocol.errors import ErrorCode
from tests.support.requests_in_memory import Batch, produce
from tests.support.virtual_cluster import DATA, VirtualCluster
from tests.unit.restore.backups import BackupBuilder, open_log, restore_node

PRODUCER = 7
NEVER_EXPIRES = {"producer.id.expiration.ms": str(2**31 - 1)}


def backup_with_producer(brokers=(1,), timestamp=None, **point):
    backup = BackupBuilder(brokers)
    backup.topic("orders")
    fields = {"producer_id": PRODUCER, "producer_epoch": 0, "base_sequence": 0, "max_timestamp": timestamp}
    backup.append("orders", [b"a"], **fields)
    backup.append_in_transaction("orders", [b"b"], producer_id=8)
    backup.point(**point)
    return backup


@pytest.mark.parametrize(("is_clean_stop", "known"), [(False, {8}), (True, {PRODUCER, 8})])
def test_sequences_are_kept_only_if_no_record_was_lost(is_clean_stop, known):
    files, _ = restore_node(backup_with_producer(is_clean_stop=is_clean_stop).store, force=True)
    assert set(open_log(files, "orders").producer_state.producers) == known


@pytest.mark.parametrize("event", ["nothing", "crash without snapshots", "failover"])
def test_it_continues_on_every_replica_and_its_sequences_are_checked_from_then_on(event):
    cluster = VirtualCluster(3, NEVER_EXPIRES)
    backup = backup_with_producer((1, 2, 3), cluster.clock.wall_ms())
    for machine in cluster.machines:
        machine.disk.remove_tree(DATA)
        restore_node(backup.store, machine.disk, machine._config, force=True)

    def leader_with(isr_size):
        for machine in cluster.machines:
            replica = machine.is_started and machine.node.broker.replicas.find("orders", 0)
            if replica and replica.state.is_leader and len(replica.state.isr) == isr_size:
                return machine
        return None

    async def send(sequence, isr_size):
        await cluster.until(lambda: leader_with(isr_size))
        client = await cluster.connect(leader_with(isr_size))
        return await produce(client, "orders", 0, Batch(sequence, [b"c"]), producer_id=PRODUCER)

    async def test():
        await cluster.until(lambda: leader_with(3))
        first = cluster.machines[0]
        if event == "failover":
            await cluster.stop(first)
        elif event != "nothing":
            for machine in cluster.machines:
                machine.end(with_power=True)
            await asyncio.sleep(1)
            for machine in cluster.machines:
                for path in [each for each in machine.disk.file_paths(DATA) if each.endswith(".snapshot")]:
                    machine.disk.remove(path)
            await cluster.start(*cluster.machines)
        assert await send(5, 2 if event == "failover" else 3) == (ErrorCode.NONE, 3)
        if event == "failover":
            await cluster.start(first)
        await cluster.until(lambda: leader_with(3))
        await cluster.stop(leader_with(3))
        assert await send(5, 2) == (ErrorCode.NONE, 3), "a retry is recognised"
        assert (await send(9, 2))[0] == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER

    cluster.run(test)
