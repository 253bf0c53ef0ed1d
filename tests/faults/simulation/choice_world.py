"""Planted differences with tiering and the backup, from the alarm until after `barnabas cluster keep-replica`.

The checkers of `World` assume that all replicas are equal, so these seeds have a producer and checks of their own.
"""

import asyncio
import random
import re

from broker.backup.status import State
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.scenario import Scenario
from tests.support.choice_cluster import SHORT_LOCAL_RETENTION, TIERED, ChoiceCluster

COMMAND_RUNS_MAX = 5
RESERVED_BYTES = 1 << 20


def _list_named_offsets(text):
    ranges = re.findall(r"(\d+)(?: to (\d+))?", " ".join(re.findall(r"at these offsets: (.*)", text)))
    return {offset for first, last in ranges for offset in range(int(first), int(last or first) + 1)}


class ChoiceWorld(Scenario):
    def __init__(self, seed, log=None):
        self.rng = rng = random.Random(seed)
        settings = {"barnabas.disk.reserved.bytes": str(RESERVED_BYTES)}
        super().__init__(seed, ChoiceCluster(rng.choice((2, 3, 3)), settings, seed=seed), log)
        self._is_tiered = rng.random() < 0.75
        self._kept = {}
        """The values by offset: those that were acknowledged, and from the choice on those of the chosen side."""
        self._named = set()
        self._sequence = 0

    async def _main(self):
        cluster, rng = self.cluster, self.rng
        replicas = await self._prepare()
        log = cluster.leader_log(TOPIC)
        start_offset = max(cluster.log(each).local_start_offset for each in replicas)
        if rng.random() < 0.4:
            start_offset = max(start_offset, log.active.base_offset)
        offsets = sorted({rng.randrange(start_offset, log.log_end_offset) for _ in range(rng.randint(1, 3))})
        changed, chosen, tiered_end = rng.choice(replicas), rng.choice(replicas), log.tiered_end_offset
        self.say(f"node {changed} of {replicas} gets other records at {offsets}; tiered up to {tiered_end}")
        await cluster.make_difference(changed, *offsets)
        self.counts["planted differences"] += 1
        sides = {node: {each: cluster.read_local(node)[each] for each in offsets} for node in replicas}
        before = cluster.find_complete_point()
        older_point = cluster.read_restored(before)

        await self._wait_for_choice(sides, max(tiered_end, offsets[0]))
        self._kept |= sides[chosen]
        await self._check_first_ok_point(await self._choose(chosen, replicas))
        await asyncio.gather(self._write(10), self._strike())
        await self._check_end(replicas)
        if cluster.read_restored(before) != older_point:
            self.violation(f"point {before} has changed")

    async def _prepare(self):
        """Leaves records that are only tiered, also local, and only local. Returns the replicas."""
        cluster, rng = self.cluster, self.rng
        replicas = rng.sample(list(cluster.nodes), rng.randint(2, len(cluster.nodes)))
        await cluster.reassign(replicas)
        self._producer = cluster.client()
        self._producer_id, self._producer_epoch = await self._producer.begin_producing()
        await cluster.set(TIERED | {"local.retention.bytes": rng.choice((3000, -2))} if self._is_tiered else {})
        await self._write(rng.randint(8, 30), pause_s=0.1)
        await cluster.until_backed_up()
        await self._until_tiered()
        await cluster.set({"local.retention.bytes": -2})
        return replicas

    async def _until_tiered(self):
        if self._is_tiered:
            cluster = self.cluster
            await cluster.until(lambda: (log := cluster.leader_log(TOPIC)).tiered_end_offset >= log.active.base_offset)

    async def _write(self, batches, pause_s=0.3):
        for _ in range(batches):
            values = [b"%04d" % (self._sequence + each) * 40 for each in range(self.rng.randint(1, 3))]
            producer = {"producer_id": self._producer_id, "producer_epoch": self._producer_epoch}
            result = await self.cluster.write(values, self._producer, base_sequence=self._sequence, **producer)
            assert not result.error_code, f"sequence {self._sequence} is refused"
            self._kept.update(enumerate(values, self._sequence))
            self._sequence += len(values)
            self.counts["acknowledged"] += len(values)
            await self._producer.pause(pause_s)

    async def _strike(self):
        cluster, rng = self.cluster, self.rng
        await asyncio.sleep(rng.uniform(0, 1.5))
        kind, node = rng.choice(("kill", "power failure", "stop", "outage")), rng.choice(list(cluster.nodes))
        self.say(f"{kind} of {'the store' if kind == 'outage' else node}")
        self.counts["faults"] += 1
        if kind == "outage":
            cluster.store.begin_outage(rng.uniform(1, 10))
            return
        await (cluster.stop(cluster.nodes[node]) if kind == "stop" else cluster.crash(node, loses_power=kind != "kill"))
        await cluster.boot(node)
        await cluster.until_healthy()

    async def _wait_for_choice(self, sides, tiered_end):
        cluster = self.cluster
        await cluster.set(SHORT_LOCAL_RETENTION)
        await asyncio.gather(self._write(10), self._strike())
        await asyncio.sleep(3)
        for node, values in sides.items():
            if not values.items() <= cluster.read_local(node).items():
                self.violation(f"node {node} has lost its side before the choice")
            if cluster.log(node).tiered_end_offset > tiered_end:
                self.violation(f"records from {tiered_end} on were tiered before the choice")
        if not cluster.list_differences():
            self.violation("the alarm has ended before the choice")

    async def _choose(self, chosen, replicas):
        """Repeats the command as its errors advise. Returns the writes and faults that may still be going on."""
        cluster, rng = self.cluster, self.rng
        full = [each for each in replicas if rng.random() < 0.2]
        self.say(f"node {chosen} is chosen; the disks of {full} are nearly full")
        for node in full:
            cluster.limit_free_space(node, 2 * RESERVED_BYTES)
        meanwhile = asyncio.gather(self._write(5), *([self._strike()] if rng.random() < 0.5 else []))
        options = []
        for _ in range(COMMAND_RUNS_MAX):
            result = await cluster.keep(chosen, *options)
            self.say(f"keep-replica {options} exits with {result.code}: {result.stderr}")
            self._named |= _list_named_offsets(result.stderr)
            self.counts["discarded logs"] += sum(each["result"] == "discarded" for each in result.rows)
            if not result.code:
                return meanwhile
            if "--discard" in result.stderr:
                options = ["--discard"]
            else:
                await meanwhile
                await asyncio.sleep(5)
        raise AssertionError(f"there is no way out: {result.stderr}")

    async def _check_first_ok_point(self, meanwhile):
        await self.cluster.until(lambda: State.OK in self.cluster.list_backup_states())
        restored = self.cluster.read_restored()
        self.counts["restored points"] += 1
        await meanwhile
        self._check_records("a restore after the choice", restored, restored)

    async def _check_end(self, replicas):
        cluster = self.cluster
        await cluster.until_healthy()
        assert set(cluster.partition(TOPIC).replicas) == set(replicas), cluster.partition(TOPIC)
        if self._is_tiered:
            await cluster.until(lambda: all(len(cluster.log(each).segments) == 1 for each in replicas))
        await cluster.until_backed_up()
        self.counts["restored points"] += 1
        self._check_records("the last restore", cluster.read_restored(), self._kept)
        self._check_records("a consumer", dict(enumerate(await cluster.read())), self._kept)
        saved = {pair for node in replicas for each in cluster.read_strays(node) for pair in each.items()}
        if lost := sorted(each for each in self._named if (each, self._kept[each]) not in saved):
            self.violation(f"no stray log has the kept records at {lost}")
        self.counts["named offsets"] += len(self._named)
        # A broker that was down when the command ended drops its report with its next check.
        await cluster.until(lambda: not cluster.list_differences(), 20)

    def _check_records(self, reader, found, offsets):
        wrong = [each for each in offsets if found.get(each) != self._kept[each]]
        if unnamed := [each for each in wrong if each not in self._named or each not in found]:
            self.violation(f"{reader} lacks the kept records at {unnamed}, and the command has not named them")
