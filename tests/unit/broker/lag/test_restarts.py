"""Neither a restart nor another coordinator forgets a steady group, or ends its problem."""

import asyncio

import pytest

from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from tests.faults.simulation.power_cluster import DURABLE, PowerCluster, try_commit


@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.extended
def test_only_progress_ends_the_problem(size):
    cluster = PowerCluster(size, DURABLE | {"barnabas.lag.sample.interval.ms": "500", "barnabas.lag.stuck.ms": "4000"})

    async def commit(name, offset):
        group = cluster.group(name)
        while not await try_commit(group, offset):
            await asyncio.sleep(0.5)

    def find_problems():
        return [(each.group, each.kind) for node in cluster.running for each in node.broker.lag.report_backlogs()]

    async def test():
        await commit("test", 0)
        for offset in range(1, 17):
            await cluster.write([b"read"])
            await commit("billing", offset)
            await asyncio.sleep(1)
        assert find_problems() == []
        coordinator = cluster.partition(GROUP_METADATA_TOPIC, 0).leader
        await cluster.crash(coordinator)
        if size == 1:
            await cluster.boot()
        unread = await cluster.write([b"unread"])
        await cluster.until(lambda: find_problems() == [("billing", "group-stopped")])
        await asyncio.sleep(1)
        if size > 1:
            await cluster.boot(coordinator)
            await cluster.until_healthy()
            await asyncio.sleep(10)
        await cluster.restart()
        await cluster.until(find_problems)
        for _ in range(20):
            assert dict(find_problems())["billing"] in ("undecided", "group-stopped")
            await asyncio.sleep(0.1)
        assert find_problems() == [("billing", "group-stopped")]  # Sooner than the limit.
        await commit("billing", unread.base_offset + 1)
        await cluster.until(lambda: not find_problems())

    cluster.run(test)
