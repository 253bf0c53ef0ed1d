"""A node is restarted while its disk hangs, in virtual time."""

import asyncio

from protocol.errors import ErrorCode
from tests.support.hung_syncs import HungSyncs
from tests.support.virtual_topics import TopicCluster


def test_the_node_returns_after_the_repair():
    cluster = TopicCluster(3, {"min.insync.replicas": "2"})

    async def test():
        await cluster.create("orders", (1, 2, 3))
        victim = next(each for each in cluster.machines if each is not cluster.controller)
        syncs = HungSyncs(victim)
        victim.end(with_power=True)
        await asyncio.sleep(1)
        victim.start()
        await asyncio.sleep(15)
        assert await cluster.produce("orders", 0) == ErrorCode.NONE
        assert not victim.is_started
        syncs.end()
        await cluster.until(lambda: victim.is_started and len(cluster.partition("orders").isr) == 3, 20)

    cluster.run(test)
