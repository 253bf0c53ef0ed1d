"""Apache Kafka reads the metadata of a cluster that has replaced a node, and survives the probe of a moved voter."""

import shutil

import pytest

from protocol.errors import ErrorCode
from protocol.messages.vote import VoteResponse
from raft.events import QuorumConfig
from raft.voter_discovery import VoterDiscovery
from raft.voters import Membership
from tests.features.cluster.documented_site import run
from tests.support.apache_kafka import CLUSTER_ID, ApacheKafka
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.wire import ask

pytestmark = pytest.mark.long


def test_kafka_ignores_the_tagged_fields_for_moved_and_replaced_nodes(tmp_path):
    with running_cluster(Cluster(tmp_path, [COMBINED])) as cluster:
        first = cluster.nodes[1]
        second = cluster.add(2, COMBINED)
        second.start()
        run("cluster", "add-controller", "-y", "--command-config", str(second.properties_file))
        run("cluster", "remove-controller", "2", "-y", "-b", first.bootstrap)
        second.stop()
        shutil.rmtree(second.data)
        second.format("--no-initial-controllers")
        second.start()
        second.stop()
        first.stop()
    kafka = ApacheKafka(tmp_path / "kafka", data=first.data)
    try:
        kafka.start().await_broker()
        probe = VoterDiscovery(QuorumConfig(2, b"d" * 16, CLUSTER_ID), Membership).build_probe()
        response = ask(f"127.0.0.1:{kafka.controller_port}", probe, 2, VoteResponse)
        assert response.error_code == ErrorCode.INVALID_REQUEST
        assert "orders" in run("topic", "create", "orders", "-b", kafka.bootstrap)
    finally:
        kafka.kill()
