"""A replica that a released version wrongly left eligible is not elected."""

from __future__ import annotations

from tests.features.upgrades.stale_elr import ADDED_AGAIN, ARCHIVE, HOLDER, REMOVED, STALE, TOPICS, VALUES, cluster_in
from tests.support.archives import unpack
from tests.support.librdkafka import read_all


def test_the_partitions_wait_for_the_broker_with_the_records(tmp_path):
    unpack(ARCHIVE, tmp_path)
    with cluster_in(tmp_path) as cluster:
        cluster.start(1)
        cluster.start(STALE)
        cluster.reassign(REMOVED, STALE)
        cluster.await_replicas(REMOVED, [STALE, HOLDER])
        for topic in (ADDED_AGAIN, REMOVED):
            partition = cluster.partition(topic)
            assert (partition.leader_id, partition.eligible_leader_replicas) == (-1, [HOLDER])
        assert "Correcting the eligible leader replicas of 2 partition(s)" in cluster.nodes[1].log_text()

        cluster.start(HOLDER)
        for topic in TOPICS:
            cluster.await_replicas(topic, [STALE])
            assert [each.value for each in read_all(cluster.bootstrap, topic)] == VALUES
