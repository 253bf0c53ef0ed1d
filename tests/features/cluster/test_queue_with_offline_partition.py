"""`consume --queue` works on the partitions that are available."""

import pytest

from tests.support.cluster import BROKER, COMBINED, Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

PROPERTIES = {
    "min.insync.replicas": "1",
    "offsets.topic.replication.factor": "2",
    "share.coordinator.state.topic.replication.factor": "2",
    "share.coordinator.state.topic.min.isr": "1",
}


def test_a_worker_gets_the_jobs_of_the_other_partitions(tmp_path):
    cluster = Cluster(tmp_path, [COMBINED, BROKER], PROPERTIES)
    with running_cluster(cluster):
        commands = Commands(cluster.nodes[1].bootstrap)
        commands.text("kafka-topics --create --topic jobs --replica-assignment 1,2")
        commands.text("produce jobs -p 0 first")
        assert "first" in commands.text("consume jobs --queue workers -n 1")
        commands.text("produce jobs -p 0 second")
        cluster.nodes[2].stop()
        wait_until(lambda: "jobs" in commands.run("kafka-topics --describe --unavailable-partitions").out)

        done = commands.run("consume jobs --queue workers -n 1")
        assert done.code == 0 and "second" in done.out and "No jobs come from jobs-1" in done.errors
