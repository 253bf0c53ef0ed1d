"""Restored nodes form a cluster, in virtual time."""

from __future__ import annotations

import asyncio

from protocol.constants import NO_LEADER
from tests.support.requests_in_memory import read_all
from tests.support.virtual_cluster import CLUSTER_ID, DATA, VirtualCluster
from tests.unit.restore.backups import BackupBuilder, restore_node


def restored_cluster(old_brokers):
    backup = BackupBuilder(old_brokers)
    backup.topic("orders", 3, {"min.insync.replicas": "2"})
    for partition in range(3):
        backup.append("orders", [b"a", b"b"], partition)
    backup.point()
    cluster = VirtualCluster(3, {})
    for machine in cluster.machines:
        machine.disk.remove_tree(DATA)
        restore_node(backup.store, machine.disk, machine._config, force=True, brokers=[1, 2, 3])
    return cluster


def partitions(cluster):
    return cluster.machines[0].node.quorum.cache.image.topics.by_name["orders"].partitions.values()


def test_leaders_are_elected_cleanly_and_the_followers_catch_up(caplog):
    cluster = restored_cluster([4, 5, 6, 7])

    async def test():
        await cluster.until(lambda: all(len(each.isr) == 3 for each in partitions(cluster)))
        assert [each.leader for each in partitions(cluster)] == [1, 2, 3]
        await cluster.stop(cluster.machines[1])
        leader = list(partitions(cluster))[1].leader
        assert await read_all(await cluster.connect(cluster.machines[leader - 1]), "orders", 1) == [b"a", b"b"]

    caplog.set_level("INFO")
    cluster.run(test)
    assert "unclean" not in caplog.text.lower()


def test_a_broker_that_was_formatted_instead_does_not_lead_with_an_empty_log():
    cluster = restored_cluster([1, 2, 3])
    cluster.machines[2].disk.remove_tree(DATA)
    cluster.machines[2].format(CLUSTER_ID, {}, None)

    async def test():
        await asyncio.sleep(60)
        assert [each.leader for each in partitions(cluster)] == [1, 2, NO_LEADER]

    cluster.run(test)
