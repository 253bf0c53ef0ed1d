"""Places replicas in stripes: over racks first, then over hosts, then over the brokers of a host.

Partitions of one request walk the racks round robin, and each rack its brokers round robin, both from a random start,
so load spreads over partitions as well as within one. The first replica, the preferred leader, goes to an unfenced
broker; fenced ones take replicas only where unfenced ones run out, and brokers on their way down or with all
directories cordoned take none. When as many partitions were placed as there are unfenced brokers, racks and brokers are
shuffled, so assignments do not repeat.

Several brokers on one host (`barnabas serve --processes`) fail together. So hosts take turns within a rack, and two
replicas of a partition share a host only if no other broker of their rack is left. A broker's host is taken from the
listeners in its registration, so the metadata log has nothing that is not Kafka's. With one broker on each host, or all
on one, replicas are placed as by Apache Kafka.

Brokers whose disks are full take no replicas if the others span as many racks and hosts as a partition can use. An
assignment outlasts a full disk, so otherwise they take their share, but not as the preferred leader.

A cluster with a minimum of replicas must create topics during a restart too. There a broker on its way down counts as
fenced, which it will be in a moment.

Counterpart: StripedReplicaPlacer.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from broker.environment.environment import Random
from broker.metadata.image import ClusterImage
from broker.metadata.registrations import (
    MIGRATING_DIRECTORY,
    UNASSIGNED_DIRECTORY,
    BrokerRegistration,
)
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid

T = TypeVar("T")


class ReplicaPlacer:
    """Places the partitions of one request. One placer serves all its topics, so that their load spreads, too."""

    def __init__(
        self, cluster: ClusterImage, random: Random, avoided: Collection[int] = (), *, uses_stopping: bool = False
    ) -> None:
        brokers = list(cluster.brokers.values())
        if uses_stopping:
            brokers = [replace(each, fenced=True) if each.in_controlled_shutdown else each for each in brokers]
        self._usable = [broker for broker in brokers if _is_usable(broker)]
        self._racks: _Racks | None = None
        if any(not broker.fenced for broker in self._usable):
            self._racks = _Racks(self._usable, random)
        self._writable = {each.id: each for each in self._usable if not each.fenced and each.id not in avoided}
        self._writable_racks = _Racks([*self._writable.values()], random) if avoided and self._writable else None

    @property
    def max_replicas(self) -> int:
        return len(self._usable)

    def place(self, partition_count: int, replication_factor: int) -> Iterator[list[int]]:
        """Returns the replicas of new partitions, preferred leader first, which are placed one by one. Raises
        INVALID_REPLICATION_FACTOR if they cannot be placed."""
        racks = self._racks
        if replication_factor <= 0:
            raise ApiError(
                ErrorCode.INVALID_REPLICATION_FACTOR, f"{replication_factor} is not a valid replication factor."
            )
        if racks is None:
            raise replication_error(
                replication_factor, "every broker is fenced, or has all its log directories cordoned"
            )
        if replication_factor > len(self._usable):
            raise replication_error(
                replication_factor,
                f"the replication factor {replication_factor} is more than the {len(self._usable)} broker(s) that are "
                "registered and take replicas",
            )
        if self._writable_racks is None:
            return (racks.place(replication_factor) for _ in range(partition_count))
        if _spread(self._writable.values(), replication_factor) == _spread(self._usable, replication_factor):
            racks = self._writable_racks
        return (
            sorted(racks.place(replication_factor), key=lambda broker: broker not in self._writable)
            for _ in range(partition_count)
        )


def replication_error(replication_factor: int, reason: str) -> ApiError:
    """Returns the error for too few brokers. It begins like Kafka's message, which programs look for."""
    return ApiError(
        ErrorCode.INVALID_REPLICATION_FACTOR,
        f"Unable to replicate the partition {replication_factor} time(s): {reason}.",
    )


def _spread(brokers: Collection[BrokerRegistration], replication_factor: int) -> list[int]:
    """Returns over how many of these brokers, of their hosts and of their racks one partition can spread."""
    groups = (brokers, {_broker(each).host for each in brokers}, {each.rack or "" for each in brokers})
    return [min(len(each), replication_factor) for each in groups]


def default_directory(cluster: ClusterImage, broker_id: int, *, has_directory_ids: bool) -> Uuid:
    """Returns the directory of a new replica. It is known only if the broker has just one; else the broker chooses, and
    reports it."""
    broker = cluster.brokers.get(broker_id)
    if not has_directory_ids:
        return MIGRATING_DIRECTORY
    if broker is None:
        return UNASSIGNED_DIRECTORY
    if not broker.directories:
        return MIGRATING_DIRECTORY
    return broker.directories[0] if len(broker.directories) == 1 else UNASSIGNED_DIRECTORY


def _is_usable(broker: BrokerRegistration) -> bool:
    # A broker that was fenced after its controlled shutdown counts again, because it is expected back.
    return (broker.fenced or not broker.in_controlled_shutdown) and broker.has_uncordoned_directory


def _shuffle(items: list[T], random: Random) -> None:
    for index in range(len(items) - 1, 0, -1):
        other = random.randrange(0, index + 1)
        items[index], items[other] = items[other], items[index]


Host = frozenset[str]
"""All names of a broker's listeners. One name alone may be the same for all brokers, such as that inside of a
container."""


class _Broker(NamedTuple):
    id: int
    host: Host


class _Brokers:
    """Brokers in a ring in which hosts take turns. Each broker is given at most once a round, and the ring turns by one
    between rounds."""

    def __init__(self, brokers: list[_Broker], random: Random) -> None:
        self._ring = _interleave_hosts(sorted(brokers, key=lambda broker: broker.id))
        self._given: set[int] = set()
        self._round = 0
        self._offset = random.randrange(0, len(brokers)) if brokers else 0

    def next(self, round_number: int, used: set[Host]) -> _Broker | None:
        """Returns the next broker on a host that is not used yet, or else the next broker."""
        if not self._ring:
            return None
        if self._round != round_number:
            self._round = round_number
            self._given.clear()
            self._offset = (self._offset + 1) % len(self._ring)
        found: _Broker | None = None
        for index in range(len(self._ring)):
            broker = self._ring[(index + self._offset) % len(self._ring)]
            if broker.id not in self._given:
                found = found or broker
                if broker.host not in used:
                    found = broker
                    break
        if found is not None:
            self._given.add(found.id)
        return found

    def shuffle(self, random: Random) -> None:
        _shuffle(self._ring, random)
        self._ring = _interleave_hosts(self._ring)


def _interleave_hosts(brokers: Sequence[_Broker]) -> list[_Broker]:
    """Returns one broker of each host, then the next one of each, and so on. Otherwise the order stays."""
    of_host: dict[Host, list[_Broker]] = {}
    for broker in brokers:
        of_host.setdefault(broker.host, []).append(broker)
    return [broker for turn in zip_longest(*of_host.values()) for broker in turn if broker is not None]


class _Rack:
    def __init__(self, registrations: Sequence[BrokerRegistration], random: Random) -> None:
        self.fenced = _Brokers([_broker(each) for each in registrations if each.fenced], random)
        self.unfenced = _Brokers([_broker(each) for each in registrations if not each.fenced], random)

    def next(self, round_number: int, used: set[Host]) -> _Broker | None:
        broker = self.unfenced.next(round_number, used)
        return self.fenced.next(round_number, used) if broker is None else broker


def _broker(registration: BrokerRegistration) -> _Broker:
    return _Broker(registration.id, frozenset(listener.host for listener in registration.listeners.values()))


class _Racks:
    def __init__(self, brokers: Sequence[BrokerRegistration], random: Random) -> None:
        self._random = random
        # No rack sorts before every named one.
        names = sorted({broker.rack or "" for broker in brokers})
        self._racks = {name: _Rack([b for b in brokers if (b.rack or "") == name], random) for name in names}
        self._names = names
        self._unfenced_count = sum(not broker.fenced for broker in brokers)
        self._round = 0
        self._offset = random.randrange(0, len(names))

    def place(self, replication_factor: int) -> list[int]:
        if self._round == self._unfenced_count and self._unfenced_count > 1:
            self._shuffle()
            self._round = 0
        if self._offset == len(self._names):
            self._offset = 0
        leader, leader_rack = self._place_leader()
        replicas, used = [leader.id], {leader.host}
        rack_index, skip = self._offset, leader_rack
        while len(replicas) < replication_factor:
            if rack_index == skip:
                skip = -1  # The leader's rack has had its turn, and is skipped once.
            else:
                broker = self._racks[self._names[rack_index]].next(self._round, used)
                if broker is not None:
                    replicas.append(broker.id)
                    used.add(broker.host)
            rack_index = (rack_index + 1) % len(self._names)
        self._round += 1
        self._offset += 1
        return replicas

    def _place_leader(self) -> tuple[_Broker, int]:
        rack_index = self._offset
        while True:
            broker = self._racks[self._names[rack_index]].unfenced.next(self._round, set())
            if broker is not None:
                return broker, rack_index
            rack_index = (rack_index + 1) % len(self._names)

    def _shuffle(self) -> None:
        _shuffle(self._names, self._random)
        for name in sorted(self._racks):
            self._racks[name].unfenced.shuffle(self._random)
            self._racks[name].fenced.shuffle(self._random)
