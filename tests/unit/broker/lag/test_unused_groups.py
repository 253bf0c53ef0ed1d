"""A group that nobody uses is sampled less often, and keeps its times."""

import asyncio
from unittest.mock import patch

from broker.lag.position import Position
from tests.faults.simulation.power_cluster import PowerCluster, try_commit


def test_a_group_is_sampled_rarely_until_it_commits_again():
    cluster = PowerCluster(1, {"barnabas.lag.sample.interval.ms": "1000", "barnabas.lag.stuck.ms": "30000"})

    async def commit(offset):
        group = cluster.group()
        while not await try_commit(group, offset):
            await asyncio.sleep(0.5)

    async def count_samples(after_s):
        await asyncio.sleep(after_s)
        with patch.object(Position, "sample", autospec=True, side_effect=Position.sample) as sample:
            await asyncio.sleep(18)
        return sample.call_count

    async def test():
        await cluster.write([b"a", b"b", b"c"])
        await commit(1)
        assert await count_samples(after_s=35) == 3
        (lag,) = [each async for each in cluster.running[0].broker.lag.report(lambda: asyncio.sleep(0))]
        assert min(lag.total.waited.seconds, lag.total.moved.seconds) > 50
        await commit(2)
        assert await count_samples(after_s=7) == 18

    cluster.run(test)
