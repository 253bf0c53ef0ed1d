"""Whole nodes in virtual time that back up to a store in memory."""

import asyncio
import random
from contextlib import nullcontext

from config.backup_secret import SECRET_KEY, parse_secret
from protocol.errors import ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.backup.chain import Chain
from storage.backup.data_objects import check_range
from storage.backup.opening import open_backup
from storage.remote.location import parse_url
from tests.faults.simulation.object_store import SimulatedStore
from tests.support.virtual_cluster import VirtualCluster
from tests.unit.broker.backup.full_comparison import compare_with_full_points

URL = "s3://bucket/backup"
SETTINGS = {
    "barnabas.backup.url": URL,
    "metadata.max.idle.interval.ms": "0",
    "replica.fetch.wait.max.ms": "2000",
    "controller.quorum.fetch.timeout.ms": "4000",
}


class BackupCluster(VirtualCluster):
    def __init__(self, size, settings=None, *, is_compared=True):
        super().__init__(size, SETTINGS | (settings or {}))
        self._is_compared = is_compared
        self.store = SimulatedStore(self.loop, random.Random(0))
        secret = (settings or {}).get(SECRET_KEY)
        self.view = open_backup(self.store.view(parse_url(URL)), secret and parse_secret(secret))
        self.chain = Chain(self.view)
        self.ids = {}
        for machine in self.machines:
            machine.store = self.store

    def run(self, test):
        with compare_with_full_points() if self._is_compared else nullcontext() as self.comparisons:
            super().run(test)

    @property
    def running(self):
        return [each for each in self.machines if each.is_started]

    def status(self, machine=None):
        return (machine or self.running[0]).node.broker.backup.status

    async def until_state(self, state, machine=None):
        await self.until(lambda: self.status(machine).state == state)
        return self.status(machine)

    async def until_backed_up(self):
        await asyncio.sleep(0.01)
        backup = self.running[0].node.broker.backup
        now_ms = backup._clock.wall_ms()
        # While it is starting, the time is from the store, and the previous process may have had a faster clock.
        await self.until(lambda: backup.status.state != "starting" and backup.status.current_ms > now_ms)

    async def ask(self, machine, request, version, response_type):
        client = await self.connect(machine)
        try:
            return await client.ask(request, version, response_type)
        finally:
            client.close()

    async def create(self, name, partitions=1, config=None, replicas=None):
        topic = CreateTopicsRequest.CreatableTopic(
            name=name,
            num_partitions=partitions,
            replication_factor=replicas or len(self.machines),
            configs=[CreateTopicsRequest.CreatableTopicConfig(name=k, value=v) for k, v in (config or {}).items()],
        )
        response = await self.ask(self.running[0], CreateTopicsRequest(topics=[topic]), 7, CreateTopicsResponse)
        assert not response.topics[0].error_code, response
        self.ids[name] = response.topics[0].topic_id
        await self.until(lambda: all(self.leader(name, each) for each in range(partitions)))

    def leader(self, topic, partition=0):
        for machine in self.running:
            replica = machine.node.broker.replicas.find(topic, partition)
            if replica is not None and replica.state.is_leader:
                return machine
        return None

    def log(self, topic, partition=0):
        return self.leader(topic, partition).node.broker.replicas.find(topic, partition).log

    async def produce(self, topic, value, partitions=(0,), key=None):
        """Sends one record to each of the partitions, which have the same leader."""
        await self.until(lambda: self.leader(topic, partitions[0]))
        records = build_batch([Record(0, self.clock.wall_ms(), key, value)])
        data = [ProduceRequest.PartitionProduceData(index=each, records=records) for each in partitions]
        topics = [ProduceRequest.TopicProduceData(name=topic, partition_data=data)]
        request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=topics)
        response = await self.ask(self.leader(topic, partitions[0]), request, 9, ProduceResponse)
        assert {each.error_code for each in response.responses[0].partition_responses} == {ErrorCode.NONE}

    def backup_of(self, topic, partition=0, number=None):
        return self.chain.state(number or self.chain.latest().number).partitions[self.ids[topic], partition]

    def records(self, topic, partition=0, number=None):
        backup, found = self.backup_of(topic, partition, number), []
        for each in backup.ranges:
            data = self.view.get_range(each.key, each.position, each.size)
            check_range(each, data)
            found += [record for batch in iter_batches(data) for record in batch.records()]
        return [each for each in found if each.offset >= backup.start_offset]

    def values(self, topic, partition=0, number=None):
        return [each.value for each in self.records(topic, partition, number)]

    def keys(self, prefix):
        return sorted(each.key for each in self.view.list(prefix))

    def requests_count(self):
        return sum(self.store.counts[f"store {verb}"] for verb in ("put", "create", "get", "list", "delete"))


def run(size=1, **settings):
    """Turns a coroutine function of a cluster into a test. Underscores in the settings stand for dots."""

    def decorate(scenario):
        def test():
            cluster = BackupCluster(size, {name.replace("_", "."): str(value) for name, value in settings.items()})
            cluster.run(lambda: scenario(cluster))

        return test

    return decorate
