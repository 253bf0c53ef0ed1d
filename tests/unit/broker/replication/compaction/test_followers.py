"""Replicas that are compacted at different times, and one that joins late."""

from __future__ import annotations

from pathlib import Path

from tests.support.waiting import until
from tests.unit.broker.mini_cluster import mini_cluster
from tests.unit.broker.mini_node import connected
from tests.unit.broker.replication.compaction.cleaning import COMPACTED, KEYS, PROPERTIES, Cleaning, fill, latest, read


async def test_a_follower_goes_on_behind_what_was_removed(tmp_path: Path) -> None:
    properties = {**PROPERTIES, "replica.fetch.wait.max.ms": "50"}
    async with mini_cluster(tmp_path, 2, properties=properties) as cluster:
        await cluster.create_topic("t", replicas=(1, 2), configs=COMPACTED)
        cleans = {node_id: Cleaning(node) for node_id, node in cluster.nodes.items()}
        async with connected(cluster.nodes[1]) as client:
            await fill(client, "t", 10)
            await until(lambda: cluster.replica(2, "t").log.high_watermark == 10)
            # The other replica stalls in the middle of the records that will be removed.
            cluster.cut_off.add(2)
            await cluster.change("t", isr=[1])
            await fill(client, "t", 50)
            cleans[1].cleaner.start()
            await cleans[1].until_done("t")
            expected = await latest(client, "t")
            active = cluster.replica(1, "t").log.active.base_offset
            assert len([offset for offset in await read(client, "t") if offset < active]) == KEYS
            assert cluster.ends("t") == {1: 60, 2: 10}
            cluster.cut_off.clear()
            await until(lambda: cluster.ends("t") == {1: 60, 2: 60})
        cleans[2].cleaner.start()
        await cluster.change("t", isr=[1, 2], leader=2)
        async with connected(cluster.nodes[2]) as client:
            assert await latest(client, "t") == expected
            await fill(client, "t", 30)
            expected = await latest(client, "t")
            for each in cleans.values():
                await each.until_done("t")
            assert await latest(client, "t") == expected
        for each in cleans.values():
            await each.cleaner.stop()
