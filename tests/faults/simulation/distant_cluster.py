"""A cluster in virtual time with distant hosts, and a consumer that gives up requests as stock clients do."""

import asyncio
from collections import Counter

from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import iter_batches
from tests.faults.simulation.loop import Life
from tests.faults.simulation.network import Link
from tests.support.virtual_topics import TopicCluster

MBIT = 125_000
"""In bytes per second."""
BACKLOG = "backlog"
CONSUMER_HOST = "10.0.2.1"
REQUEST_TIMEOUT_S = 10
"""As in the files of `barnabas client`."""


class DistantCluster(TopicCluster):
    def __init__(self, size, properties, **options):
        super().__init__(size, properties, **options)
        self.counts = Counter()

    def move_away(self, host, round_trip_s, mbit):
        self.loop.network.distant[host] = Link(round_trip_s, mbit * MBIT)

    async def fill(self, partitions):
        """Creates the topic BACKLOG on broker 1, from the batch sizes of each partition."""
        await self.create(BACKLOG, *[[1]] * len(partitions))
        self.numbers = range(len(partitions))
        for number, sizes in enumerate(partitions):
            for size in sizes:
                assert not await self.produce(BACKLOG, number, size)

    async def add_replica(self, node):
        cls = AlterPartitionReassignmentsRequest
        partitions = [cls.ReassignablePartition(partition_index=each, replicas=[1, node]) for each in self.numbers]
        request = cls(topics=[cls.ReassignableTopic(name=BACKLOG, partitions=partitions)])
        await self.ask(request, 0, AlterPartitionReassignmentsResponse)

    def is_copied(self):
        return all(len(self.partition(BACKLOG, each).isr) == 2 for each in self.numbers)


class DistantConsumer:
    """It has the usual limits of 50 MiB and 1 MiB, and always names its partitions in the same order."""

    def __init__(self, cluster, *, has_session=False, min_bytes=1):
        self._cluster = cluster
        self._first_epoch = 0 if has_session else -1
        self._min_bytes = min_bytes
        self.offsets = [0] * len(cluster.numbers)
        self.response_sizes = []
        self.timeouts = 0

    async def read(self, until):
        await self._cluster.loop.live(Life("consumer", CONSUMER_HOST), self._read(until))

    async def _read(self, until):
        while not until():
            client = await self._cluster.connect(self._cluster.nodes[1])
            session_id, epoch = 0, self._first_epoch
            try:
                while not until():
                    async with asyncio.timeout(REQUEST_TIMEOUT_S):
                        session_id = await self._fetch(client, session_id, epoch)
                    epoch += bool(session_id)
            except TimeoutError:
                self.timeouts += 1
            except (OSError, EOFError):
                pass
            finally:
                client.close()

    async def _fetch(self, client, session_id, epoch):
        partitions = [
            FetchRequest.FetchPartition(partition=number, fetch_offset=offset, partition_max_bytes=1 << 20)
            for number, offset in enumerate(self.offsets)
        ]
        topics = [FetchRequest.FetchTopic(topic=BACKLOG, partitions=partitions)]
        request = FetchRequest(max_wait_ms=500, min_bytes=self._min_bytes, max_bytes=50 << 20, topics=topics)
        request.session_id, request.session_epoch = session_id, epoch
        response = await client.ask(request, 12, FetchResponse)
        found = [each for topic in response.responses for each in topic.partitions]
        assert epoch > 0 or [each.partition_index for each in found] == list(self._cluster.numbers)
        for data in found:
            for batch in iter_batches(bytes(data.records), partial_tail=True):
                assert batch.base_offset == self.offsets[data.partition_index]
                self.offsets[data.partition_index] = batch.next_offset
        self.response_sizes.append(sum(len(each.records) for each in found))
        return response.session_id
