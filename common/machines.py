"""Determines which nodes share a machine, and how well replicas are spread over machines and racks.

Replica placement, reassignment plans, failover and `doctor` all use this module, which does no I/O. Apache Kafka knows
only racks.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import combinations
from typing import NamedTuple

type Machine = str | int
"""Identifies a machine, normally by its host name.

If a node is assumed to have a machine to itself, the node id identifies that machine.
"""


def find_machines(hosts: Mapping[int, str | None]) -> dict[int, Machine]:
    """Returns the machine of each node, by node id.

    `hosts` has the host name of each node's inter-broker listener, or None if the host is unknown. Nodes with the same
    host name share a machine. The exception is a cluster whose nodes all have the same host name, as in a test or
    behind one proxy. Each node then counts as its own machine.
    """
    names = {node: host.lower().removesuffix(".") for node, host in hosts.items() if host}
    are_all_equal = len(set(names.values())) < 2
    return {node: node if are_all_equal else names.get(node, node) for node in hosts}


def group_by_machine(machines: Mapping[int, Machine]) -> dict[Machine, list[int]]:
    """Returns the node ids on each machine, in ascending order. The machines are ordered by their lowest node id."""
    groups: dict[Machine, list[int]] = {}
    for node in sorted(machines):
        groups.setdefault(machines[node], []).append(node)
    return groups


class Overlap(NamedTuple):
    """How many pairs of a partition's replicas share a machine, and how many share a rack.

    Lower is better, and machines matter more than racks.
    """

    machines: int
    racks: int


class Topology:
    """The machine and the rack of each broker.

    A broker that is not listed counts as its own machine, without a rack.
    """

    def __init__(self, racks: Mapping[int, str | None], hosts: Mapping[int, str | None]) -> None:
        self._machines = find_machines(hosts)
        self._racks = {broker: rack for broker, rack in sorted(racks.items()) if rack}
        if of_machine := {self.machine_of(broker): rack for broker, rack in self._racks.items()}:
            # If the machines without a rack counted as one rack, the others would get a replica of every partition.
            for broker, machine in self._machines.items():
                if isinstance(machine, str):
                    self._racks.setdefault(broker, of_machine.get(machine, f"machine {machine}"))
        self._is_flat = not self._racks and len(set(self._machines.values())) == len(self._machines)

    def machine_of(self, broker: int) -> Machine:
        return self._machines.get(broker, broker)

    def rack_of(self, broker: int) -> str:
        return self._racks.get(broker, "")

    def count_machines(self, brokers: Iterable[int]) -> int:
        return len(set(map(self.machine_of, brokers)))

    def count_racks(self, brokers: Iterable[int]) -> int:
        return len(set(map(self.rack_of, brokers)))

    def measure_overlap(self, replicas: Iterable[int]) -> Overlap:
        machines = racks = 0
        for one, other in () if self._is_flat else combinations(replicas, 2):
            if self.machine_of(one) == self.machine_of(other):
                machines += 1
            if self._racks and self.rack_of(one) == self.rack_of(other):
                racks += 1
        return Overlap(machines, racks)

    def keeps_spread(self, replicas: Iterable[int], source: int, target: int) -> bool:
        """Whether a partition's replicas stay at least as well spread if one replica moves from broker `source` to
        `target`.

        Both machines and racks are considered.
        """
        if self._is_flat:
            return True
        others = [each for each in replicas if each != source]
        leaves, joins = self._measure_overlap_with(source, others), self._measure_overlap_with(target, others)
        return joins <= leaves and (leaves.racks > 0 or joins.racks == 0)

    def find_better_moves(self, replicas: Sequence[int], targets: Iterable[int]) -> list[tuple[int, int]]:
        """Returns the replica moves that would spread a partition's replicas better over machines and racks.

        Each move relocates one replica, and is given as (source broker, target broker).
        """
        if not any(self.measure_overlap(replicas)):
            return []
        unused = [each for each in targets if each not in replicas]
        moves = []
        for source in replicas:
            others = [each for each in replicas if each != source]
            if any(leaves := self._measure_overlap_with(source, others)):
                better = (each for each in unused if self._measure_overlap_with(each, others) < leaves)
                moves += [(source, each) for each in better if self.keeps_spread(replicas, source, each)]
        return moves

    def _measure_overlap_with(self, broker: int, others: Iterable[int]) -> Overlap:
        machine, rack = self.machine_of(broker), self.rack_of(broker)
        machines = racks = 0
        for each in others:
            if self.machine_of(each) == machine:
                machines += 1
            if self.rack_of(each) == rack:
                racks += 1
        return Overlap(machines, racks)
