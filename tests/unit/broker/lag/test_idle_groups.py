"""A partition without new or unread records is not sampled again, and that changes no finding."""

import asyncio
import random
from unittest.mock import patch

import pytest

from broker.lag.history import EndOffsetHistory
from broker.lag.monitor import LagMonitor
from broker.lag.position import Position
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from tests.faults.simulation.power_cluster import LEDGER, TOPIC, PowerCluster, try_commit

SETTINGS = {"barnabas.lag.sample.interval.ms": "1000", "barnabas.lag.stuck.ms": "6000"}


async def subscribe(group, topics):
    """Without topics, the member leaves. It stays for a session otherwise."""
    request = ConsumerGroupHeartbeatRequest(
        group_id=group.group,
        member_id="member",
        member_epoch=0 if topics else -1,
        rebalance_timeout_ms=300_000,
        subscribed_topic_names=topics,
        topic_partitions=[],
    )
    for _ in range(5):
        response = await group.coordinator.ask(request, ConsumerGroupHeartbeatResponse, 1)
        if response is not None and group.coordinator.is_good(response.error_code):
            return
        await asyncio.sleep(0.2)


@pytest.mark.parametrize("groups_count", [1, 10])
def test_idle_groups_and_partitions_are_not_sampled(groups_count):
    cluster = PowerCluster(1, SETTINGS | {"barnabas.lag.stuck.ms": "900000"})

    async def count_samples():
        with (
            patch.object(Position, "_sample", autospec=True, side_effect=Position._sample) as positions,
            patch.object(EndOffsetHistory, "add", autospec=True, side_effect=EndOffsetHistory.add) as histories,
        ):
            await asyncio.sleep(3)
        return positions.call_count, histories.call_count

    async def test():
        await cluster.create("idle", *[[*cluster.nodes]] * groups_count)
        await cluster.write([b"a", b"b"])
        for number in range(groups_count):
            group = cluster.group(f"idle-{number}")
            while not await try_commit(group, 2):
                await asyncio.sleep(0.5)
            await subscribe(group, [TOPIC, "idle"])
        await asyncio.sleep(4)
        assert len(cluster.running[0].broker.lag._sampled["idle-0"].list_positions()) == 1 + groups_count
        assert await count_samples() == (0, 0)
        await cluster.write([b"c"])
        assert await count_samples() == (3 * groups_count, 3)

    cluster.run(test)


def follow_random_groups(seed):
    """Returns all that the monitor knows after each sample."""
    cluster, rng, found = PowerCluster(1, SETTINGS), random.Random(seed), []
    sample, offsets, losses = LagMonitor.sample, {}, []

    async def no_pause():
        pass

    async def sample_and_report(monitor):
        await sample(monitor)
        lags = [each for name in ("a", "b", "c") async for each in monitor.report(no_pause, name)]
        found.append((list(monitor.report_backlogs()), lags, dict(monitor._watched._shards), list(losses)))

    async def change(group, log):
        match rng.choices(["write", "read", "repeat", "seek", "members", "trim", "wait"], [3, 8, 8, 1, 2, 1, 2])[0]:
            case "write":
                await cluster.write([b"value"] * rng.choice([1, 30]))
            case "read" | "repeat" as kind:
                offsets[group] = log.high_watermark if kind == "read" else offsets.get(group, 0)
                await try_commit(group, offsets[group])
            case "seek":
                await try_commit(group, rng.randint(0, log.high_watermark))
            case "members":
                await subscribe(group, rng.choice([[], [], [TOPIC], [LEDGER], [TOPIC, LEDGER]]))
            case "trim":
                log.advance_log_start_offset(rng.randint(0, log.high_watermark))
            case "wait":
                await asyncio.sleep(rng.uniform(2, 8))

    async def test():
        groups, refusals = [cluster.group(name) for name in "abc"], cluster.running[0].broker.lag._refusals
        with patch.object(type(refusals), "add", lambda _, *loss: losses.append(loss)):
            for _ in range(200):
                await change(rng.choice(groups), cluster.leader_log(TOPIC))
                await asyncio.sleep(rng.uniform(0, 0.6))

    with patch.object(LagMonitor, "sample", sample_and_report):
        cluster.run(test)
    return found


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(0, marks=pytest.mark.extended),
        *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 8)),
    ],
)
def test_the_findings_are_those_of_sampling_everything(seed):
    found = follow_random_groups(seed)
    with patch.object(Position, "_is_idle", return_value=False):
        assert follow_random_groups(seed) == found
    assert len({each.kind for backlogs, *_ in found for each in backlogs}) >= 2
