"""A node starts on a file-by-file copy of a busy node's directory, as tar or rsync without --delete make it.

The node has a topic with retention, a compacted one, and transactions. A copy has to serve them, or name a remedy after
which it does. If the last pass was made after a clean stop, it has to serve exactly what the original did.
"""

import asyncio
import random
from itertools import count

import pytest

from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from storage.checkpoints import RECOVERY_POINT_CHECKPOINT, decode_offsets
from tests.faults.repair.cluster import RepairCluster, on_cluster
from tests.faults.simulation.clients import valid_batches
from tests.faults.simulation.power_cluster import DURABLE, LEDGER
from tests.faults.simulation.repair import run_fsck
from tests.faults.simulation.transaction_history import Outcome
from tests.faults.simulation.transactional_producer import NEWER
from tests.support.node_in_memory import Disk
from tests.support.virtual_cluster import DATA

PARTITIONS = [("events", 0), ("expiring", 0), (LEDGER, 0), (LEDGER, 1)]
PASSES = [("running",), ("running", "running"), ("running", "stopped"), ("stopped", "running")]
"""The state of the node during each pass."""
SEEDS = [
    2,
    *(pytest.param(each, marks=pytest.mark.extended) for each in (0, 1, 3, 4, 5, 6, 7)),
    *(pytest.param(each, marks=pytest.mark.long) for each in range(8, 100)),
]
SETTINGS = {
    "metadata.log.segment.ms": "2000",
    "metadata.log.max.record.bytes.between.snapshots": "1024",
    "metadata.max.idle.interval.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "700",
}


class CopiedNode(RepairCluster):
    def __init__(self, seed):
        self.choices = random.Random(seed)
        super().__init__(1, SETTINGS | self.choices.choice(({}, DURABLE)))
        self.machine = self.nodes[1]
        self.copy = Disk()
        self.copy.inode_number = 2
        self.numbers = count()
        self.is_busy = False

    async def prepare(self):
        await self.create("expiring", [1])
        await self.set({"retention.bytes": 6000}, "expiring")
        await self.set({"cleanup.policy": "compact"})
        await self.set({"internal.segment.bytes": 1024}, LEDGER)

    async def work(self, rounds_min):
        producer = await self.transactional_producer(NEWER)
        while self.is_busy or rounds_min > 0:
            rounds_min -= 1
            number = next(self.numbers)
            is_commit = number % 3 > 0
            assert not await self.put(b"%d" % self.choices.randrange(6), b"%04d" % number * 70)
            assert not await self.produce("expiring", size=400)
            for partition in (0, 1):
                await producer.send(partition, [b"%04d" % number if is_commit else b"aborted"])
            assert await producer.end(is_commit=is_commit) is Outcome.OK
            await asyncio.sleep(0.2)

    async def copy_folder(self, path):
        source = self.machine.disk
        self.copy.make_dirs(path)
        names = source.list_dir(path)
        if self.choices.random() < 0.5:
            self.choices.shuffle(names)
        for each in (f"{path}/{name}" for name in names):
            await asyncio.sleep(self.choices.choice((0,) * 30 + (0.02, 0.1, 0.3, 1.5)))
            if source.is_dir(each):
                await self.copy_folder(each)
            elif source.exists(each):
                self.copy.write_bytes(each, source.read_bytes(each))

    async def make_pass(self, state):
        if not self.machine.is_alive:
            await self.boot()
            await self.until_healthy()
        await self.work(self.choices.randrange(10, 25))
        if state == "stopped":
            await self.stop(self.machine)
            await self.copy_folder(DATA)
            return
        self.is_busy = True
        work = asyncio.ensure_future(self.work(0))
        await self.copy_folder(DATA)
        self.is_busy = False
        await work

    def stored_batches(self):
        """Returns the batches of the partitions that neither retention nor compaction changes."""
        paths = [each for each in self.copy.file_paths(DATA) if f"{DATA}/{LEDGER}-" in each and each.endswith(".log")]
        return {
            (path.split("/")[2], batch.base_offset, batch.crc)
            for path in paths
            for batch in valid_batches(self.copy.read_bytes(path))
        }

    def fsck(self):
        plan, failed = run_fsck(self.machine, self.choices, self.clock.wall_ms(), is_only_replica=True)
        assert not plan.left and not failed

    async def start_on_copy(self):
        """Returns the remedies that the node has named, and that were applied."""
        machine = self.machine
        machine.disk = self.copy
        remedies = []
        machine.start()
        await self.until(lambda: machine.is_started or not machine.is_alive)
        if not machine.is_started:
            assert "fsck --repair" in machine.start_failures[-1]
            remedies.append(machine.start_failures[-1])
            self.fsck()
            await self.start(machine)
        if refused := [str(each) for each in machine.node.directories.corrupt.values()]:
            assert all("fsck --repair" in each for each in refused)
            remedies += refused
            await self.damage("stopped", self.fsck)
        await self.until_healthy()
        await self.scrub()
        while blocked := [each for each in machine.node.broker.replicas.safeguards.listed() if each.blockage]:
            first = blocked[0]
            assert first not in remedies, "its remedy has not helped"
            remedies.append(first)
            if first.subject == "expiring-0":
                await self.trim("expiring", first.blockage.trim_offset)
            else:
                await self.damage("stopped", self.fsck)
            await self.scrub()
        return remedies

    async def trim(self, topic, offset):
        part = DeleteRecordsRequest.DeleteRecordsPartition(partition_index=0, offset=offset)
        topics = [DeleteRecordsRequest.DeleteRecordsTopic(name=topic, partitions=[part])]
        response = await self.ask(DeleteRecordsRequest(topics=topics, timeout_ms=5000), 2, DeleteRecordsResponse)
        assert not response.topics[0].partitions[0].error_code
        await asyncio.sleep(3)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_copy_serves_or_names_a_remedy_that_works(seed):
    node = CopiedNode(seed)
    passes = PASSES[seed % len(PASSES)]

    async def test():
        await node.prepare()
        for state in passes:
            await node.make_pass(state)
        if passes[-1] == "stopped":
            await node.boot()
        await asyncio.sleep(5)
        original = [await node.read(*each) for each in PARTITIONS]
        table = node.folder(1).table()
        await node.stop(node.machine)
        copied = node.stored_batches()
        recorded_ends = decode_offsets(node.copy.read_bytes(f"{DATA}/{RECOVERY_POINT_CHECKPOINT}"))

        remedies = await node.start_on_copy()
        await asyncio.sleep(5)
        found = [await node.read(*each) for each in PARTITIONS]
        assert node.stored_batches() >= copied
        assert all(node.leader_log(*each).log_end_offset >= recorded_ends[each] for each in PARTITIONS)
        assert found[0] == sorted(set(found[0]))
        for values, committed in zip(found[2:], original[2:], strict=True):
            assert values == [each for each in committed if each in values]
        if passes[-1] == "stopped":
            assert found[1:] == original[1:] and node.folder(1).table() == table
            assert not remedies and node.safeguards(1) <= {"leftover-segment"}

        await node.work(3)
        assert len(await node.read(LEDGER)) == len(found[2]) + 2

    node.run(test)


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.extended)])
@pytest.mark.parametrize("number", [0, 1, None], ids=["first segment", "second segment", "no segment"])
def test_a_compaction_while_a_segment_is_copied_leaves_no_silent_gap(size, number):
    @on_cluster(size)
    async def test(cluster):
        await cluster.set({"cleanup.policy": "compact", "min.compaction.lag.ms": 10**9})
        checkpoints = {path: data for path, data in cluster.save_disk(1).items() if path.count("/") == 2}
        for key in range(30):
            assert not await cluster.put(b"%d" % min(key, 20), bytes(180))
        await asyncio.sleep(2)
        folder = cluster.folder(1)
        table = folder.table()
        last_copied = "" if number is None else folder.files()[number]
        before = {each: folder.disk.read_bytes(each) for each in folder.files("") if each <= last_copied}
        await cluster.set({"min.compaction.lag.ms": 0, "internal.segment.bytes": 100_000})
        await cluster.until(lambda: len(folder.files()) == 2 and not folder.files((".deleted", ".swap")))
        after = {path: data for path, data in cluster.save_disk(1).items() if path.count("/") > 2}
        await cluster.damage("killed", lambda: cluster.restore_disk(1, checkpoints | after | before))
        for state in ("running", "killed", "stopped"):
            await cluster.damage(state, lambda: None)
            if size == 1 and number is not None:
                await cluster.until(lambda: cluster.safeguards(1) == {"records-missing"}, 10)
                assert cluster.log(1).holes
            else:
                await cluster.until(lambda: not cluster.log(1).needs_repair)
                assert folder.table() == table
        if cluster.log(1).holes:
            await cluster.damage("stopped", lambda: run_fsck(cluster.nodes[1], random.Random(0), 0))
            await cluster.scrub()
            assert not cluster.log(1).holes and not cluster.safeguards(1)

    test()
