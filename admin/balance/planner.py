"""Plans a rebalance or a decommission. Pure and deterministic.

Every plan follows these rules:

- Replication factors do not change.
- Each partition spans at least as many machines and racks as before, unless a machine or rack is being removed.
- No replica goes to a disk that would then exceed its usage limit.
- No replica is copied twice. The search may move a replica several times, but the plan has only the net change.

A plan may copy more data than is needed to even out the bytes, because it also spreads topics, and respects racks and
log directories. A broker that is within 1 MB of its target size counts as balanced.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

from admin.balance.layout import Broker, Layout, Move, Moves, PlanError, cordon, is_on_full_disk
from admin.balance.leaders import balance_leaders
from admin.balance.replicas import ReplicaBalancer
from common.quantities import pluralize, size_text

TOLERANCE: Final = 0.1
NEGLIGIBLE: Final = 0.005
"""The size below which a partition counts as empty, as a fraction of the mean partition size.

The planner evens out the number of such partitions, and ignores their bytes.
"""


def plan_rebalance(layout: Layout, tolerance: float = TOLERANCE) -> Moves:
    """Returns the moves that spread replicas over machines and racks. They also even out bytes, replicas and leaders.

    The first step moves replicas off full disks. The later steps skip partitions that are marked `is_pinned`. They also
    skip partitions with a replica in a cordoned, offline or full log directory.
    """
    planner = _Planner(layout, tolerance)
    planner.relieve_full_disks()
    changeable = [each for each in planner.indexes if planner.is_changeable(each)]
    movable = set(changeable)
    planner.spread(changeable)
    has_moved = True
    while has_moved:
        planner.balance_brokers(lambda partition, broker: partition in movable)
        # Choosing another directory for a replica that is copied anyway costs nothing.
        has_moved = planner.balance_directories(planner.is_copied)
        has_moved |= planner.balance_directories(lambda partition, broker: partition in movable)
        has_moved |= planner.spread(changeable)  # The other moves may have freed the space for it.
    planner.balance_leaders(changeable)
    planner.demote_full_replicas()
    return planner.moves(elect=changeable)


def plan_decommission(layout: Layout, leaving: Collection[int], directory: str | None = None) -> Moves:
    """Returns the moves that empty the `leaving` brokers, or only their log directory `directory`. Raises PlanError.

    Partitions marked `is_pinned` do not move.

    Normally only the replicas on the `leaving` brokers move. But an affected partition may also have a replica on a
    cordoned or unregistered broker. The controller would reject a new replica list that still names such a broker, so
    the plan moves that replica too.
    """
    layout = cordon(layout, leaving, directory)
    brokers = layout.brokers
    planner = _Planner(layout, TOLERANCE, leaving)
    affected = []
    for partition in reversed(planner.indexes):  # The largest first, because they are hardest to fit.
        old = planner.partitions[partition]
        sources = [each for each in old.replicas if each in leaving and is_in(layout, each, old.directories, directory)]
        if sources and not old.is_pinned:
            affected.append(partition)
            sources = [each for each in sources if directory is None or not planner.relocate(partition, each)]
            if sources:
                rejected = [each for each in old.replicas if each not in brokers or brokers[each].is_cordoned]
                planner.replace(partition, list(dict.fromkeys(sources + rejected)))
    if affected:
        planner.balance_brokers(planner.is_added)
        planner.balance_directories(planner.is_copied)
        planner.balance_leaders(each for each in affected if planner.is_reassigned(each))
        planner.demote_full_replicas()
    return planner.moves()


def is_in(layout: Layout, broker: int, paths: Mapping[int, str], directory: str | None) -> bool:
    """Whether the replica on `broker` is in the log directory `directory`. True if `directory` is None.

    `paths` describes one partition: it maps each broker id to the directory of that broker's replica.

    A broker does not report its replicas in offline directories, so `broker` may be missing from `paths`. In that case,
    the result is True if `directory` is offline.
    """
    if directory is None or paths.get(broker) == directory:
        return True
    return broker not in paths and layout.brokers[broker].directories[directory].is_offline


def _why_unusable(broker: Broker) -> str:
    if not broker.is_alive:
        return "is down"
    directories = broker.directories.values()
    if any(each.is_full and not each.is_cordoned for each in directories):
        return "has a full disk"
    is_cordoned = any(each.is_cordoned for each in directories)
    return "is cordoned (cordoned.log.dirs)" if is_cordoned else "has no usable log directory"


class _Planner:
    """Builds a plan by changing a copy of the replica assignment step by step.

    Partitions are referred to by their index in a list that is sorted by size, smallest first.
    """

    def __init__(self, layout: Layout, tolerance: float, leaving: Collection[int] = ()) -> None:
        self._layout, self._tolerance, self._leaving = layout, tolerance, leaving
        self._names = sorted(layout.partitions, key=lambda name: (layout.partitions[name].size, name))
        self.partitions = [layout.partitions[name] for name in self._names]
        self.indexes = range(len(self._names))
        numbers = {topic: number for number, topic in enumerate(sorted({name.topic for name in self._names}))}
        self._topics = [numbers[name.topic] for name in self._names]
        least = NEGLIGIBLE * sum(each.size for each in self.partitions) / max(len(self.partitions), 1)
        self._weights = [each.size if each.size >= least else 0 for each in self.partitions]
        self._replicas = [list(each.replicas) for each in self.partitions]
        self._paths = [dict(each.directories) for each in self.partitions]
        self._topology = layout.build_topology()
        self._free = {
            broker: {path: each.free_bytes for path, each in sorted(found.directories.items()) if each.is_usable}
            for broker, found in sorted(layout.brokers.items())
            if found.accepts_replicas
        }
        """The free bytes of each usable directory, by broker and path."""
        self._brokers = list(self._free)
        self._degraded = {
            broker
            for broker, each in layout.brokers.items()
            if any(one.is_offline for one in each.directories.values())
        }
        """The brokers that have an offline log directory.

        These brokers cannot move replicas between their directories.
        """
        self._bytes: Counter[int] = Counter()
        self._counts: Counter[int] = Counter()
        for each in self.partitions:
            for broker in each.replicas:
                self._bytes[broker] += each.size
                self._counts[broker] += 1

    def is_changeable(self, partition: int) -> bool:
        is_usable = all(self._is_in_usable_directory(partition, each) for each in self._replicas[partition])
        return is_usable and not self.partitions[partition].is_pinned

    def _is_in_usable_directory(self, partition: int, broker: int) -> bool:
        return self._paths[partition].get(broker) in self._free.get(broker, ())

    def _is_on_full_disk(self, partition: int, broker: int) -> bool:
        return is_on_full_disk(self._layout, broker, self._paths[partition])

    def is_added(self, partition: int, broker: int) -> bool:
        return broker not in self.partitions[partition].replicas

    def is_copied(self, partition: int, broker: int) -> bool:
        return self._paths[partition].get(broker) != self.partitions[partition].directories.get(broker)

    def is_reassigned(self, partition: int) -> bool:
        return self._replicas[partition] != list(self.partitions[partition].replicas)

    def moves(self, elect: Iterable[int] = ()) -> Moves:
        """Returns a move for each partition whose replicas or log directories the plan has changed.

        An unchanged partition gets a move too, if it is in `elect` and is not led by its preferred leader. That move
        copies nothing, and only causes a preferred leader election.
        """
        unled = {each for each in elect if self.partitions[each].leader != self._replicas[each][0]}
        moves = {}
        for partition, old in enumerate(self.partitions):
            paths = self._paths[partition]
            if paths != old.directories or self.is_reassigned(partition) or partition in unled:
                changed = {broker: path for broker, path in paths.items() if old.directories.get(broker) != path}
                moves[self._names[partition]] = Move(list(old.replicas), self._replicas[partition], old.size, changed)
        return dict(sorted(moves.items()))

    # Balancing.

    def spread(self, changeable: Iterable[int]) -> bool:
        """If two replicas of a partition share a machine or rack, moves one of the two replicas to another broker.

        Returns whether any replica moved.
        """
        has_moved = False
        for partition in changeable:
            while (move := self._choose_spreading_move(partition)) is not None:
                self._move(partition, *move)
                has_moved = True
        return has_moved

    def _choose_spreading_move(self, partition: int) -> tuple[int, int] | None:
        replicas = self._replicas[partition]
        loads = self._bytes if self._weights[partition] else self._counts
        ranks = {
            (source, target): (
                self._topology.measure_overlap({*replicas, target} - {source}),
                loads[target] - loads[source],
            )
            for source, target in self._topology.find_better_moves(replicas, self._brokers)
            if self._can_move(partition, source, target)
        }
        return min(ranks, key=ranks.__getitem__, default=None)

    def balance_brokers(self, is_movable: Callable[[int, int], bool]) -> None:
        brokers = self._brokers
        if len(brokers) < 2:
            return
        bins = {broker: number for number, broker in enumerate(brokers)}
        ReplicaBalancer(
            self._weights,
            self._topics,
            (
                (partition, bins[broker], is_movable(partition, broker))
                for partition, replicas in enumerate(self._replicas)
                for broker in replicas
                if broker in bins
            ),
            self._free_weights(),
            self._tolerance,
            lambda partition, source, target: self._can_move(partition, brokers[source], brokers[target]),
            lambda partition, source, target: self._move(partition, brokers[source], brokers[target]),
        ).run()

    def _free_weights(self) -> list[float]:
        """Returns each broker's free bytes, counting the space of its very small replicas as free.

        The planner limits a broker's target size to the broker's capacity: used bytes plus free bytes. That sum must
        not change when a replica moves. Very small replicas do not count as used bytes (see `NEGLIGIBLE`), so they must
        count as free bytes.
        """
        free = {broker: sum(paths.values()) for broker, paths in self._free.items()}
        for partition, weight in enumerate(self._weights):
            if weight:
                break
            for broker in free.keys() & self._replicas[partition]:
                free[broker] += self.partitions[partition].size
        return list(free.values())

    def balance_directories(self, is_movable: Callable[[int, int], bool]) -> bool:
        """Evens out the replicas among each broker's log directories. Returns whether any replica moved."""
        held: dict[int, list[int]] = {each: [] for each in self._brokers if len(self._free[each]) > 1}
        for partition, paths in enumerate(self._paths if held else ()):
            for broker, path in paths.items():
                if broker in held and path in self._free[broker]:
                    held[broker].append(partition)
        has_moved = False
        for broker, partitions in held.items():
            has_moved |= self._balance_directories_of(broker, partitions, is_movable)
        return has_moved

    def _balance_directories_of(self, broker: int, held: list[int], is_movable: Callable[[int, int], bool]) -> bool:
        free = self._free[broker]
        paths = list(free)
        replicas = [
            (
                each,
                paths.index(self._paths[each][broker]),
                is_movable(each, broker) and (self.is_added(each, broker) or self._can_relocate(each, broker)),
            )
            for each in held
        ]
        free_weights = list(free.values())
        for partition, where, _ in replicas:
            free_weights[where] += self.partitions[partition].size - self._weights[partition]
        return ReplicaBalancer(
            self._weights,
            self._topics,
            replicas,
            free_weights,
            self._tolerance,
            lambda partition, source, target: self.partitions[partition].size <= free[paths[target]],
            lambda partition, source, target: self._set_directory(partition, broker, paths[target]),
        ).run()

    def balance_leaders(self, changeable: Iterable[int]) -> None:
        balance_leaders(self._replicas, self._topics, changeable, self._brokers, self._tolerance)

    def _can_move(self, partition: int, source: int, target: int) -> bool:
        replicas = self._replicas[partition]
        if target in replicas or not self._topology.keeps_spread(replicas, source, target):
            return False
        if not self.is_added(partition, target) and not self._can_relocate(partition, target):
            old = self.partitions[partition]  # It returns to its broker, and so has to return to its directory.
            return old.size <= self._free[target].get(old.directories.get(target, ""), -1)
        return self._has_space(partition, target)

    # Full disks.

    def relieve_full_disks(self) -> None:
        """Moves replicas off each full disk, largest replica first, until the disk is within its usage limit."""
        free = {
            (broker, path): each.free_bytes
            for broker, found in sorted(self._layout.brokers.items())
            for path, each in found.directories.items()
            if each.is_full and not each.is_cordoned
        }
        for partition in reversed(self.indexes) if free else ():
            old = self.partitions[partition]
            full = [each for each in old.directories.items() if each in free]
            others = set(old.replicas).difference(broker for broker, _ in full)
            if not old.is_pinned and all(self._is_in_usable_directory(partition, each) for each in others):
                for broker, path in full:
                    if free[broker, path] < 0 and self._move_away(partition, broker):
                        free[broker, path] += old.size

    def _move_away(self, partition: int, source: int) -> bool:
        if self.relocate(partition, source):
            return True
        targets = [each for each in self._brokers if self._can_move(partition, source, each)]
        if targets:
            loads = self._bytes if self._weights[partition] else self._counts
            self._move(partition, source, min(targets, key=loads.__getitem__))
        return bool(targets)

    def demote_full_replicas(self) -> None:
        """Reorders the replica list of each moved partition whose preferred leader has a full disk.

        Each move ends with a preferred leader election, and a leader with a full disk would reject writes. So if the
        partition has a replica in a usable log directory, that replica becomes the preferred leader.
        """
        for partition, replicas in enumerate(self._replicas):
            is_moved = self.is_reassigned(partition) or self._paths[partition] != self.partitions[partition].directories
            if is_moved and self._is_on_full_disk(partition, replicas[0]):
                first = next((each for each in replicas if self._is_in_usable_directory(partition, each)), replicas[0])
                replicas.remove(first)
                replicas.insert(0, first)

    # Emptying.

    def relocate(self, partition: int, broker: int) -> bool:
        """Moves the partition's replica on `broker` to another log directory of that broker.

        Returns False if it cannot.
        """
        is_possible = (
            broker in self._free and self._can_relocate(partition, broker) and self._has_space(partition, broker)
        )
        if is_possible:
            self._set_directory(partition, broker, self._choose_directory(partition, broker))
        return is_possible

    def replace(self, partition: int, sources: list[int]) -> None:
        """Moves the partition's replicas from the brokers `sources` to the least loaded brokers.

        The replicas stay spread over machines and racks. Raises PlanError.
        """
        name, old = self._names[partition], self.partitions[partition]
        others = [each for each in self._brokers if each not in old.replicas]
        if len(others) < len(sources):
            if (broker := next((each for each in sources if each in self._free), None)) is not None:
                remedy = "Free or add disks, or add a broker"
                if broker in self._degraded:
                    remedy = (
                        f"Broker {broker} has an offline directory: replace that disk or take it out of log.dirs, and "
                        "restart the broker, which then copies its replicas from the others. Or add a broker"
                    )
                raise PlanError(
                    f"{name} ({size_text(old.size)}) cannot move to another directory of broker {broker}, and no other "
                    f"broker can take it. {self._explain(partition)}{remedy}"
                )
            left = len(old.replicas) - len(sources) + len(others)
            raise PlanError(
                f"{name} has {pluralize(len(old.replicas), 'replica')}, and only {pluralize(left, 'broker')} would "
                f"remain for {'them' if len(old.replicas) > 1 else 'it'}. {self._explain(partition)}Add a broker, or "
                "lower the replication factor"
            )
        topology = self._topology
        used = [each for each in old.replicas if each not in sources]
        loads = self._bytes if self._weights[partition] else self._counts
        for source in sources:
            fitting = [each for each in others if self._has_space(partition, each)]
            if not fitting:
                raise PlanError(
                    f"No remaining broker has {size_text(old.size)} free for {name}. {self._explain(partition)}Free or "
                    "add disks"
                )
            target = min(fitting, key=lambda each: (topology.measure_overlap([*used, each]), loads[each]))
            others.remove(target)
            used.append(target)
            self._move(partition, source, target)
        self._check_spread(partition, [each for each in others if not self._has_space(partition, each)])

    def _check_spread(self, partition: int, without_space: Collection[int]) -> None:
        """Raises PlanError if a partition would span fewer machines or racks than before, only because disks are too
        full.

        `without_space` has the brokers that lack room for a replica of the partition.
        """
        old, replicas = self.partitions[partition], self._replicas[partition]
        registered = self._layout.brokers.keys() & old.replicas
        for unit, count in (("machine", self._topology.count_machines), ("rack", self._topology.count_racks)):
            if count(replicas) < min(count(registered), count([*replicas, *without_space])):
                raise PlanError(
                    f"{self._names[partition]} would be on fewer {unit}s, because no broker in another {unit} has "
                    f"{size_text(old.size)} free. {self._explain(partition)}Free or add disks"
                )

    def _explain(self, partition: int) -> str:
        """Explains why other brokers cannot take a new replica of the partition. The text has one sentence for each
        broker that is unusable or lacks disk space.
        """
        sentences = []
        for broker, each in sorted(self._layout.brokers.items()):
            if broker in self.partitions[partition].replicas or broker in self._replicas[partition]:
                continue
            if broker not in self._free:
                reason = "is being decommissioned" if broker in self._leaving else _why_unusable(each)
                sentences.append(f"Broker {broker} {reason}. ")
            elif not self._has_space(partition, broker):
                free = size_text(int(max(0, *self._free[broker].values())))
                sentences.append(f"Broker {broker} has {free} left below the disk usage limit. ")
        return "".join(sentences)

    # Changes.

    def _has_space(self, partition: int, broker: int) -> bool:
        return self.partitions[partition].size <= max(self._free[broker].values())

    def _can_relocate(self, partition: int, broker: int) -> bool:
        return self.partitions[partition].can_relocate and broker not in self._degraded

    def _choose_directory(self, partition: int, broker: int) -> str:
        old, free = self.partitions[partition], self._free[broker]
        path = old.directories.get(broker)
        return path if path in free and old.size <= free[path] else max(free, key=free.__getitem__)

    def _move(self, partition: int, source: int, target: int) -> None:
        replicas, size = self._replicas[partition], self.partitions[partition].size
        replicas[replicas.index(source)] = target
        self._set_directory(partition, source, None)
        self._set_directory(partition, target, self._choose_directory(partition, target))
        for loads, amount in ((self._bytes, size), (self._counts, 1)):
            loads[source] -= amount
            loads[target] += amount

    def _set_directory(self, partition: int, broker: int, path: str | None) -> None:
        size, free = self.partitions[partition].size, self._free.get(broker, {})
        old = self._paths[partition].pop(broker, None)
        if old in free:
            free[old] += size
        if path is not None:
            self._paths[partition][broker] = path
            free[path] -= size
