"""Leaderships move in small steps when a broker stops, and when they return to it."""

import asyncio
from collections import Counter

import pytest

from broker.controller import gradual_handover
from broker.controller.leadership import ELECTIONS_PER_STEP
from tests.support.virtual_topics import TopicCluster

pytestmark = pytest.mark.extended

PARTITIONS = 4 * ELECTIONS_PER_STEP


def leaders(cluster):
    partitions = cluster.nodes[2].node.quorum.cache.image.topics.by_name["t"].partitions
    return Counter(each.leader for each in partitions.values())


async def watch_moves(cluster, until):
    """Returns how many leaderships came to broker 1, or left it, in each tenth of a second in which any did."""
    moves = []
    async with asyncio.timeout(30):
        while not until():
            before = leaders(cluster)[1]
            await asyncio.sleep(0.1)
            assert -1 not in leaders(cluster)
            moves.append(abs(leaders(cluster)[1] - before))
    return [each for each in moves if each]


def test_leaderships_leave_and_return_in_steps():
    cluster = TopicCluster(3, {"min.insync.replicas": "2", "leader.imbalance.check.interval.seconds": "10"})
    machine = cluster.nodes[1]

    async def test():
        await cluster.create("t", *[[1, 2, 3], [1, 3, 2]] * (PARTITIONS // 2))
        broker, start_s = machine.node.broker, cluster.loop.now
        stop, left = broker.server.stop, []
        broker.server.stop = lambda grace_s: left.append(len(broker.replicas.fetchers)) or stop(grace_s)
        machine.ask_to_stop()
        moves = await watch_moves(cluster, until=lambda: not machine.is_alive)
        assert sum(moves) == PARTITIONS and max(moves) < 1.5 * ELECTIONS_PER_STEP, moves
        assert cluster.loop.now - start_s < 1.8, "it waits for no periodic heartbeat"
        assert left == [0], "it has stopped fetching when it left the ISRs"
        machine.start()
        moves = await watch_moves(cluster, until=lambda: leaders(cluster)[1] == PARTITIONS)
        assert max(moves) <= ELECTIONS_PER_STEP, moves

    cluster.run(test)


def test_the_time_of_a_handover_has_a_limit(monkeypatch):
    monkeypatch.setattr(gradual_handover, "ELECTIONS_PER_STEP", 1)
    monkeypatch.setattr(gradual_handover, "ELECTIONS_PER_S", 1)
    cluster = TopicCluster(3, {})

    async def test():
        await cluster.create("t", *[[1, 2, 3]] * 20)
        start_s = cluster.loop.now
        cluster.nodes[1].ask_to_stop()
        await watch_moves(cluster, until=lambda: not leaders(cluster)[1])
        assert 2 < cluster.loop.now - start_s < gradual_handover.HANDOVER_MAX_S + 0.3

    cluster.run(test)


def test_brokers_that_stop_together_do_not_hand_over_to_each_other(monkeypatch):
    monkeypatch.setattr(gradual_handover, "ELECTIONS_PER_STEP", 1)
    monkeypatch.setattr(gradual_handover, "ELECTIONS_PER_S", 1)
    cluster = TopicCluster(3, {})

    async def test():
        await cluster.create("t", *[[1, 2], [2, 1]] * 5)
        for node in (1, 2):
            cluster.nodes[node].ask_to_stop()
        await asyncio.sleep(1)
        brokers = cluster.nodes[3].node.quorum.cache.image.cluster
        assert not brokers.is_active(1) and not brokers.is_active(2)

    cluster.run(test)
