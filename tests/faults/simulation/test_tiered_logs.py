"""A log whose oldest segments Apache Kafka has moved to remote storage keeps its start offset and leader epochs."""

from __future__ import annotations

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from config.dynamic import ConfigLayers
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from storage.checkpoints import decode_leader_epochs, decode_offsets
from storage.manifest import forget_logs
from tests.support import requests_in_memory as requests
from tests.support.virtual_cluster import DATA, VirtualCluster

pytestmark = pytest.mark.extended

NAME = TopicPartition("tiered", 0)
LOG = f"{DATA}/{NAME}"
START, LOCAL_START, END = 1, 4, 6
SETTINGS = {"log.retention.check.interval.ms": "1000", "log.initial.task.delay.ms": "0"}


@contextmanager
def as_apache_kafka():
    with patch.object(ConfigLayers, "check_topic"):
        yield


class TieredCluster(VirtualCluster):
    async def prepare(self):
        """Leaves the files as Apache Kafka does: the start offset and the first epoch precede the first segment."""
        replicas = CreateTopicsRequest.CreatableReplicaAssignment(broker_ids=[each.id for each in self.machines])
        topic = CreateTopicsRequest.CreatableTopic(
            name=NAME.topic, num_partitions=-1, replication_factor=-1, assignments=[replicas]
        )
        client = await self.connect(self.machines[0])
        await client.ask(CreateTopicsRequest(topics=[topic]), 7, CreateTopicsResponse)
        for offset in range(END):
            assert await requests.produce(client, *NAME, requests.Batch(0, [b"%d" % offset])) == (0, offset)
            for machine in self.machines:
                self.replica(machine).log.roll(self.clock.wall_ms())
        assert await self.delete_records(START) == ErrorCode.NONE
        with as_apache_kafka():
            assert await self.configure({"remote.storage.enable": "true"}) == ErrorCode.NONE
        await self.stop(*self.machines)
        for machine in self.machines:
            for name in machine.disk.list_dir(LOG):
                if name[:20].isdigit() and int(name[:20]) < LOCAL_START:
                    machine.disk.remove(f"{LOG}/{name}")
            machine.disk.sync_dir(LOG)
            forget_logs(machine.disk, DATA, [NAME])  # Kafka's registration would void the manifest.
        assert self.stored_starts() == {(START, START)}
        await self.start(*self.machines)

    def replica(self, machine):
        return machine.node.broker.replicas.find(*NAME)

    def leader(self):
        running = [each for each in self.machines if each.is_started]
        return next((each for each in running if self.replica(each).state.is_leader), None)

    async def client(self):
        await self.until(self.leader)
        return await self.connect(self.leader())

    def stored_starts(self):
        return {
            (
                decode_offsets(each.disk.read_bytes(f"{DATA}/log-start-offset-checkpoint")).get(NAME),
                decode_leader_epochs(each.disk.read_bytes(f"{LOG}/leader-epoch-checkpoint"))[0].start_offset,
            )
            for each in self.machines
        }

    async def configure(self, settings):
        configs = [IncrementalAlterConfigsRequest.AlterableConfig(name=key, value=settings[key]) for key in settings]
        resource = IncrementalAlterConfigsRequest.AlterConfigsResource(
            resource_type=requests.TOPIC_RESOURCE, resource_name=NAME.topic, configs=configs
        )
        request = IncrementalAlterConfigsRequest(resources=[resource])
        return (await (await self.client()).ask(request, 1, IncrementalAlterConfigsResponse)).responses[0].error_code

    async def delete_records(self, offset):
        partitions = [DeleteRecordsRequest.DeleteRecordsPartition(offset=offset)]
        topics = [DeleteRecordsRequest.DeleteRecordsTopic(name=NAME.topic, partitions=partitions)]
        request = DeleteRecordsRequest(topics=topics, timeout_ms=10_000)
        return (await (await self.client()).ask(request, 2, DeleteRecordsResponse)).topics[0].partitions[0].error_code

    async def fetch(self, offset, replica_id=-1):
        partitions = [FetchRequest.FetchPartition(fetch_offset=offset, partition_max_bytes=1000)]
        request = FetchRequest(
            replica_id=replica_id, topics=[FetchRequest.FetchTopic(topic=NAME.topic, partitions=partitions)]
        )
        return (await (await self.client()).ask(request, 12, FetchResponse)).responses[0].partitions[0]

    async def list_offset(self, timestamp, replica_id):
        partitions = [ListOffsetsRequest.ListOffsetsPartition(timestamp=timestamp)]
        topics = [ListOffsetsRequest.ListOffsetsTopic(name=NAME.topic, partitions=partitions)]
        request = ListOffsetsRequest(replica_id=replica_id, topics=topics)
        return (await (await self.client()).ask(request, 8, ListOffsetsResponse)).topics[0].partitions[0].offset


def test_the_start_offset_survives_restarts_retention_delete_records_and_moves():
    cluster = TieredCluster(1, {**SETTINGS, "log.dirs": f"{DATA},/other"})
    (machine,) = cluster.machines

    async def test():
        await cluster.prepare()
        assert await cluster.configure({"retention.ms": "1", "retention.bytes": "1"}) == ErrorCode.NONE
        assert await cluster.configure({"cleanup.policy": "compact"}) == ErrorCode.INVALID_CONFIG
        assert await cluster.delete_records(END) == ErrorCode.POLICY_VIOLATION
        assert machine.node is not None
        with pytest.raises(ApiError, match="tiered"):
            machine.node.broker.replicas.moves.move(NAME, "/other")
        await asyncio.sleep(70)
        machine.end(with_power=False)
        await asyncio.sleep(1)
        await cluster.start(machine)
        await asyncio.sleep(5)
        assert await requests.read_all(await cluster.client(), *NAME, LOCAL_START) == [b"4", b"5"]
        assert (await cluster.fetch(START)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        assert (await cluster.fetch(START - 1)).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
        assert await cluster.list_offset(-2, -1) == LOCAL_START
        await cluster.stop(machine)
        assert cluster.stored_starts() == {(START, START)}

    cluster.run(test)


def test_a_tiered_log_becomes_local_only_on_request():
    cluster = TieredCluster(1, SETTINGS)

    async def test():
        await cluster.prepare()
        settings = {"remote.storage.enable": "false", "retention.ms": "-1"}
        assert await cluster.configure(settings) == ErrorCode.INVALID_CONFIG
        assert await cluster.configure({**settings, "remote.log.delete.on.disable": "true"}) == ErrorCode.NONE
        assert (await cluster.fetch(START)).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
        await cluster.stop(*cluster.machines)
        assert cluster.stored_starts() == {(None, LOCAL_START)}

    cluster.run(test)


def test_followers_neither_learn_nor_take_a_later_start():
    cluster = TieredCluster(3, SETTINGS)

    async def test():
        await cluster.prepare()
        assert await requests.produce(await cluster.client(), *NAME, requests.Batch(0, [b"6"])) == (0, END)
        follower = next(each for each in cluster.machines if each is not cluster.leader())
        assert (await cluster.fetch(START, follower.id)).error_code == ErrorCode.OFFSET_MOVED_TO_TIERED_STORAGE
        assert (await cluster.fetch(END, follower.id)).log_start_offset == START
        assert [await cluster.list_offset(each, follower.id) for each in (-2, -4)] == [START, LOCAL_START]
        replica = cluster.replica(follower)
        replica.learn(END, END)  # A leader of an earlier release reports its local start.
        with pytest.raises(ApiError, match="the log is tiered"):
            await replica.truncate_as_follower(END + 10, replica.state.leader_epoch, is_whole=True)
        await cluster.stop(*cluster.machines)
        assert cluster.stored_starts() == {(START, START)}

    cluster.run(test)
