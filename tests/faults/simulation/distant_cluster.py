"""A cluster in virtual time with distant hosts, and a consumer that gives up requests as stock clients do."""

import asyncio
from collections import Counter

from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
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
        self.has_gaps = False

    def move_away(self, host, round_trip_s, mbit):
        self.loop.network.distant[host] = Link(round_trip_s, mbit * MBIT)

    async def fill(self, partitions):
        """Creates the topic BACKLOG on broker 1, from the batch sizes of each partition."""
        await self.create(BACKLOG, *[[1]] * len(partitions))
        self.numbers = range(len(partitions))
        for number, sizes in enumerate(partitions):
            for size in sizes:
                assert not await self.produce(BACKLOG, number, size)

    async def fill_compacted(self, partitions):
        """Like `fill`, for batches as compaction leaves them. Each is a list of record sizes, with None for a removed
        record."""
        await self.fill([[]] * len(partitions))
        self.has_gaps = True
        for number, batches in enumerate(partitions):
            log = self.nodes[1].node.broker.replicas.find(BACKLOG, number).log
            for sizes in batches:
                first, now_ms = log.log_end_offset, self.clock.wall_ms()
                records = [Record(offset, now_ms, b"", bytes(size)) for offset, size in enumerate(sizes, first) if size]
                offsets = {"base_offset": first, "last_offset": first + len(sizes) - 1}
                batch = build_batch(records, **offsets, max_timestamp=now_ms, partition_leader_epoch=0)
                log.append_as_follower(batch, leader_epoch=0, now_ms=now_ms)
            assert not await self.produce(BACKLOG, number, 10)  # It advances the high watermark.

    async def add_replica(self, node):
        cls = AlterPartitionReassignmentsRequest
        partitions = [cls.ReassignablePartition(partition_index=each, replicas=[1, node]) for each in self.numbers]
        request = cls(topics=[cls.ReassignableTopic(name=BACKLOG, partitions=partitions)])
        await self.ask(request, 0, AlterPartitionReassignmentsResponse)

    def is_copied(self):
        return all(len(self.partition(BACKLOG, each).isr) == 2 for each in self.numbers)


class DistantConsumer:
    """It has the usual limits of 50 MiB and 1 MiB, and always names its partitions in the same order.

    Like KafkaJS, it advances only by records. Like Java, it sends the next fetch before it processes a response for
    `pause_s`, and does not read its socket meanwhile.
    """

    def __init__(self, cluster, *, has_session=False, min_bytes=1, partition_max_bytes=1 << 20, pause_s=0):
        self._cluster = cluster
        self._first_epoch = 0 if has_session else -1
        self._min_bytes = min_bytes
        self._partition_max_bytes = partition_max_bytes
        self._pause_s = pause_s
        self._is_processing = False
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
                    if self._is_processing:
                        client.transport.pause_reading()
                        self._cluster.loop.call_later(self._pause_s, client.transport.resume_reading)
                    self._is_processing = False
                    async with asyncio.timeout(REQUEST_TIMEOUT_S):
                        session_id = await self._fetch(client, session_id, epoch)
                    self._is_processing = bool(self._pause_s)
                    epoch += bool(session_id)
            except TimeoutError:
                self.timeouts += 1
            except OSError, EOFError:
                pass
            finally:
                client.transport.abort()  # A socket with unread bytes is reset.

    async def _fetch(self, client, session_id, epoch):
        partitions = [
            FetchRequest.FetchPartition(
                partition=number, fetch_offset=offset, partition_max_bytes=self._partition_max_bytes
            )
            for number, offset in enumerate(self.offsets)
        ]
        topics = [FetchRequest.FetchTopic(topic=BACKLOG, partitions=partitions)]
        request = FetchRequest(max_wait_ms=500, min_bytes=self._min_bytes, max_bytes=50 << 20, topics=topics)
        request.session_id, request.session_epoch = session_id, epoch
        response = await client.ask(request, 12, FetchResponse)
        found = [each for topic in response.responses for each in topic.partitions]
        assert epoch > 0 or [each.partition_index for each in found] == list(self._cluster.numbers)
        for data in found:
            number = data.partition_index
            for batch in iter_batches(bytes(data.records), partial_tail=True):
                if offsets := [each.offset for each in batch.records() if each.offset >= self.offsets[number]]:
                    assert offsets[0] == self.offsets[number] or self._cluster.has_gaps
                    self.offsets[number] = offsets[-1] + 1
        self.response_sizes.append(sum(len(each.records) for each in found))
        return response.session_id
