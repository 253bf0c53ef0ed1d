"""After a topic's deletion, the lag monitor frees the positions of its groups in short steps."""

import asyncio
import weakref
from unittest.mock import patch

import pytest

from broker.environment.time_slicing import in_slices
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.power_cluster import PowerCluster, try_commit

GROUPS = 20


@pytest.mark.parametrize("groups_stay", [False, True])
def test_no_step_frees_the_positions_of_many_groups(groups_stay):
    cluster = PowerCluster(1, {"barnabas.lag.sample.interval.ms": "1000"})
    groups, freed_by_step = [], []

    def count_with_positions():
        return sum(bool(group() and group().topics) for group in groups)

    def count_freed(steps):
        before = count_with_positions()
        for _ in steps:
            after = count_with_positions()
            freed_by_step.append(before - after)
            before = after
            yield
        freed_by_step.append(before - count_with_positions())

    async def test():
        await cluster.write([b"a"])
        for number in range(GROUPS):
            group = cluster.group(f"group-{number}")
            while not await try_commit(group, 1):
                await asyncio.sleep(0.5)
        await asyncio.sleep(2)
        groups.extend(map(weakref.ref, cluster.running[0].broker.lag._sampled.values()))
        with patch("broker.lag.monitor.in_slices", lambda steps, clock: in_slices(count_freed(steps), clock)):
            if groups_stay:  # As groups with members do.
                with patch("broker.lag.monitor.read_commits", return_value=()):
                    await asyncio.sleep(2)
            else:
                await cluster.ask(DeleteTopicsRequest(topic_names=[TOPIC], timeout_ms=5000), 5, DeleteTopicsResponse)
                await asyncio.sleep(2)
        assert sum(freed_by_step) == GROUPS
        assert max(freed_by_step) <= 2

    cluster.run(test)
