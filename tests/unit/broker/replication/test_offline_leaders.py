"""A leader whose log goes offline hands over, but only to another in-sync replica."""

import asyncio
from types import SimpleNamespace

from broker.metadata.registrations import LOST_DIRECTORY, UNASSIGNED_DIRECTORY
from broker.repair.offline_leaders import has_successor
from protocol.errors import ErrorCode
from tests.faults.repair.cluster import on_cluster
from tests.faults.simulation.clients import TOPIC

UNCLEAN = {"unclean.leader.election.enable": "true", "min.insync.replicas": "1"}


async def fail_log(cluster, *nodes):
    for node in nodes:
        replicas = cluster.nodes[node].node.broker.replicas

        async def fail(replicas=replicas):
            replicas.replica_failed(replicas.find(TOPIC, 0), RuntimeError("injected"))

        cluster.loop.live(cluster.nodes[node].life, fail())
    await asyncio.sleep(20)


@on_cluster()
async def test_another_replica_leads_until_a_restart_opens_the_log(cluster):
    await cluster.write([b"before"])
    await fail_log(cluster, 1)
    assert cluster.partition(TOPIC).leader == 2
    assert await cluster.put(None, b"after") == ErrorCode.NONE
    await cluster.damage("stopped", lambda: None)
    assert await cluster.read() == [b"before", b"after"]


@on_cluster(settings=UNCLEAN)
async def test_the_last_replica_in_sync_keeps_the_leadership(cluster):
    await cluster.stop(cluster.nodes[3])
    await cluster.write([b"only on two"])
    await fail_log(cluster, 1, 2)
    await cluster.boot(3)
    await asyncio.sleep(60)
    assert cluster.partition(TOPIC).leader == 2 and not cluster.unclean_elections
    assert await cluster.put(None, b"refused") == ErrorCode.KAFKA_STORAGE_ERROR


def test_a_successor_is_another_live_replica_in_sync_that_has_not_handed_over():
    partition = SimpleNamespace(
        isr=(1, 2, 3), directory=lambda each: LOST_DIRECTORY if each == 3 else UNASSIGNED_DIRECTORY
    )
    assert [alive for alive in (1, 2, 3, 4) if has_successor(partition, 1, {alive}.__contains__)] == [2]
