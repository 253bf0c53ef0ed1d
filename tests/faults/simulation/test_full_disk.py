"""A full disk can be emptied with requests alone: on one node and in a cluster, and after a restart."""

from __future__ import annotations

import asyncio
import logging

import pytest

from protocol.errors import ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support import requests_in_memory as requests
from tests.support.virtual_cluster import DATA, VirtualCluster

pytestmark = pytest.mark.extended

CAPACITY = 2 << 20
RESERVE = CAPACITY // 16
TOPIC = requests.TOPIC_OF_COMMITS
SETTINGS = {"offsets.topic.num.partitions": "1", "metadata.max.idle.interval.ms": "2000"}


def find_replica(machine):
    return machine.node.broker.replicas.find(TOPIC, 0)


class Cluster(VirtualCluster):
    def __init__(self, size):
        super().__init__(size, SETTINGS)
        for machine in self.machines:
            machine.disk.capacity_bytes = CAPACITY

    async def ask_leader(self, request, version, response_type):
        def leaders():
            replicas = [(each, find_replica(each)) for each in self.machines]
            return [each for each, replica in replicas if replica is not None and replica.state.is_leader]

        await self.until(leaders)
        client = await self.connect(leaders()[0])
        try:
            return await client.ask(request, version, response_type)
        finally:
            client.close()

    async def create_topic(self):
        assignment = CreateTopicsRequest.CreatableReplicaAssignment(broker_ids=[each.id for each in self.machines])
        topic = CreateTopicsRequest.CreatableTopic(
            name=TOPIC, num_partitions=-1, replication_factor=-1, assignments=[assignment]
        )
        client = await self.connect(self.machines[0])
        assert not (await client.ask(CreateTopicsRequest(topics=[topic]), 7, CreateTopicsResponse)).topics[0].error_code

    async def produce(self, size=50_000):
        records = build_batch([Record(0, self.clock.wall_ms(), None, bytes(size))])
        partitions = [ProduceRequest.PartitionProduceData(index=0, records=records)]
        topics = [ProduceRequest.TopicProduceData(name=TOPIC, partition_data=partitions)]
        request = ProduceRequest(acks=-1, timeout_ms=120_000, topic_data=topics)
        return (await self.ask_leader(request, 9, ProduceResponse)).responses[0].partition_responses[0]

    async def fill_with_records(self):
        for _ in range(CAPACITY // 50_000):
            if (response := await self.produce()).error_code:
                return response
        pytest.fail("no batch was rejected")

    async def usable_bytes(self):
        clients = [await self.connect(each) for each in self.machines]
        responses = [await each.ask(DescribeLogDirsRequest(topics=[]), 4, DescribeLogDirsResponse) for each in clients]
        return [each.results[0].usable_bytes for each in responses]

    def free_bytes(self):
        return [machine.disk.disk_usage(DATA)[1] for machine in self.machines]


def fill_with_other_file(machine):
    size = machine.disk.file_size("/other") if machine.disk.exists("/other") else 0
    machine.disk.allocate("/other", size + machine.disk.disk_usage(DATA)[1])


async def delete(cluster):
    assert await requests.delete(await cluster.connect(cluster.machines[0]), TOPIC) == ErrorCode.NONE
    await cluster.create_topic()


async def trim(cluster):
    topic = DeleteRecordsRequest.DeleteRecordsTopic(
        name=TOPIC, partitions=[DeleteRecordsRequest.DeleteRecordsPartition(offset=-1)]
    )
    request = DeleteRecordsRequest(topics=[topic], timeout_ms=10_000)
    assert not (await cluster.ask_leader(request, 2, DeleteRecordsResponse)).topics[0].partitions[0].error_code


async def lower_retention(cluster):
    config = IncrementalAlterConfigsRequest.AlterableConfig(name="retention.ms", value="1000")
    resource = IncrementalAlterConfigsRequest.AlterConfigsResource(
        resource_type=requests.TOPIC_RESOURCE, resource_name=TOPIC, configs=[config]
    )
    request = IncrementalAlterConfigsRequest(resources=[resource])
    assert not (await cluster.ask_leader(request, 1, IncrementalAlterConfigsResponse)).responses[0].error_code


@pytest.mark.parametrize("remedy", [delete, trim, lower_retention])
@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize("cause", ["records", "other program"])
def test_a_full_disk_is_emptied_after_a_restart(cause, size, remedy):
    cluster = Cluster(size)

    async def test():
        await cluster.create_topic()
        if cause == "records":
            await cluster.fill_with_records()
            assert min(cluster.free_bytes()) > RESERVE * 0.9
        else:
            for _ in range(20):
                assert not (await cluster.produce()).error_code
            for machine in cluster.machines:
                fill_with_other_file(machine)
        for _ in range(size):  # Each leader hands over to a replica that is not known to be full yet.
            await cluster.produce()
            await asyncio.sleep(0.5)
        assert (await cluster.produce()).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        await cluster.stop(*cluster.machines)
        if cause == "other program":
            for machine in cluster.machines:
                fill_with_other_file(machine)
        await cluster.start(*cluster.machines)
        await asyncio.sleep(10)

        await remedy(cluster)
        await cluster.until(lambda: min(cluster.free_bytes()) > 800_000, 15)
        assert not (await cluster.produce()).error_code
        await cluster.until(lambda: cluster.machines[0].disk.file_size(f"{DATA}/.reserve") == RESERVE // 4, 10)

    cluster.run(test)


@pytest.mark.parametrize("remedy", [trim, lower_retention])
def test_a_follower_with_a_full_disk_frees_it_and_catches_up(remedy, caplog):
    cluster = Cluster(3)
    follower = cluster.machines[2]
    follower.disk.capacity_bytes = CAPACITY // 2

    async def test():
        await cluster.create_topic()
        for _ in range(25):
            assert not (await cluster.produce()).error_code
        leader = find_replica(cluster.machines[0])
        assert follower.id not in leader.state.isr
        assert cluster.free_bytes()[2] > RESERVE // 2 * 0.8
        assert [bool(each) for each in await cluster.usable_bytes()] == [True, True, False]
        await asyncio.sleep(30)
        assert len([each for each in caplog.records if "full" in each.getMessage()]) == 2

        await remedy(cluster)
        await cluster.until(lambda: follower.id in leader.state.isr, 15)
        await asyncio.sleep(2)
        assert all(await cluster.usable_bytes())

    cluster.run(test)


def test_a_full_disk_takes_commits_writes_no_idle_records_and_logs_little(caplog):
    cluster = Cluster(1)

    async def test():
        await cluster.create_topic()
        client = await cluster.connect(cluster.machines[0])
        await requests.make_offsets_topic(client)
        assert (await cluster.fill_with_records()).error_message == "The disk of the partition's leader is full."
        assert await requests.commit(client, 1) == ErrorCode.NONE
        await asyncio.sleep(70)
        free_bytes = cluster.free_bytes()
        caplog.clear()
        for _ in range(100):
            assert (await cluster.produce(1)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
            await asyncio.sleep(1)
        assert cluster.free_bytes() == free_bytes
        assert len([each for each in caplog.records if each.levelno >= logging.WARNING]) == 2

    cluster.run(test)
