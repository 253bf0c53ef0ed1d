"""A cluster in virtual time whose disks return to snapshots, and an operator who follows the printed remedies."""

import asyncio
import re

from fsck.history.planning import plan_choice, read_facts
from fsck.history.steps import apply_plan
from protocol.records.batch import iter_batches
from tests.faults.repair.cluster import SETTINGS, Folder, RepairCluster
from tests.faults.simulation.power_cluster import PowerCluster
from tests.support.virtual_cluster import DATA, DYNAMIC, format_new_disk

IDLE_RECORDS = {"metadata.max.idle.interval.ms": "500"}


class SnapshotCluster(RepairCluster):
    def __init__(self, settings=None, *, is_dynamic=False, **options):
        PowerCluster.__init__(self, 3, SETTINGS | IDLE_RECORDS | (settings or {}), **options)
        for machine in self.machines if is_dynamic else ():
            machine.reconfigure(DYNAMIC)
            format_new_disk(machine, b"1" * 16 if machine.id == 1 else None)

    def save_device(self, node):
        """Like `save_disk`, for a hypervisor's snapshot, which lacks the page cache."""
        disk = self.nodes[node].disk
        synced = {path: disk.durable_bytes(path) for path in disk.file_paths(DATA)}
        return {path: data for path, data in synced.items() if data is not None}

    def run(self, test):
        async def with_voters():
            await self.until(lambda: all(len(each.quorum.raft.voters) == 3 for each in self.running))
            await test()

        super().run(with_voters)


def keep_history(cluster, side, *nodes, imported=None):
    """Runs the command on these stopped nodes, or on all."""
    for machine in cluster.machines:
        if not nodes or machine.id in nodes:
            facts = read_facts(machine.disk, [DATA])
            plan = plan_choice(facts, side, imported)
            apply_plan(machine.disk, facts, plan, machine._random.uuid, cluster.clock.wall_ms())


def list_offered_nodes(message):
    return [int(each) for each in re.findall(rf"`barnabas keep-history (\d+) {DATA}`", message)]


async def refusal(cluster, node):
    """Starts a node that must fail, and returns its message."""
    machine = cluster.nodes[node]
    machine.start()
    await cluster.until(lambda: machine.is_started or not machine.is_alive)
    assert not machine.is_alive
    await asyncio.sleep(0.1)
    return machine.start_failures.pop()


def read_values(cluster, node, pattern="events-0"):
    """Returns the values in the folders whose names match."""
    disk = cluster.nodes[node].disk
    contents = [Folder(disk, f"{DATA}/{each}").content() for each in disk.list_dir(DATA) if re.fullmatch(pattern, each)]
    batches = [batch for each in contents for batch in iter_batches(each, partial_tail=True)]
    return [bytes(record.value) for batch in batches for record in batch.records()]


async def check_equal_replicas(cluster):
    await cluster.until_healthy()
    await asyncio.sleep(2)
    assert len(cluster.running) == len(cluster.machines)
    images = [each.quorum.cache.image for each in cluster.running]
    assert all(each.topics.by_id.keys() == images[0].topics.by_id.keys() for each in images)
    for topic, index, partition in images[0].topics.partitions():
        path = f"{DATA}/{topic.name}-{index}"
        assert len({Folder(cluster.nodes[each].disk, path).content() for each in partition.replicas}) == 1, path


async def make_two_histories(cluster):
    """Node 3 has `old` and the topic `before`. The others run, with `new` and the topic `after`."""
    await cluster.write([b"both"])
    saved = {each: cluster.save_disk(each) for each in (1, 2)}
    await cluster.create("before", [3, 1, 2])
    for _ in range(3):
        await cluster.write([b"old"])
    await cluster.crash(loses_power=False)
    for node, files in saved.items():
        cluster.restore_disk(node, files)
    await cluster.boot(1, 2)
    await cluster.create("after", [1, 2])
    for _ in range(3):
        await cluster.write([b"new"])
