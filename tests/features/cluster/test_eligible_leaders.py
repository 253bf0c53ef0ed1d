"""Eligible leader replicas on real nodes: the brokers stop in turn, and the last one loses acknowledged records."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from protocol.extensions.files import RUN_STATE
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from storage.checkpoints import RECOVERY_POINT_CHECKPOINT, decode_offsets
from tests.features.cluster.test_quorum import admin_of, alive
from tests.features.cluster.test_replication import assert_equal, await_in_sync, create
from tests.support.cluster import BROKER, CONTROLLER, Cluster, ClusterNode, running_cluster
from tests.support.views import NO_LEADER, leader_of, partitions_at
from tests.support.waiting import wait_until
from tests.support.workload import RecordedLoad, assert_nothing_lost_or_duplicated, read_values

pytestmark = pytest.mark.extended

ROLES = {1: BROKER, 2: BROKER, 3: BROKER, 9: CONTROLLER}


def lose_power(node: ClusterNode) -> None:
    """Kills the node, and takes away half of the batches that were in the page cache only."""
    node.kill()
    (node.data / RUN_STATE).unlink(missing_ok=True)  # It would prove that the page cache has survived.
    segment = max((node.data / "t-0").glob("*.log"))
    checkpoint = node.data / RECOVERY_POINT_CHECKPOINT
    offsets = decode_offsets(checkpoint.read_bytes()) if checkpoint.exists() else {}
    data, recovery_point = segment.read_bytes(), offsets.get(TopicPartition("t", 0), 0)
    synced = sum(each.size for each in iter_batches(data, partial_tail=True) if each.base_offset < recovery_point)
    os.truncate(segment, (synced + len(data)) // 2)


def go_on(load: RecordedLoad) -> None:
    before = len(load.acknowledged)
    wait_until(lambda: len(load.acknowledged) > before + 100, "records are acknowledged")


def die_in_turn(cluster: Cluster, load: RecordedLoad) -> None:
    last = leader_of(cluster, "t")
    behind, eligible = (node for node in cluster.brokers if node is not last)
    behind.kill()
    await_in_sync(cluster, "t", 1, {last.id, eligible.id})
    go_on(load)
    eligible.stop()
    await_in_sync(cluster, "t", 1, {last.id})
    lose_power(last)
    for lacking in (last, behind):
        lacking.start()
        assert partitions_at(lacking, "t")[0].leader_id == NO_LEADER
    eligible.start()
    await_in_sync(cluster, "t", 1)
    assert leader_of(cluster, "t") is eligible
    go_on(load)


@pytest.mark.parametrize(
    ("times", "of_kafka"),
    [
        (1, None),
        pytest.param(10, None, marks=pytest.mark.long),
        pytest.param(1, CONTROLLER, marks=pytest.mark.long),
        pytest.param(1, BROKER, marks=pytest.mark.long),
    ],
)
def test_no_replica_leads_that_lacks_acknowledged_records(tmp_path: Path, times: int, of_kafka: str | None) -> None:
    """Apache Kafka has the role `of_kafka`."""
    cluster = Cluster(tmp_path, ROLES, {"auto.leader.rebalance.enable": "false"})
    for node in cluster.nodes.values():
        node.is_kafka = node.roles == of_kafka
    with running_cluster(cluster):
        admin = admin_of(*cluster.brokers)
        wait_until(lambda: alive(admin) == {1, 2, 3}, "all brokers are alive")
        create(admin, "t", 1, min_insync_replicas="2")
        load = RecordedLoad(cluster.bootstrap, "t", 1, burst=8, pause_s=0.02).start()
        for _ in range(times):
            die_in_turn(cluster, load)
        load.finish()
        assert_nothing_lost_or_duplicated(load, read_values(cluster.bootstrap, "t", 1))
        await_in_sync(cluster, "t", 1)
        assert_equal(cluster, "t", 1)
