"""A consumer and a new replica read a backlog over links with a random delay and rate, while their connections break.

Both must finish in about the time that the link needs. No fetch of the consumer may time out, and writes to another
topic, which wait for the same distant node, must take only a few round trips meanwhile.
"""

import asyncio
import math
import random
import sys

from tests.faults.simulation.distant_cluster import BACKLOG, CONSUMER_HOST, MBIT, DistantCluster, DistantConsumer
from tests.faults.simulation.scenario import Scenario
from tests.support.virtual_cluster import PORT

TRANSFER_S = 15
"""The link needs this long for the backlog, which is more than the timeouts of consumer and follower."""
SETTINGS = {"replica.socket.timeout.ms": "5000", "barnabas.disk.reserved.bytes": "0"}
BATCH_S_MAX = 0.3


class DistanceWorld(Scenario):
    def __init__(self, seed, log=None):
        self.rng = rng = random.Random(seed)
        self.round_trip_s = math.exp(rng.uniform(math.log(0.003), math.log(0.3)))
        self.mbit = math.exp(rng.uniform(math.log(0.5), math.log(8)))
        settings = SETTINGS | rng.choice(({}, {"log.flush.interval.messages": "1"}))
        super().__init__(seed, DistantCluster(3, settings, seed=seed), log)

    async def _main(self):
        cluster, batches = self.cluster, self._draw_batches()
        self.say(f"{self.round_trip_s * 1000:.0f} ms, {self.mbit:.1f} Mbit/s, {len(batches)} partitions")
        await cluster.create("live", [1, 2, 3])
        await cluster.fill(batches)
        self.counts["acknowledged"] = sum(map(len, batches))
        for host in (CONSUMER_HOST, cluster.nodes[3].host):
            cluster.move_away(host, self.round_trip_s, self.mbit)
        break_s = self.rng.uniform(1, 5)
        cluster.loop.call_later(break_s, self._break_busy_connections)
        # A response that is cut off inside a batch wastes that part.
        async with asyncio.timeout(break_s + 1.5 * TRANSFER_S + 40 * self.round_trip_s):
            await asyncio.gather(self._consume([*map(len, batches)]), self._copy())

    def _draw_batches(self):
        rate, partitions = self.mbit * MBIT, [[] for _ in range(self.rng.choice((1, 3, 12, 24)))]
        while sum(map(sum, partitions)) < TRANSFER_S * rate:
            self.rng.choice(partitions).append(int(rate * self.rng.uniform(0.01, BATCH_S_MAX)))
        return partitions

    def _break_busy_connections(self):
        network = self.cluster.loop.network
        for end in list(network.ends):
            if end.peer.get_extra_info("peername")[1] == PORT and end.get_write_buffer_size() > 5000:
                network.reset(end)
                self.counts["faults"] += 1

    async def _consume(self, ends):
        consumer = DistantConsumer(self.cluster, has_session=self.rng.random() < 0.5)
        if sys.platform == "linux":
            await consumer.read(until=lambda: consumer.offsets == ends or consumer.timeouts)
        assert not consumer.timeouts, f"a fetch has timed out after {consumer.response_sizes}"
        self.counts["read"] = sum(consumer.offsets)

    async def _copy(self):
        cluster = self.cluster
        await cluster.add_replica(3)
        longest_s = await cluster.longest_write_s("live", size=10, pause_s=0.5, until=cluster.is_copied)
        self.say(f"the slowest write took {longest_s:.2f} s")
        # The first response for the new replicas has a batch.
        assert longest_s < 2 * BATCH_S_MAX + 8 * self.round_trip_s + 0.2, f"a write took {longest_s:.2f} s"
        assert 3 in cluster.partition("live").isr
        for number in cluster.numbers:
            leader, copy = (cluster.nodes[each].node.broker.replicas.find(BACKLOG, number).log for each in (1, 3))
            assert copy.log_end_offset == leader.log_end_offset
