"""Clients that ask for the leader just as it dies get the next leader."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from broker.replication.follower.lost_leaders import DOUBT_S, WAIT_MAX_S, LostLeaders
from protocol.errors import ErrorCode
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.clock import ManualClock
from tests.support.waiting import NEVER_MS, until
from tests.support.wire import WireClient
from tests.unit.broker.mini_cluster import MiniCluster, mini_cluster
from tests.unit.broker.mini_node import batch, connected, produce

pytestmark = pytest.mark.virtual_time


def test_doubt_is_short_and_certainty_waits_a_second() -> None:
    clock = ManualClock()
    leaders = LostLeaders(clock)
    assert not leaders and leaders.left_s([1, 2]) == 0
    leaders.lost(1, is_refused=False)
    assert round(leaders.left_s([1, 2]), 6) == DOUBT_S and leaders.left_s([2]) == 0
    clock.now_s += 0.05
    leaders.lost(1, is_refused=True)
    assert round(leaders.left_s([1]), 6) == WAIT_MAX_S - 0.05
    clock.now_s += WAIT_MAX_S
    leaders.lost(1, is_refused=True)
    assert leaders.left_s([1]) <= 0, "not again and again"
    leaders.on_response(1)
    assert not leaders
    leaders.lost(1, is_refused=False)
    assert round(leaders.left_s([1]), 6) == DOUBT_S


async def ask(client: WireClient) -> int:
    request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name="t")])
    return (await client.ask(request, 9, MetadataResponse)).topics[0].partitions[0].leader_id


async def lose_leader(cluster: MiniCluster) -> None:
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as client:
        assert (await produce(client, "t", batch(b"x"), timeout_ms=NEVER_MS)).error_code == ErrorCode.NONE
    await cluster.stop_node(1)
    await until(lambda: bool(cluster.nodes[2].replicas.lost_leaders), "it is lost")


async def test_the_answer_waits_for_the_next_leader(tmp_path: Path) -> None:
    async with mini_cluster(tmp_path, properties={}) as cluster, connected(cluster.nodes[2]) as client:
        await lose_leader(cluster)
        asked = asyncio.create_task(ask(client))
        await cluster.change("t", leader=3, isr=[2, 3])
        assert await asked == 3


async def test_the_answer_waits_no_longer_than_it_may(tmp_path: Path) -> None:
    async with mini_cluster(tmp_path, properties={}) as cluster, connected(cluster.nodes[2]) as client:
        await lose_leader(cluster)
        # A refusal that came only after the response would extend the wait.
        cluster.nodes[2].replicas.lost_leaders.lost(1, is_refused=True)
        assert await ask(client) == 1
        assert cluster.nodes[2].replicas.lost_leaders.left_s([1]) <= 0
