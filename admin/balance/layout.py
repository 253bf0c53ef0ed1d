"""The input and output of planning replica moves: where the replicas are, and where they should go."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from common.machines import Topology
from protocol.ids import TopicPartition


class PlanError(Exception):
    """No assignment meets the requirements."""


class LogDir(NamedTuple):
    free_bytes: float
    """How many more bytes the directory can store before its disk reaches the usage limit.

    Negative if the disk is above the limit, and infinite if the broker does not report its disks.
    """
    is_cordoned: bool = False
    is_offline: bool = False
    is_full: bool = False
    """Whether the directory rejects writes for lack of space.

    The replicas in a full directory may have fallen behind their leaders, and will grow when they catch up.
    `free_bytes` counts this future growth as space that is already used, and is always negative for a full directory.
    """

    @property
    def is_usable(self) -> bool:
        return not (self.is_cordoned or self.is_offline or self.is_full)


class Broker(NamedTuple):
    rack: str | None
    directories: Mapping[str, LogDir]
    """The broker's log directories, by path. Empty if the broker is down."""
    is_alive: bool = True
    host: str | None = None
    """The host of the broker's inter-broker listener."""

    @property
    def accepts_replicas(self) -> bool:
        return any(each.is_usable for each in self.directories.values())

    @property
    def is_cordoned(self) -> bool:
        return bool(self.directories) and all(each.is_cordoned or each.is_offline for each in self.directories.values())


class Partition(NamedTuple):
    replicas: Sequence[int]
    directories: Mapping[int, str]
    """The log directory of each replica, by broker id. There is no entry if the broker does not report the replica."""
    size: int
    """The size of the partition's largest replica, in bytes."""
    leader: int | None
    is_pinned: bool = False
    """Whether a plan must leave the partition unchanged."""
    can_relocate: bool = True
    """Whether the partition's replicas can move between the log directories of a broker."""


class Layout(NamedTuple):
    brokers: Mapping[int, Broker]
    """The registered brokers. A partition's replica list may also include brokers that are no longer registered."""
    partitions: Mapping[TopicPartition, Partition]

    @property
    def hosts(self) -> dict[int, str | None]:
        return {broker: each.host for broker, each in self.brokers.items()}

    def build_topology(self) -> Topology:
        return Topology({broker: each.rack for broker, each in self.brokers.items()}, self.hosts)


class Move(NamedTuple):
    """A planned change of one partition: new replicas, new log directories, or only a new leader."""

    before: list[int]
    after: list[int]
    size: int
    """The size of one replica of the partition, in bytes."""
    directories: Mapping[int, str] = {}
    """The target log directory by broker id, for each replica that is added or changes its directory."""

    @property
    def added(self) -> list[int]:
        return [broker for broker in self.after if broker not in self.before]

    @property
    def relocated(self) -> list[int]:
        """The brokers on which the partition's replica moves from one log directory to another."""
        return [broker for broker in self.directories if broker in self.before]

    @property
    def receivers(self) -> list[int]:
        """The brokers that have to write a new copy of the partition."""
        return self.added + self.relocated

    @property
    def copied_bytes(self) -> int:
        return self.size * len(self.receivers)


type Moves = dict[TopicPartition, Move]


@dataclass
class Load:
    replicas: int = 0
    leaders: int = 0
    bytes: int = 0


def broker_loads(layout: Layout) -> dict[int, Load]:
    """Returns the load (bytes, replicas and leaders) of each broker that is registered or has a replica."""
    return count_loads(layout.brokers, ((each.replicas, each.leader, each.size) for each in layout.partitions.values()))


def count_loads(brokers: Iterable[int], partitions: Iterable[tuple[Sequence[int], int | None, int]]) -> dict[int, Load]:
    """Returns the load of each broker that is in `brokers` or has a replica. Each item of `partitions` is (replicas,
    leader, size)."""
    loads = {broker: Load() for broker in brokers}
    for replicas, leader, size in partitions:
        for broker in replicas:
            load = loads.get(broker) or loads.setdefault(broker, Load())
            load.replicas += 1
            if broker == leader:
                load.leaders += 1
            load.bytes += size
    return loads


def directory_loads(layout: Layout) -> dict[tuple[int, str], Load]:
    """Returns the load of each log directory, keyed by (broker id, path)."""
    loads = {(broker, path): Load() for broker, each in layout.brokers.items() for path in each.directories}
    for partition in layout.partitions.values():
        for broker, path in partition.directories.items():
            load = loads[broker, path]
            load.replicas += 1
            if broker == partition.leader:
                load.leaders += 1
            load.bytes += partition.size
    return loads


def is_on_full_disk(layout: Layout, broker: int, paths: Mapping[int, str]) -> bool:
    """Whether a broker's replica of a partition is in a full log directory.

    `paths` has each replica's log directory, by broker id. `broker` may have no entry, for example because its replica
    does not exist yet. The result is then True only if all of the broker's directories are full.
    """
    directories = layout.brokers[broker].directories if broker in layout.brokers else {}
    if broker in paths:
        return directories[paths[broker]].is_full
    return bool(directories) and all(each.is_full for each in directories.values())


def pin(layout: Layout, partitions: Collection[TopicPartition]) -> Layout:
    pinned = {name: layout.partitions[name]._replace(is_pinned=True) for name in layout.partitions.keys() & partitions}
    return Layout(layout.brokers, {**layout.partitions, **pinned})


def cordon(layout: Layout, brokers: Collection[int], directory: str | None = None) -> Layout:
    """Returns the layout with the log directories of `brokers` cordoned, so that they get no new replicas.

    If `directory` is given, only the log directory with that path is cordoned.
    """
    changed = dict(layout.brokers)
    for broker in changed.keys() & brokers:
        directories = {
            path: each._replace(is_cordoned=each.is_cordoned or directory in (None, path))
            for path, each in changed[broker].directories.items()
        }
        changed[broker] = changed[broker]._replace(directories=directories)
    return Layout(changed, layout.partitions)


def apply_moves(layout: Layout, moves: Moves) -> Layout:
    """Returns the layout as it will be after the moves and the preferred leader elections that follow them."""
    partitions = dict(layout.partitions)
    for name, move in moves.items():
        old = partitions[name]
        paths = {
            broker: path for broker, path in {**old.directories, **move.directories}.items() if broker in move.after
        }
        partitions[name] = old._replace(replicas=move.after, directories=paths, leader=move.after[0])
    before, after = directory_loads(layout), directory_loads(Layout(layout.brokers, partitions))
    brokers = {
        broker: each._replace(
            directories={
                path: old._replace(free_bytes=old.free_bytes + before[broker, path].bytes - after[broker, path].bytes)
                for path, old in each.directories.items()
            }
        )
        for broker, each in layout.brokers.items()
    }
    return Layout(brokers, partitions)
