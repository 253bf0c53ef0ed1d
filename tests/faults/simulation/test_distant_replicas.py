"""Copying a backlog uses the link, and delays no producer."""

import asyncio
from unittest.mock import patch

import pytest

from broker.metadata.image import ConfigResourceType
from broker.replication.follower.fetchers import LINGER_S
from broker.replication.follower.state_machine import FetcherStateMachine, FetchState
from broker.replication.replica import Replica
from protocol.throttled_replicas import LEADER_REPLICAS
from tests.faults.simulation.distance_world import DistanceWorld
from tests.faults.simulation.distant_cluster import BACKLOG, DistantCluster
from tests.faults.simulation.plan import DISTANCE
from tests.faults.simulation.power_cluster import DURABLE
from tests.support.hung_syncs import HungSyncs

pytestmark = pytest.mark.extended

MIB = 1 << 20


@pytest.fixture
def copied(monkeypatch):
    """The size of each fetched part of the backlog."""
    sizes, append = [], Replica.append_as_follower

    def recording(replica, records, *more):
        if replica.topic_partition.topic == BACKLOG:
            sizes.append(len(records))
        return append(replica, records, *more)

    monkeypatch.setattr(Replica, "append_as_follower", recording)
    return sizes


@pytest.mark.parametrize("seed", DISTANCE[:4])
def test_consumers_and_replicas_make_progress_on_any_link(seed):
    result = DistanceWorld(seed).run()
    assert result.is_good and result.meets_floor(), result.violations


def test_the_simulation_notices_a_backlog_on_the_producers_connection():
    with patch.object(FetchState, "has_backlog", False):
        assert "a write took" in DistanceWorld(DISTANCE[0]).run().violations[0]


@pytest.mark.parametrize(
    ("settings", "of_topic", "largest"),
    [({}, {}, 8 * MIB), ({"replica.fetch.max.bytes": str(MIB)}, {}, MIB), ({}, {LEADER_REPLICAS: "0:1"}, MIB)],
    ids=["default", "set", "throttled"],
)
def test_the_size_of_a_backlogs_fetches(copied, settings, of_topic, largest):
    cluster = DistantCluster(2, settings)

    async def test():
        await cluster.fill([[500_000] * 34])
        await cluster.configure(ConfigResourceType.TOPIC, BACKLOG, of_topic)
        await cluster.add_replica(2)
        await cluster.until(cluster.is_copied)
        assert largest - 500_000 < max(copied) <= largest
        await asyncio.sleep(LINGER_S + 1)
        assert len(cluster.nodes[2].node.broker.replicas.fetchers) == 1

    cluster.run(test)


def test_on_a_slow_disk_a_backlog_gets_a_small_fetch_for_each_sync(copied):
    cluster = DistantCluster(2, DURABLE)

    async def test():
        await cluster.create("live", [1, 2])
        await cluster.fill([[900_000] * 14])
        await cluster.add_replica(2)
        while not copied:
            await asyncio.sleep(0.001)
        syncs = HungSyncs(cluster.nodes[2], f"/data/{BACKLOG}")
        writer = asyncio.ensure_future(cluster.longest_write_s("live", until=cluster.is_copied))
        counts = []
        try:
            for _ in range(9):
                await asyncio.sleep(0.4)
                counts.append(len(copied))
                syncs.finish_running()
        finally:
            syncs.end()
        assert counts[-1] - counts[-5] == 4 and copied[-1] <= MIB, (counts, copied)
        await writer

    cluster.run(test)


def test_a_busy_partition_joins_the_isr_while_others_are_still_copied():
    cluster = DistantCluster(2, DURABLE)

    async def test():
        await cluster.fill([[100_000] * 3, *[[500_000] * 6] * 4])
        cluster.move_away(cluster.nodes[2].host, 0.025, 20)
        await cluster.add_replica(2)
        writer = asyncio.ensure_future(cluster.longest_write_s(BACKLOG, pause_s=0.02, until=cluster.is_copied))
        await cluster.until(lambda: 2 in cluster.partition(BACKLOG).isr)
        assert not cluster.is_copied()
        assert await asyncio.wait_for(writer, 10) < 0.2

    cluster.run(test)


def test_the_first_fetch_of_many_new_replicas_delays_no_write():
    cluster = DistantCluster(2, {})

    async def test():
        await cluster.create("live", [1, 2])
        await cluster.fill([[4000] * 5] * 100)
        cluster.move_away(cluster.nodes[2].host, 0.025, 2)
        await cluster.add_replica(2)
        assert await cluster.longest_write_s("live", size=10, pause_s=0.1, until=cluster.is_copied) < 0.3

    cluster.run(test)


def test_a_leader_that_falls_silent_inside_a_response_is_given_up_after_the_timeout():
    cluster = DistantCluster(2, {"replica.socket.timeout.ms": "3000"})

    async def test():
        await cluster.fill([[900_000]])
        cluster.move_away(cluster.nodes[2].host, 0.025, 1)
        with patch.object(FetcherStateMachine, "failed") as failed:
            await cluster.add_replica(2)
            await asyncio.sleep(5)
            cluster.loop.network.cut(cluster.nodes[1].host, cluster.nodes[2].host)
            await asyncio.sleep(2.9)
            assert not failed.called
            await asyncio.sleep(0.2)
            assert failed.called

    cluster.run(test)
