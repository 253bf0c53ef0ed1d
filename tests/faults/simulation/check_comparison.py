"""The comparison of replicas raises no alarm, whatever the faults. At the end it finds a planted difference."""

import random
from contextlib import contextmanager
from unittest.mock import patch

from broker.repair.comparison.differences import Differences
from broker.repair.comparison.search import Search
from tests.faults.repair.other_records import change_value
from tests.faults.simulation.check import Check, all_replicas_of, running

FIND_S = 60.0
SCHEDULED_SHARE = 0.2
"""The other seeds request a scrub, because waiting for the next one takes more CPU time."""


def _is_about(difference, planted):
    *place, node = planted
    return [difference.topic, difference.partition, difference.offset] == place and (node,) in difference.sides


class ComparisonCheck(Check):
    """It also serves `PowerWorld`."""

    _planted = ()
    """The topic, partition, offset and node of each planted difference."""

    @contextmanager
    def listening(self):
        """Sees every alarm, however short. It also makes the ranges small enough for simulated logs."""
        take, store, counts = Search.take, Differences._set, self.world.counts

        def storing(differences, difference):
            if not self._planted:
                self.violation(f"{differences._own_id} reports {difference.describe()}")
            store(differences, difference)

        def taking(search, own, other):
            counts["reads that compare replicas"] += 1
            take(search, own, other)

        with (
            patch("storage.damage.digests.RANGE_BYTES_MIN", 4096),
            patch("broker.repair.comparison.search.SMALL_RANGE_BYTES", 1024),
            patch.object(Search, "take", taking),
            patch.object(Differences, "_set", storing),
        ):
            yield

    def _list_differences(self):
        return [
            (machine, each)
            for machine, node in running(self.world.brokers, with_damaged=True)
            if machine.is_started
            for each in node.broker.repairs.list_differences()
        ]

    async def plant_difference(self):
        """Changes a random record of a random replica, and expects exactly that to be reported. The other checks must
        have ended. If retention or compaction reaches the record first, it chooses another."""
        rng = random.Random(self.world.seed + 3)
        while (choice := self._choose_record(rng)) is not None:
            machine, replica, offset = choice
            self.world.say(f"{machine} gets another record at {offset} of {replica.topic_partition}")
            self._planted += ((*replica.topic_partition, offset, machine.id),)
            change_value(machine.disk, replica.log, offset)
            if await self._expect_report(machine, replica, offset, is_requested=rng.random() >= SCHEDULED_SHARE):
                self.world.counts["planted differences"] += 1
                return

    async def _expect_report(self, machine, replica, offset, *, is_requested):
        world = self.world
        end_s = world.loop.now + FIND_S
        if is_requested:
            for each, _ in running(world.brokers):
                each.scrub()
        while not any(_is_about(each, self._planted[-1]) for _, each in self._list_differences()):
            if offset not in self._find_comparable(replica):
                return False
            if world.loop.now > end_s:
                self.violation(f"nobody reports {offset} of {replica.topic_partition} on {machine}")
                break
            await world.sleep(0.1)
        for reporter, each in self._list_differences():
            if not any(_is_about(each, planted) for planted in self._planted):
                self.violation(f"{reporter} reports {each}, not {offset} of {replica.topic_partition} on {machine}")
        return True

    def _find_comparable(self, replica):
        """Returns the offsets that all in-sync replicas have as they were written."""
        nodes = {machine.id: node for machine, node in running(self.world.brokers)}
        own_id = replica.state.local_id
        known = nodes[own_id].broker.replicas.registration(replica) if own_id in nodes else None
        if known is None or replica.is_stopped or own_id not in known.isr or len(known.isr) < 2:
            return range(0)
        replicas = [each in nodes and nodes[each].broker.replicas.find(*replica.topic_partition) for each in known.isr]
        if not all(replicas):
            return range(0)
        logs = [each.log for each in replicas]
        # The cleaner's position moves only after its pass, and it leaves the active segment alone.
        starts = [each.active.base_offset if each.may_have_gaps else each.local_start_offset for each in logs]
        return range(max(*starts, replica.log.local_start_offset), min(each.high_watermark for each in logs))

    def _choose_record(self, rng):
        replicas = [(machine, each) for machine, node in running(self.world.brokers) for each in all_replicas_of(node)]
        for machine, replica in rng.sample(replicas, len(replicas)):
            if any(each[:2] == replica.topic_partition for each in self._planted):
                continue  # A partition reports only its first difference.
            offsets = self._find_comparable(replica)
            batches = [
                batch
                for segment in (replica.log.segments if offsets else ())
                for batch in segment.intact_batches(0)
                if batch.base_offset in offsets and batch.last_offset in offsets
                if not (batch.compression or batch.is_control)
            ]
            if batches and (records := [each for each in rng.choice(batches).records() if each.value]):
                return machine, replica, rng.choice(records).offset
        return None
