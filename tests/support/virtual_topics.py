"""Topics on a `VirtualCluster`: their state, their settings, and a producer that follows their leaders."""

from __future__ import annotations

import asyncio

from protocol.errors import ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.virtual_cluster import VirtualCluster

RETRY_S = 0.1


class TopicCluster(VirtualCluster):
    def __init__(self, size, properties, **options):
        super().__init__(size, properties, **options)
        self.nodes = {each.id: each for each in self.machines}
        self._connections = {}

    @property
    def controller(self):
        """The machine of the active controller."""
        return next(each for each in self.machines if each.is_alive and each.node.quorum.raft.is_leader)

    def partition(self, topic, number=0):
        images = [each.node.quorum.cache.image for each in self.machines if each.is_alive and each.is_started]
        return max(images, key=lambda image: image.offset).topics.by_name[topic].partitions[number]

    async def ask(self, request, version, response_type, node=None):
        machine = self.nodes[node] if node else next(each for each in self.machines if each.is_alive)
        client = await self.connect(machine)
        try:
            return await client.ask(request, version, response_type)
        finally:
            client.close()

    async def create(self, name, *assignments):
        replicas = [
            CreateTopicsRequest.CreatableReplicaAssignment(partition_index=number, broker_ids=list(each))
            for number, each in enumerate(assignments)
        ]
        topic = CreateTopicsRequest.CreatableTopic(
            name=name, num_partitions=-1, replication_factor=-1, assignments=replicas
        )
        assert not (await self.ask(CreateTopicsRequest(topics=[topic]), 7, CreateTopicsResponse)).topics[0].error_code
        await asyncio.sleep(1)

    async def configure(self, resource_type, name, settings):
        cls = IncrementalAlterConfigsRequest
        configs = [cls.AlterableConfig(name=key, value=str(value)) for key, value in settings.items()]
        resource = cls.AlterConfigsResource(resource_type=resource_type, resource_name=str(name), configs=configs)
        node = name if isinstance(name, int) else None
        response = await self.ask(cls(resources=[resource]), 1, IncrementalAlterConfigsResponse, node)
        assert not response.responses[0].error_code, response

    async def produce(self, topic, number=0, size=1000):
        """Sends one batch with acks=all. All batches for a broker share a connection, as those of a producer do."""
        machine = self.nodes[self.partition(topic, number).leader]
        if machine.node not in self._connections:
            self._connections[machine.node] = await self.connect(machine)
        records = build_batch([Record(0, self.clock.wall_ms(), None, bytes(size))])
        partitions = [ProduceRequest.PartitionProduceData(index=number, records=records)]
        topics = [ProduceRequest.TopicProduceData(name=topic, partition_data=partitions)]
        request = ProduceRequest(acks=-1, timeout_ms=60_000, topic_data=topics)
        response = await self._connections[machine.node].ask(request, 9, ProduceResponse)
        return ErrorCode(response.responses[0].partition_responses[0].error_code)

    async def longest_write_s(self, topic, number=0, *, size=1000, pause_s=0.1, for_s=5.0, until=None):
        """Writes batches one after the other, with retries. Returns the longest time until an acknowledgement."""
        longest_s, end_s = 0.0, self.loop.now + for_s
        while not until() if until else self.loop.now < end_s:
            start_s = self.loop.now
            while code := await self.produce(topic, number, size):
                assert self.loop.now < start_s + 60, code
                await asyncio.sleep(RETRY_S)
            longest_s = max(longest_s, self.loop.now - start_s)
            await asyncio.sleep(pause_s)
        return longest_s
