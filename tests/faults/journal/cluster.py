"""A cluster in virtual time whose journals keep their entries until a test or a release asks for a checkpoint."""

import asyncio

from broker.environment.environment import JournalOptions
from protocol.extensions.files import JOURNAL_FOLDER, KEPT_JOURNAL_PREFIX, OUTDATED_VOTER
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from storage.journal.replay import read_journal
from tests.faults.repair.cluster import RepairCluster
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.power_cluster import DURABLE
from tests.support.virtual_cluster import DATA

PARTITION = TopicPartition(TOPIC, 0)
FOLDER = f"{DATA}/{JOURNAL_FOLDER}"
GUARD = f"{DATA}/{OUTDATED_VOTER}"
OPTIONS = JournalOptions(file_bytes=512 << 10, rounds_max=4, checkpoint_interval_s=600.0)


class JournalCluster(RepairCluster):
    def __init__(self, size=1, settings=None, *, seed=0, options=OPTIONS):
        super().__init__(size, DURABLE | (settings or {}), seed=seed)
        self.acknowledged = []
        for machine in self.machines:
            machine.journal = options

    def journals(self, node=1):
        return self.nodes[node].node.broker.replicas.journals

    async def add(self, count=1, key=None):
        """Writes records to `events`, one after the other, and remembers them."""
        for _ in range(count):
            value = b"%04d" % len(self.acknowledged) * 25
            for _ in range(50):
                if not await self.put(key, value):
                    break
                await asyncio.sleep(0.2)
            else:
                raise AssertionError("the partition rejects writes")
            self.acknowledged.append(value)

    async def add_entries(self, *nodes, key=None):
        """Writes until the newest records of `events` are only in the journal of each of these nodes."""
        for _ in range(20):
            await self.add(key=key)
            await asyncio.sleep(0.1)
            logs = [self.log(each) for each in nodes or self.nodes]
            if all(log.recovery_point + 2 < log.synced_end for log in logs):
                return
        raise AssertionError("the journal takes no entries")

    async def on_node(self, node, coroutine):
        return await self.loop.live(self.nodes[node].life, coroutine)

    async def checkpoint(self, node=1):
        async def release():
            async with self.journals(node).release([PARTITION]):
                pass

        await self.on_node(node, release())

    def has_live_entries(self, node=1):
        journal = read_journal(self.nodes[node].disk, DATA)
        return journal is not None and bool(journal.entries)

    def kept_files(self, node=1):
        machine = self.nodes[node]
        names = [name for directory in machine.directories for name in machine.disk.list_dir(directory)]
        return [name for name in names if name.startswith(KEPT_JOURNAL_PREFIX)]

    def stored_values(self, node, folder):
        disk = self.nodes[node].disk
        segments = [path for path in disk.file_paths(folder) if path.endswith(".log")]
        batches = iter_batches(b"".join(map(disk.read_bytes, segments)))
        return [bytes(record.value) for batch in batches for record in batch.records()]

    def assert_online(self):
        assert all(each.is_started and not each.node.directories.offline for each in self.machines)

    async def cut_power_and_check(self, expected=None):
        """All nodes lose all unsynced data. No record may be lost, and nothing may look like a loss."""
        self.assert_online()
        await self.restart()
        assert not any(map(self.kept_files, self.nodes))
        assert await self.read() == (self.acknowledged if expected is None else expected)
        assert not self.unclean_elections and not self.adjustments
