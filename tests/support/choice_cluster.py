"""A cluster in virtual time with tiered storage and a backup, whose replicas can be given different records."""

import random

from broker.backup.status import State
from config.properties import load_node_config
from protocol.records.batch import iter_batches
from restore.plan import Mode
from restore.planning import RestoreOptions
from restore.restoring import restore
from storage.backup.chain import Chain
from storage.remote.location import parse_url
from tests.faults.repair.cluster import Folder, RepairCluster
from tests.faults.repair.other_records import change_value
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.machine import MachineRandom
from tests.faults.simulation.object_store import SimulatedStore
from tests.faults.simulation.plan import BACKUP_URL
from tests.support.memory_files import MemoryFiles
from tests.support.virtual_cluster import DATA
from tests.support.virtual_commands import run_command

SETTINGS = {
    "barnabas.backup.url": BACKUP_URL,
    "barnabas.backup.interval.ms": "2000",
    "barnabas.tiered.url": "s3://simulation/tiered",
    "remote.log.manager.task.interval.ms": "1000",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
    "log.flush.interval.messages": "1",
}
TIERED = {"remote.storage.enable": "true"}
SHORT_LOCAL_RETENTION = {"local.retention.bytes": 1}


def read_folder(disk, path):
    """Returns the values by offset."""
    batches = iter_batches(Folder(disk, path).content())
    return {each.offset: bytes(each.value) for batch in batches for each in batch.records()}


class ChoiceCluster(RepairCluster):
    def __init__(self, size=2, settings=None, *, seed=0):
        super().__init__(size, SETTINGS | (settings or {}), seed=seed)
        self.store = SimulatedStore(self.loop, random.Random(seed))
        self._backup = self.store.view(parse_url(BACKUP_URL))
        for machine in self.machines:
            machine.store = self.store

    async def make_difference(self, node, *offsets):
        for offset in offsets:
            change_value(self.nodes[node].disk, self.log(node), offset)
        await self.scrub()
        await self.until(self.list_differences)

    async def keep(self, node, *options):
        return await run_command(self, "cluster", "keep-replica", node, "--yes", *options)

    def limit_free_space(self, node, size):
        disk = self.nodes[node].disk
        disk.capacity_bytes = disk.used_bytes() + size

    def list_differences(self):
        return [each for node in self.running for each in node.broker.repairs.list_differences()]

    def list_backup_states(self):
        return [each.broker.backup.status.state for each in self.running]

    def find_complete_point(self):
        """Returns the newest one. A broker that stops writes an incomplete one."""
        return Chain(self._backup).latest().last_complete

    async def until_backed_up(self):
        """Asks the store, because a restarted broker takes the backup's age from its clock, which may be off."""

        def has_all_records():
            log = self.leader_log(TOPIC)
            backup = Chain(self._backup).state(self.find_complete_point()).partitions.get((log.topic_id, 0))
            return backup is not None and backup.end_offset == log.log_end_offset

        await self.until(lambda: set(self.list_backup_states()) == {State.OK} and has_all_records())

    def read_local(self, node):
        return read_folder(self.nodes[node].disk, f"{DATA}/{TOPIC}-0")

    def read_strays(self, node):
        disk = self.nodes[node].disk
        return [read_folder(disk, f"{DATA}/{name}") for name in disk.list_dir(DATA) if name.endswith("-stray")]

    def read_restored(self, point=None):
        """Restores a fork, which has the tiered records on its disk too, and leaves the stores as they are."""
        properties = self.machines[0].properties | {"barnabas.backup.url": ""}
        config = load_node_config(overrides=[f"{key}={value}" for key, value in properties.items()]).config
        disk = MemoryFiles()
        restore(
            self._backup,
            [(config, disk)],
            RestoreOptions(
                Mode.FORK, point=point or self.find_complete_point(), brokers=[1], fork_url="s3://simulation/fork"
            ),
            MachineRandom(random.Random(0)),
            self.clock.wall_ms(),
            open_tiered_store=lambda location, _: self.store.view(location),
        )
        return read_folder(disk, f"{DATA}/{TOPIC}-0")
