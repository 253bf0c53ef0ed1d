"""A cluster in virtual time with small segments, and ways to damage them."""

import asyncio
import inspect

from protocol.errors import ErrorCode
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.power_cluster import PowerCluster
from tests.support.requests_in_memory import TOPIC_RESOURCE

VALUES = [b"%03d" % number * 60 for number in range(30)]
"""Eight of them fill a segment."""
SETTINGS = {
    "log.index.interval.bytes": "256",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "1000",
    "log.flush.offset.checkpoint.interval.ms": "1000",
    "log.segment.delete.delay.ms": "1000",
    "log.cleaner.backoff.ms": "1000",
    "log.cleaner.min.cleanable.ratio": "0.01",
    "log.cleaner.dedupe.buffer.size": "2097152",
    "leader.imbalance.check.interval.seconds": "2",
}


class RepairCluster(PowerCluster):
    """Node 1 is the preferred leader of `events`."""

    def __init__(self, size=3, settings=None, *, seed=0):
        super().__init__(size, SETTINGS | (settings or {}), seed=seed)

    async def set(self, settings, topic=TOPIC):
        await self.configure(TOPIC_RESOURCE, topic, {"internal.segment.bytes": 2048, **settings})
        await asyncio.sleep(1)

    async def fill(self):
        await self.set({})
        client = self.client()
        for value in VALUES:
            await self.write([value], client)
        await asyncio.sleep(2)

    async def put(self, key, value, *further):
        """Makes one attempt, and returns its error code. Further pairs go into the same batch."""
        pairs = enumerate([(key, value), *further])
        records = build_batch([Record(offset, self.clock.wall_ms(), *pair) for offset, pair in pairs])
        part = ProduceRequest.PartitionProduceData(index=0, records=records)
        topic = ProduceRequest.TopicProduceData(name=TOPIC, partition_data=[part])
        request = ProduceRequest(acks=-1, timeout_ms=3000, topic_data=[topic])
        response = await self.ask(request, 9, ProduceResponse, self.partition(TOPIC).leader)
        return ErrorCode(response.responses[0].partition_responses[0].error_code)

    async def fetch(self, offset):
        """Returns the error code and the offsets of one fetch."""
        wanted = FetchRequest.FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=1 << 20)
        request = FetchRequest(topics=[FetchRequest.FetchTopic(topic=TOPIC, partitions=[wanted])])
        response = await self.ask(request, 12, FetchResponse, self.partition(TOPIC).leader)
        data = response.responses[0].partitions[0]
        return data.error_code, [each.base_offset for each in iter_batches(data.records or b"")]

    async def reassign(self, replicas):
        cls = AlterPartitionReassignmentsRequest
        topic = cls.ReassignableTopic(name=TOPIC, partitions=[cls.ReassignablePartition(replicas=replicas)])
        await self.ask(cls(timeout_ms=5000, topics=[topic]), 0, AlterPartitionReassignmentsResponse)
        await self.until(lambda: list(self.partition(TOPIC).replicas) == replicas)

    def log(self, node, topic=TOPIC):
        return self.nodes[node].node.broker.replicas.find(topic, 0).log

    def folder(self, node, topic=TOPIC):
        return Folder(self.nodes[node].disk, f"/data/{topic}-0")

    def save_disk(self, node):
        disk = self.nodes[node].disk
        return {path: disk.read_bytes(path) for path in disk.file_paths("/data")}

    def restore_disk(self, node, saved):
        """Puts a stopped machine back to a snapshot from `save_disk`."""
        disk = self.nodes[node].disk
        disk.remove_tree("/data")
        for path, data in saved.items():
            disk.make_dirs(path.rpartition("/")[0])
            disk.write_bytes(path, data)
        disk.write_back()
        disk.power_cut()

    def safeguards(self, node):
        return {each.reason for each in self.nodes[node].node.broker.replicas.safeguards.listed()}

    async def scrub(self):
        for machine in self.machines:
            if machine.is_started:
                machine.scrub()
        await asyncio.sleep(0.1)
        await self.until(lambda: not any(each.broker.scrubber.status().is_running for each in self.running))

    async def damage(self, state, change, node=1):
        """Calls `change` while the node is running, killed or stopped, and waits until node 1 leads again."""
        if state == "killed":
            await self.crash(node, loses_power=False)
        elif state == "stopped":
            await self.stop(self.nodes[node])
        change()
        if state != "running":
            await self.boot(node)
            await self.until_healthy()
            await self.until(lambda: self.partition(TOPIC).leader == 1)


class Folder:
    """Files are given by their number among those with the suffix."""

    def __init__(self, disk, path):
        self.disk, self.path = disk, path

    def files(self, suffix=".log"):
        return [f"{self.path}/{name}" for name in self.disk.list_dir(self.path) if name.endswith(suffix)]

    def content(self):
        return b"".join(map(self.disk.read_bytes, self.files()))

    def table(self):
        values = {each.key: each.value for batch in iter_batches(self.content()) for each in batch.records()}
        return {key: value for key, value in values.items() if value is not None}

    def change(self, number, change, suffix=".log"):
        path = self.files(suffix)[number]
        self.disk.tamper(path, change(self.disk.read_bytes(path)))

    def flip(self, number, position=600, mask=1, suffix=".log"):
        def flipped(data):
            changed = bytearray(data)
            changed[position] ^= mask
            return changed

        self.change(number, flipped, suffix)

    def delete(self, number):
        prefix = self.files()[number].removesuffix("log")
        for path in self.files(""):
            if path.startswith(prefix):
                self.disk.tamper(path, None)

    def delete_all(self, suffix):
        for path in self.files(suffix):
            self.disk.tamper(path, None)


def on_cluster(size=3, settings=None, cluster_type=RepairCluster):
    """Runs an async test on a new cluster, which it gets as its first argument."""

    def decorate(test):
        def run(**arguments):
            cluster = cluster_type(size, settings)
            cluster.run(lambda: test(cluster, **arguments))

        run.__signature__ = inspect.Signature(list(inspect.signature(test).parameters.values())[1:])
        return run

    return decorate
