"""Whole nodes in virtual time with one tiered partition, whose segments the test rolls."""

from __future__ import annotations

import asyncio
import functools
import random

from protocol.errors import ErrorCode
from protocol.extensions.files import TIERED_STORE_ID_PREFIX
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.object_store import SimulatedStore
from tests.support import requests_in_memory as requests
from tests.support.virtual_cluster import VirtualCluster

TOPIC = "tiered"
PREFIX = "bucket/prefix/"
PER_SEGMENT = 3
FAILED_COPY_DELAY_S = 20
SETTINGS = {
    "barnabas.tiered.url": f"s3://{PREFIX}",
    "barnabas.tiered.failed.copy.delete.delay.ms": str(FAILED_COPY_DELAY_S * 1000),
    "remote.log.manager.task.interval.ms": "1000",
    "log.retention.check.interval.ms": "1000",
    "log.initial.task.delay.ms": "0",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "2",
    "metadata.max.idle.interval.ms": "5000",
}


def value_at(offset):
    return b"%04d" % offset * 25


def values(start, end):
    return [value_at(offset) for offset in range(start, end)]


class TieredCluster(VirtualCluster):
    def __init__(self, size=1, settings=None):
        super().__init__(size, SETTINGS | (settings or {}))
        self.store = SimulatedStore(self.loop, random.Random(0))
        for machine in self.machines:
            machine.store = self.store
        self.end_offset = 0

    # The state.

    def replica(self, machine=None):
        return (machine or self.leader()).node.broker.replicas.find(TOPIC, 0)

    @property
    def log(self):
        return self.replica().log

    def leader(self):
        running = [each for each in self.machines if each.is_started and self.replica(each)]
        return next((each for each in running if self.replica(each).state.is_leader), None)

    @property
    def tiering(self):
        return self.leader().node.broker.tiering

    def stored_offsets(self):
        """Returns the start offsets of the stored segments."""
        return sorted(int(name.rpartition("/")[2][:20]) for name in self.store.objects if name.endswith(".log"))

    def segment_objects(self):
        return [name for name in self.store.objects if TIERED_STORE_ID_PREFIX not in name]

    def objects_of(self, start_offset, suffix=""):
        return sorted(name for name in self.store.objects if f"/{start_offset:020d}-" in name and name.endswith(suffix))

    def safeguards(self, machine=None):
        active = (machine or self.leader()).node.broker.replicas.safeguards.listed()
        return [(each.reason, each.subject) for each in active]

    # Requests.

    async def ask(self, request, version, response_type):
        await self.until(self.leader)
        return await (await self.connect(self.leader())).ask(request, version, response_type)

    async def create(self, settings=None, replicas=None):
        configs = {"remote.storage.enable": "true", "local.retention.bytes": "1", **(settings or {})}
        topic = CreateTopicsRequest.CreatableTopic(
            name=TOPIC,
            num_partitions=-1,
            replication_factor=-1,
            assignments=[
                CreateTopicsRequest.CreatableReplicaAssignment(
                    broker_ids=replicas or [each.id for each in self.machines]
                )
            ],
            configs=[
                CreateTopicsRequest.CreatableTopicConfig(name=key, value=value)
                for key, value in configs.items()
                if value
            ],
        )
        client = await self.connect(self.machines[0])
        response = await client.ask(CreateTopicsRequest(topics=[topic]), 7, CreateTopicsResponse)
        assert response.topics[0].error_code == ErrorCode.NONE, response

    async def configure(self, settings, resource_type=requests.TOPIC_RESOURCE, name=TOPIC):
        configs = [IncrementalAlterConfigsRequest.AlterableConfig(name=key, value=settings[key]) for key in settings]
        resource = IncrementalAlterConfigsRequest.AlterConfigsResource(
            resource_type=resource_type, resource_name=name, configs=configs
        )
        response = await self.ask(
            IncrementalAlterConfigsRequest(resources=[resource]), 1, IncrementalAlterConfigsResponse
        )
        return response.responses[0].error_code

    async def reassign(self, replicas):
        request = AlterPartitionReassignmentsRequest
        topic = request.ReassignableTopic(name=TOPIC, partitions=[request.ReassignablePartition(replicas=replicas)])
        response = await self.ask(request(topics=[topic]), 0, AlterPartitionReassignmentsResponse)
        assert response.responses[0].partitions[0].error_code == ErrorCode.NONE

    async def produce(self, value, timestamp=None, **producer):
        batch = build_batch([Record(0, timestamp or self.clock.wall_ms(), None, value)], **producer)
        data = ProduceRequest.TopicProduceData(
            name=TOPIC, partition_data=[ProduceRequest.PartitionProduceData(records=batch)]
        )
        transactional_id = "writer" if producer.get("is_transactional") else None
        request = ProduceRequest(transactional_id=transactional_id, acks=-1, timeout_ms=30_000, topic_data=[data])
        response = await self.ask(request, 9, ProduceResponse)
        result = response.responses[0].partition_responses[0]
        assert result.error_code == ErrorCode.NONE
        self.end_offset = max(self.end_offset, result.base_offset + 1)
        return result.base_offset

    def roll(self):
        for machine in self.machines:
            if machine.is_started and (replica := self.replica(machine)):
                replica.log.roll(self.clock.wall_ms())
                machine.node.broker.replicas.maybe_flush(replica)

    async def write_segments(self, count, timestamps=None):
        """Writes closed segments, and one record after them."""
        for _ in range(count):
            while True:
                await self.produce(value_at(self.end_offset), timestamps and timestamps[self.end_offset])
                if self.end_offset % PER_SEGMENT == 0:
                    break
            self.roll()
        await self.produce(value_at(self.end_offset), timestamps and timestamps[self.end_offset])

    async def write_remote(self, count, timestamps=None):
        """Also waits until only the last record is local."""
        await self.write_segments(count, timestamps)
        await self.until(lambda: self.log.local_start_offset == self.end_offset - 1)

    async def delete_records(self, offset):
        topic = DeleteRecordsRequest.DeleteRecordsTopic(
            name=TOPIC, partitions=[DeleteRecordsRequest.DeleteRecordsPartition(offset=offset)]
        )
        response = await self.ask(DeleteRecordsRequest(topics=[topic], timeout_ms=10_000), 2, DeleteRecordsResponse)
        return response.topics[0].partitions[0].error_code

    async def fetch(self, offset, max_bytes=10_000, **options):
        partition = FetchRequest.FetchPartition(fetch_offset=offset, partition_max_bytes=max_bytes)
        topics = [FetchRequest.FetchTopic(topic=TOPIC, partitions=[partition])]
        request = FetchRequest(**{"min_bytes": 1, "max_wait_ms": 500, "topics": topics, **options})
        return (await self.ask(request, 12, FetchResponse)).responses[0].partitions[0]

    async def read(self, offset=0):
        """Returns all values from the offset on. Like a client, it retries after retriable errors."""
        found, deadline = [], self.loop.now + 120
        while offset < self.end_offset:
            data = await self.fetch(offset)
            assert self.loop.now < deadline and (not data.error_code or ErrorCode(data.error_code).retriable), data
            await asyncio.sleep(0.1 if data.error_code else 0)
            for batch in iter_batches(data.records or b"", partial_tail=True):
                found += [bytes(record.value) for record in batch.records()]
                offset = batch.next_offset
        return found

    async def list_offset(self, timestamp, timeout_ms=0):
        """Returns the offset, or the error."""
        topic = ListOffsetsRequest.ListOffsetsTopic(
            name=TOPIC, partitions=[ListOffsetsRequest.ListOffsetsPartition(timestamp=timestamp)]
        )
        request = ListOffsetsRequest(replica_id=-1, timeout_ms=timeout_ms, topics=[topic])
        result = (await self.ask(request, 11, ListOffsetsResponse)).topics[0].partitions[0]
        return ErrorCode(result.error_code).name if result.error_code else result.offset


def on_cluster(size=1, settings=None):
    """Runs the decorated coroutine function as the client of a new cluster."""

    def decorate(test):
        def run():
            cluster = TieredCluster(size, settings)
            cluster.run(functools.partial(test, cluster))

        run.__name__ = test.__name__
        return run

    return decorate
