"""A cluster in virtual time whose power can fail, with the clients that tests of its recovery need."""

import asyncio
import random
from collections import Counter

from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.features import ELIGIBLE_LEADER_REPLICAS_VERSION
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.produce import ProduceRequest
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.clients import BY_NAME_PRODUCE, TOPIC, Client
from tests.faults.simulation.group_client import OF_ONE_GROUP, GroupClient
from tests.faults.simulation.stable_reads import stable_records
from tests.faults.simulation.transactional_producer import TransactionalProducer
from tests.support.virtual_cluster import DATA
from tests.support.virtual_topics import TopicCluster

LEDGER = "ledger"
DURABLE = {"log.flush.interval.messages": "1"}
WITHOUT_SYNCS = {"barnabas.transaction.sync.enable": "false"}
SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "metadata.max.idle.interval.ms": "5000",
    "barnabas.disk.reserved.bytes": "0",
}


class PowerCluster(TopicCluster):
    """`events` has one partition and `ledger` two. All nodes have all replicas."""

    def __init__(self, size, settings=None, *, seed=0, has_elr=True):
        properties = SETTINGS | {"min.insync.replicas": str(min(size, 2))} | (settings or {})
        super().__init__(size, properties, seed=seed, levels={ELIGIBLE_LEADER_REPLICAS_VERSION: int(has_elr)})
        self.rng = random.Random(seed)
        self.counts = Counter()
        self.loop.steps_max = 3_000_000

    def run(self, test):
        async def with_topics():
            ids = list(self.nodes)
            first, second, third = (ids[each:] + ids[:each] for each in range(3))
            await asyncio.gather(
                self.create(TOPIC, first),
                self.create(LEDGER, first, second),
                self.create(GROUP_METADATA_TOPIC, second),
                self.create(TRANSACTION_STATE_TOPIC, third),
            )
            self.write_back()
            async with asyncio.timeout(900):
                await test()

        super().run(with_topics)

    # Faults.

    def write_back(self, *logs, nodes=None):
        """Makes these logs durable, or everything."""
        for machine in map(self.nodes.get, nodes or self.nodes):
            for path in [f"{DATA}/{each}" for each in logs] or ["/"]:
                machine.disk.write_back(path)

    async def crash(self, *nodes, loses_power=True, keeps_some=False):
        """A power failure takes all unsynced data, unless it `keeps_some`: a random prefix of each file."""
        for machine in map(self.nodes.get, nodes or self.nodes):
            machine.disk._rng = self.rng if keeps_some else None
            machine.end(with_power=not loses_power)
        await asyncio.sleep(0.1)

    async def boot(self, *nodes, pause_s=0.0):
        machines = [self.nodes[each] for each in nodes or self.nodes]
        for machine in machines:
            machine.start()
            await asyncio.sleep(pause_s)
        await self.until(lambda: all(each.is_started for each in machines))

    async def restart(self, **options):
        await self.crash(**options)
        await self.boot()
        await self.until_healthy()

    # State.

    @property
    def running(self):
        return [each.node for each in self.machines if each.is_started]

    def all_partitions(self):
        return [each for node in self.running for _, _, each in node.quorum.cache.image.topics.partitions()]

    async def until_healthy(self):
        count = len(self.running)
        await self.until(
            lambda: all(
                each.has_leader and len(each.isr) == min(count, len(each.replicas)) for each in self.all_partitions()
            )
        )

    @property
    def adjustments(self):
        return "".join(each.broker.losses.describe_adjustments() for each in self.running)

    @property
    def unclean_elections(self):
        return max(each.election_counts.unclean_elections for each in self.running)

    def leader_log(self, topic, number=0):
        return self.nodes[self.partition(topic, number).leader].node.broker.replicas.find(topic, number).log

    # Clients.

    def client(self, kind=Client, **options):
        rng = random.Random(self.rng.random())
        return kind(self.loop, "client", "10.0.1.1", rng, [each.host for each in self.machines], **options)

    def group(self, name="billing"):
        return self.client(GroupClient, group=name)

    async def transactional_producer(self, dialect, name="bank"):
        """Its transactions never time out during a test."""
        options = {"transactional_id": name, "dialect": dialect, "timeout_ms": 900_000, "counts": self.counts}
        producer = self.client(TransactionalProducer, topic=LEDGER, **options)
        producer.request_timeout_s = 8.0
        await producer.begin()
        return producer

    async def write(self, values, client=None, **producer):
        """Writes a batch to `events`, and retries until it is written or out of order. Returns the result."""
        client = client or self.client()
        records = [Record(index, self.clock.wall_ms(), None, each) for index, each in enumerate(values)]
        part = ProduceRequest.PartitionProduceData(index=0, records=build_batch(records, **producer))
        topic = ProduceRequest.TopicProduceData(name=TOPIC, partition_data=[part])
        request = ProduceRequest(acks=-1, timeout_ms=3000, topic_data=[topic])
        while True:
            if response := await client.ask_leader(0, request, BY_NAME_PRODUCE):
                result = response.responses[0].partition_responses[0]
                if result.error_code in (ErrorCode.NONE, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER):
                    return result
            client.forget(0)
            await client.pause(0.5)

    async def read(self, topic=TOPIC, number=0):
        """Returns the committed values, once no transaction is open."""
        client, values, position = self.client(topic=topic), [], self.leader_log(topic, number).log_start_offset
        await self.until(lambda: (log := self.leader_log(topic, number)).last_stable_offset == log.log_end_offset, 20)
        while position < self.leader_log(topic, number).log_end_offset:
            fetched = await client.fetch(number, position, 1 << 20, 100, is_stable=True)
            if fetched is None or not fetched.records:
                await client.pause(0.2)
                continue
            records, position = stable_records(fetched, position)
            values += [bytes(each.value) for each in records]
        return values

    async def read_ledger(self):
        return [await self.read(LEDGER, number) for number in (0, 1)]


async def try_commit(group, offset, leader_epoch=-1, **member):
    part = OffsetCommitRequest.OffsetCommitRequestPartition(
        partition_index=0, committed_offset=offset, committed_leader_epoch=leader_epoch
    )
    topic = OffsetCommitRequest.OffsetCommitRequestTopic(name=TOPIC, partitions=[part])
    request = OffsetCommitRequest(group_id=group.group, topics=[topic], **member)
    response = await group.coordinator.ask(request, OffsetCommitResponse, OF_ONE_GROUP)
    return response is not None and group.coordinator.is_good(response.topics[0].partitions[0].error_code)
