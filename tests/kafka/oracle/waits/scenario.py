"""A cluster of two brokers, of either program. Broker 1 leads every partition, and broker 2 follows."""

import signal
import time
from enum import Enum

from protocol.errors import ErrorCode
from tests.kafka.conformance.client import Client
from tests.kafka.conformance.groups import alone
from tests.kafka.conformance.inventory import codes
from tests.kafka.conformance.records import batch
from tests.kafka.conformance.transactions import completed, partitions_to_add, producer
from tests.support.cluster import BROKER, COMBINED, Cluster
from tests.support.waiting import NEVER_MS, poll, wait_until

# No timer may end a wait, remove a member or notice the frozen follower.
TIMERS = (
    "broker.session.timeout.ms",
    "replica.lag.time.max.ms",
    "offsets.commit.timeout.ms",
    "share.coordinator.write.timeout.ms",
    "group.consumer.session.timeout.ms",
    "group.consumer.max.session.timeout.ms",
    "group.share.session.timeout.ms",
    "group.share.max.session.timeout.ms",
)
PROPERTIES = {
    **dict.fromkeys(TIMERS, str(NEVER_MS)),
    "min.insync.replicas": "2",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.consumer.assignment.interval.ms": "0",
    "group.share.assignment.interval.ms": "0",
    "auto.create.topics.enable": "false",
    "max.incremental.fetch.session.cache.slots": "100000",
    "log.retention.ms": "-1",
    "log.cleaner.dedupe.buffer.size": "8388608",
}
GROUP_LOG, TRANSACTION_LOG, SHARE_LOG = "__consumer_offsets", "__transaction_state", "__share_group_state"
TOPIC, SINK = "orders", "sink"
"""Requests read `TOPIC` and write `SINK`, so that the order of concurrent requests changes no answer."""
PARTITIONS, BATCHES, SEGMENT_BYTES = 3, 24, 6000
"""The last partition ends with an open transaction."""
BUSY_GROUP, IDLE_GROUP, CLASSIC_GROUP, CONSUMER_GROUP, SHARE_GROUP = "busy", "idle", "classic", "consumer", "share"
GROUPS = (BUSY_GROUP, IDLE_GROUP, CLASSIC_GROUP, CONSUMER_GROUP, SHARE_GROUP)
BUSY_PRODUCER, OPEN_PRODUCER, IDLE_PRODUCER = PRODUCERS = ("busy", "open", "idle")


class State(Enum):
    HEALTHY = "healthy"
    FROZEN = "with a frozen follower and pending writes"
    BELOW_MINIMUM = "below min.insync.replicas"


def build_batch(size, **options):
    return batch(bytes(size), timestamp=int(time.time() * 1000), **options)


def commit_values(group, offset, partition=0):
    partitions = [{"partition_index": partition, "committed_offset": offset}]
    return {"group_id": group, "topics": [{"name": TOPIC, "partitions": partitions}]}


def produce_values(topic, partition, records, acks=-1):
    data = [{"name": topic, "partition_data": [{"index": partition, "records": records}]}]
    return {"acks": acks, "timeout_ms": NEVER_MS, "topic_data": data}


class Scenario:
    def __init__(self, directory, *, is_kafka):
        self.cluster = Cluster(directory, (COMBINED, BROKER), PROPERTIES)
        for node in self.cluster.nodes.values():
            node.is_kafka = is_kafka
        self.client = Client(self.cluster.nodes[1].port, "")
        self.state = State.HEALTHY
        self.topic_ids = {}
        self.classic_member = {}

    def close(self):
        self.client.close()
        self.cluster.kill()

    def start(self):
        self.cluster.start()
        wait_until(lambda: len(self.client.quietly("Metadata", topics=[])["brokers"]) == 2, "both brokers are there")
        for name in (GROUP_LOG, TRANSACTION_LOG, SHARE_LOG, SINK):
            self.create(name, 1)
        self.create(TOPIC, PARTITIONS)
        for number in range(PARTITIONS * BATCHES):
            self.write(TOPIC, number % PARTITIONS, 100 + number * 397 % 1400)
        self._create_groups()
        self._create_transactions()

    def enter(self, state):
        self.state = state
        if state is State.FROZEN:
            self.cluster.nodes[2].send(signal.SIGSTOP)
            self._begin_write(GROUP_LOG, "OffsetCommit", 9, commit_values(BUSY_GROUP, 11))
            self._begin_write(GROUP_LOG, "OffsetCommit", 9, commit_values(BUSY_GROUP, 12, partition=1))
            self._begin_write(GROUP_LOG, "ConsumerGroupHeartbeat", 1, self._join_values("second"))
            self._begin_write(TRANSACTION_LOG, "AddPartitionsToTxn", 3, partitions_to_add(self._busy, (SINK, 0)))
            self._begin_write(TOPIC, "Produce", 9, produce_values(TOPIC, 0, build_batch(SEGMENT_BYTES - 100)))
        elif state is State.BELOW_MINIMUM:
            self._succeed("UnregisterBroker", 0, broker_id=2)
            for name in self.topic_ids:
                wait_until(lambda name=name: self._count_in_sync(name) == {1}, f"the ISR of {name} has shrunk")

    def create(self, name, partitions):
        topic = {
            "name": name,
            "num_partitions": -1,
            "replication_factor": -1,
            "assignments": [{"partition_index": index, "broker_ids": [1, 2]} for index in range(partitions)],
            "configs": [] if "__" in name else [{"name": "internal.segment.bytes", "value": str(SEGMENT_BYTES)}],
        }
        self._succeed("CreateTopics", 7, topics=[topic], timeout_ms=NEVER_MS)
        self.topic_ids[name] = self.client.await_topic(name, partitions)

    def write(self, topic, partition, size):
        self._succeed("Produce", 9, **produce_values(topic, partition, build_batch(size)))

    def _succeed(self, api, version, **values):
        """Repeats the request while a coordinator loads."""
        loading = {ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.NOT_COORDINATOR}
        answer = poll(
            lambda: self.client.quietly(api, version, **values), lambda it: loading.isdisjoint(codes(it)), api
        )
        assert not any(codes(answer)), answer
        return answer

    def _join_values(self, member_id):
        subscription = {"subscribed_topic_names": [TOPIC], "topic_partitions": [], "rebalance_timeout_ms": NEVER_MS}
        return {"group_id": CONSUMER_GROUP, "member_id": member_id, "member_epoch": 0, **subscription}

    def _create_groups(self):
        for group in (BUSY_GROUP, IDLE_GROUP, CLASSIC_GROUP, CONSUMER_GROUP):
            self._succeed("OffsetCommit", 9, **commit_values(group, 5))
        joined = alone(self.client, CLASSIC_GROUP, session_timeout_ms=NEVER_MS)
        self.classic_member = {name: joined[name] for name in ("generation_id", "member_id")}
        self._succeed("ConsumerGroupHeartbeat", 1, **self._join_values("first"))
        start = [{"topic_name": TOPIC, "partitions": [{"partition_index": 0, "start_offset": 3}]}]
        self._succeed("AlterShareGroupOffsets", 0, group_id=SHARE_GROUP, topics=start)

    def _create_transactions(self):
        self._busy, opened, idle = (producer(self.client, each, transaction_timeout_ms=NEVER_MS) for each in PRODUCERS)
        for who in (idle, opened):
            self._succeed("AddPartitionsToTxn", 3, **partitions_to_add(who, (TOPIC, PARTITIONS - 1)))
            identity = {name: who[name] for name in ("producer_id", "producer_epoch")}
            records = build_batch(500, base_sequence=0, is_transactional=True, **identity)
            values = produce_values(TOPIC, PARTITIONS - 1, records)
            self._succeed("Produce", 9, transactional_id=who["transactional_id"], **values)
            if who is idle:
                self._succeed("EndTxn", 3, committed=False, **who)
                completed(self.client, IDLE_PRODUCER)
        self.write(TOPIC, PARTITIONS - 1, SEGMENT_BYTES - 100)

    def _begin_write(self, log, api, version, values):
        """Sends a request, and waits until the leader has appended its records."""
        before = self._measure(log)
        self.client.start(api, version, **values)
        wait_until(lambda: self._measure(log) > before, f"{api} is appended")

    def _measure(self, topic):
        (directory,) = self.client.quietly("DescribeLogDirs", topics=[{"topic": topic, "partitions": [0]}])["results"]
        return directory["topics"][0]["partitions"][0]["partition_size"]

    def _count_in_sync(self, name):
        (topic,) = self.client.quietly("Metadata", topics=[{"name": name}])["topics"]
        return {len(each["isr_nodes"]) for each in topic["partitions"]}
