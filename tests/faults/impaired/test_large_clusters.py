"""More than three nodes, in virtual time."""

import asyncio
from unittest.mock import patch

import pytest

from broker.controller import impaired_brokers
from protocol.messages.remove_raft_voter import RemoveRaftVoterRequest, RemoveRaftVoterResponse
from tests.support.virtual_cluster import DYNAMIC, format_new_disk
from tests.support.virtual_topics import TopicCluster


def test_a_broker_finds_the_quorum_after_its_bootstrap_servers_are_retired():
    cluster = TopicCluster(4, {})
    first, second, third, broker = cluster.machines
    for each in cluster.machines:
        each.reconfigure(DYNAMIC)
    broker.reconfigure(
        {
            "process.roles": "broker",
            "listeners": f"PLAINTEXT://{broker.host}:9092",
            "controller.quorum.auto.join.enable": "false",
            "controller.quorum.bootstrap.servers": f"{first.host}:9093",
        }
    )
    for each in cluster.machines:
        format_new_disk(each, first.directory_id if each is first else None)

    async def test():
        await cluster.until(lambda: all(len(each.node.quorum.raft.voters.ids) == 3 for each in cluster.machines))
        assert cluster.controller is first
        first.end(with_power=False)
        await asyncio.sleep(15)
        request = RemoveRaftVoterRequest(cluster_id=None, voter_id=first.id, voter_directory_id=first.directory_id)
        assert not (await cluster.ask(request, 0, RemoveRaftVoterResponse, second.id)).error_code
        await cluster.until(lambda: set(broker.node.quorum.raft.voters.ids) == {second.id, third.id}, 10)

    cluster.run(test)


@pytest.mark.extended
def test_the_number_of_verdicts_does_not_grow_with_the_cluster():
    cluster = TopicCluster(6, {"broker.heartbeat.interval.ms": "2000"})

    async def test():
        await asyncio.sleep(12)
        with patch.object(impaired_brokers, "Evidence", wraps=impaired_brokers.Evidence) as evidence:
            await asyncio.sleep(4)
        assert 0 < evidence.call_count <= 6, "as for three nodes"

    cluster.run(test)
