"""Plans a reassignment that spreads all replicas evenly over the given brokers, with as few moves as possible.

Replicas that must move go to the brokers with the fewest replicas. Then further replicas move from the fullest brokers
to the emptiest. A partition's replicas stay on different machines and racks where possible. Finally, replica lists are
reordered to balance the preferred leaders, which moves no data.

This module is pure. It balances the number of replicas, not their size, and is the only planner that changes
replication factors. `planner.py` plans by size, and its plans differ from this module's even if all partitions have the
same size.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from admin.balance.layout import PlanError
from common.machines import Topology
from protocol.ids import TopicPartition

type Assignment = dict[TopicPartition, list[int]]


def plan(
    present: Mapping[TopicPartition, Sequence[int]],
    brokers: Collection[int],
    topology: Topology,
    replication_factor: int | None = None,
) -> Assignment:
    """Plans a reassignment, and returns the new replica list of each partition that changes.

    The preferred leader is first in each list. A partition keeps its replication factor, unless `replication_factor` is
    given. Raises PlanError.
    """
    most = replication_factor or max(map(len, present.values()), default=0)
    if most > len(brokers):
        raise PlanError(f"{most} replicas need as many brokers, and only {len(brokers)} would have them")
    planner = _Planner(sorted(brokers), topology)
    for partition, replicas in sorted(present.items()):
        planner.keep(partition, replicas, replication_factor or len(replicas))
    for partition in planner.assignment:
        planner.fill(partition)
    planner.level()
    planner.level_leaders()
    return {partition: new for partition, new in planner.assignment.items() if new != list(present[partition])}


_HOLE = -1
"""The placeholder in a replica list for a replica that has no broker yet."""


class _Planner:
    def __init__(self, brokers: Sequence[int], topology: Topology) -> None:
        self.assignment: Assignment = {}
        self._topology = topology
        self._held: dict[int, dict[str, dict[TopicPartition, None]]] = {broker: {} for broker in brokers}
        """The partitions of each broker, by topic."""
        self._load = dict.fromkeys(brokers, 0)

    def keep(self, partition: TopicPartition, present: Sequence[int], count: int) -> None:
        """Creates a partition's new replica list, of length `count`.

        The `present` replicas stay in the list where possible, and placeholders fill the other positions.
        """
        staying = [broker for broker in present if broker in self._load]
        while len(staying) > count:
            staying.remove(self._dispensable(staying))
        # Departing replicas leave holes at their positions, so that preferred leaders stay balanced.
        slots = [broker if broker in staying else _HOLE for broker in present]
        while len(slots) > count:
            slots.reverse()
            slots.remove(_HOLE)
            slots.reverse()
        slots += [_HOLE] * (count - len(slots))
        self.assignment[partition] = slots
        for broker in staying:
            self._add(partition, broker)

    def fill(self, partition: TopicPartition) -> None:
        """Replaces each placeholder in the partition's new replica list with a broker.

        Brokers on a machine and a rack that the partition does not use yet are preferred. Among equally suitable
        brokers, the one with the fewest replicas is chosen.
        """
        replicas = self.assignment[partition]
        while _HOLE in replicas:
            taken = [broker for broker in replicas if broker != _HOLE]
            best = min(
                (broker for broker in self._load if broker not in replicas),
                key=lambda broker: (
                    self._topology.measure_overlap([*taken, broker]),
                    self._load[broker],
                    self._count(broker, partition.topic),
                ),
            )
            replicas[replicas.index(_HOLE)] = best
            self._add(partition, best)

    def level(self) -> None:
        """Moves replicas from the fullest brokers to the emptiest, until the brokers' replica counts differ by at most
        one.
        """
        has_moved = True
        while has_moved:
            order = sorted(self._load, key=lambda broker: self._load[broker])
            has_moved = any(
                self._move_one(source, target)
                for source in reversed(order)
                for target in order
                if self._load[source] - self._load[target] > 1
            )

    def level_leaders(self) -> None:
        """Reorders replicas to balance the preferred leaders."""
        leading = Counter(replicas[0] for replicas in self.assignment.values())
        has_changed = True
        while has_changed:
            has_changed = False
            for partition, replicas in self.assignment.items():
                best = min(replicas, key=lambda broker: leading[broker])
                if leading[replicas[0]] - leading[best] > 1:
                    leading.subtract([replicas[0]])
                    leading.update([best])
                    self.assignment[partition] = [best, *(broker for broker in replicas if broker != best)]
                    has_changed = True

    def _move_one(self, source: int, target: int) -> bool:
        """Moves one replica from the broker `source` to the broker `target`. Returns False if none can move.

        Topics with many replicas on `source` and few on `target` are tried first.
        """
        held = self._held[source]
        for topic in sorted(held, key=lambda topic: self._count(target, topic) - len(held[topic])):
            for partition in held[topic]:
                replicas = self.assignment[partition]
                moved = [target if broker == source else broker for broker in replicas]
                if target not in replicas and self._topology.keeps_spread(replicas, source, target):
                    self.assignment[partition] = moved
                    del held[topic][partition]
                    self._load[source] -= 1
                    self._add(partition, target)
                    return True
        return False

    def _dispensable(self, replicas: Sequence[int]) -> int:
        """Chooses which broker to drop from `replicas` when the replication factor is lowered.

        The preferred leader is never dropped. The first choice is a broker that shares a machine or rack with another
        replica.
        """
        return min(
            replicas[1:],
            key=lambda broker: (self._topology.measure_overlap(set(replicas) - {broker}), -self._load[broker]),
        )

    def _add(self, partition: TopicPartition, broker: int) -> None:
        self._held[broker].setdefault(partition.topic, {})[partition] = None
        self._load[broker] += 1

    def _count(self, broker: int, topic: str) -> int:
        return len(self._held[broker].get(topic, ()))
