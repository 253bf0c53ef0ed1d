"""Chooses the brokers for new replicas. Spreads the replicas over racks, over machines, and over the brokers of a
machine.

For the partitions of one request, racks are chosen in round-robin order, and so are the brokers within each rack. Both
orders start at a random position. This spreads the replicas of each partition, and also the partitions themselves.
After every N partitions, the racks and brokers are shuffled, so that assignments do not repeat. N is the number of
unfenced brokers.

The brokers of one machine (`common/machines.py`) fail together. So machines take turns within a rack. A machine gets a
second replica of a partition only if every other machine has one. Machines that are down are included in this rule,
because an assignment lasts much longer than a restart. The placement is the same as Apache Kafka's if two conditions
hold: each machine has one broker, and either all brokers have a rack or none has.

Some brokers are avoided:

- A fenced broker gets replicas only if there are too few unfenced brokers. It is never the first replica, which is the
  preferred leader.
- A broker whose directories are all cordoned gets no replicas.
- Normally, a broker that is shutting down gets no replicas either. But if barnabas.topic.min.replicas is above 1, such
  a broker is treated like a fenced broker. That keeps topic creation from failing for lack of brokers during a restart.
- A broker with full disks gets no replicas, as long as the other brokers cover enough racks and machines. Otherwise it
  gets its usual share of replicas, because an assignment lasts much longer than a disk stays full. Even then, it is not
  made a preferred leader.

Counterpart: StripedReplicaPlacer.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from msgspec.structs import replace

from broker.environment.environment import Random
from broker.metadata.broker_hosts import list_hosts
from broker.metadata.image import ClusterImage
from broker.metadata.registrations import (
    MIGRATING_DIRECTORY,
    UNASSIGNED_DIRECTORY,
    BrokerRegistration,
)
from common.machines import Machine, Topology
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid


class ReplicaPlacer:
    """Places the replicas of new partitions.

    All topics in a request share one placer. So the replicas are spread evenly for the request as a whole, not only for
    each topic.
    """

    def __init__(
        self,
        cluster: ClusterImage,
        random: Random,
        avoided: Collection[int] = (),
        *,
        uses_stopping: bool = False,
        listener: str = "",
    ) -> None:
        """Creates a placer for the cluster's brokers. `listener` names the inter-broker listener."""
        brokers = list(cluster.brokers.values())
        self._topology = topology = Topology({each.id: each.rack for each in brokers}, list_hosts(brokers, listener))
        if uses_stopping:
            brokers = [replace(each, fenced=True) if each.in_controlled_shutdown else each for each in brokers]
        self._usable = [broker for broker in brokers if _is_usable(broker)]
        self._racks: _Racks | None = None
        if any(not broker.fenced for broker in self._usable):
            self._racks = _Racks(self._usable, topology, random)
        self._writable = {each.id: each for each in self._usable if not each.fenced and each.id not in avoided}
        self._writable_racks = (
            _Racks([*self._writable.values()], topology, random) if avoided and self._writable else None
        )

    @property
    def max_replicas(self) -> int:
        return len(self._usable)

    def place(self, partition_count: int, replication_factor: int) -> Iterator[list[int]]:
        """Returns an iterator over the replica lists of the new partitions, each with the preferred leader first.
        Raises INVALID_REPLICATION_FACTOR if there are too few brokers.
        """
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
        if self._spread(self._writable.values(), replication_factor) == self._spread(self._usable, replication_factor):
            racks = self._writable_racks
        return (
            sorted(racks.place(replication_factor), key=lambda broker: broker not in self._writable)
            for _ in range(partition_count)
        )

    def _spread(self, brokers: Iterable[BrokerRegistration], replication_factor: int) -> list[int]:
        """Measures how widely one partition's replicas can be spread over `brokers`. Returns three counts: how many
        different brokers, machines and racks the replicas can be on.

        For example, four brokers on two machines in one rack give [3, 2, 1] for a replication factor of 3.
        """
        ids = [each.id for each in brokers]
        counts = len(ids), self._topology.count_machines(ids), self._topology.count_racks(ids)
        return [min(each, replication_factor) for each in counts]


def replication_error(replication_factor: int, reason: str) -> ApiError:
    """Returns the error for a replication factor that needs more brokers than are available. The error message begins
    like Kafka's, because programs search for that text.
    """
    return ApiError(
        ErrorCode.INVALID_REPLICATION_FACTOR,
        f"Unable to replicate the partition {replication_factor} time(s): {reason}.",
    )


def default_directory(cluster: ClusterImage, broker_id: int, *, has_directory_ids: bool) -> Uuid:
    """Returns the log directory id to store in the metadata for a new replica on this broker.

    If the broker has exactly one log directory, the result is that directory's id. Otherwise the result is a
    placeholder, and the broker later reports which directory it has chosen.
    """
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


def _shuffle[T](items: list[T], random: Random) -> None:
    for index in range(len(items) - 1, 0, -1):
        other = random.randrange(0, index + 1)
        items[index], items[other] = items[other], items[index]


class _Broker(NamedTuple):
    id: int
    machine: Machine


class _Brokers:
    """A circular list of brokers for round-robin placement. Neighbours in the list are on different machines where
    possible.

    A *round* is the placement of one partition. `next` searches the list from a start position, which advances by one
    for each new round.
    """

    def __init__(self, brokers: list[_Broker], random: Random) -> None:
        self._ring = _interleave_machines(sorted(brokers, key=lambda broker: broker.id))
        self._round = 0
        self._offset = random.randrange(0, len(brokers)) if brokers else 0

    def next(self, round_number: int, chosen: Sequence[_Broker], per_machine: int) -> _Broker | None:
        """Returns the broker for a partition's next replica, or None if no broker qualifies. Skips the brokers in
        `chosen`, and machines that already have `per_machine` replicas of the partition."""
        if not self._ring:
            return None
        if self._round != round_number:
            self._round = round_number
            self._offset = (self._offset + 1) % len(self._ring)
        used = [each.machine for each in chosen]
        for index in range(len(self._ring)):
            broker = self._ring[(index + self._offset) % len(self._ring)]
            if broker not in chosen and used.count(broker.machine) < per_machine:
                return broker
        return None

    def shuffle(self, random: Random) -> None:
        _shuffle(self._ring, random)
        self._ring = _interleave_machines(self._ring)


def _interleave_machines(brokers: Sequence[_Broker]) -> list[_Broker]:
    """Reorders brokers so that their machines alternate: each machine's first broker, then its second, and so on."""
    of_machine: dict[Machine, list[_Broker]] = {}
    for broker in brokers:
        of_machine.setdefault(broker.machine, []).append(broker)
    return [broker for turn in zip_longest(*of_machine.values()) for broker in turn if broker is not None]


class _Rack:
    def __init__(self, registrations: Sequence[BrokerRegistration], topology: Topology, random: Random) -> None:
        is_fenced = {_Broker(each.id, topology.machine_of(each.id)): each.fenced for each in registrations}
        self.fenced = _Brokers([each for each in is_fenced if is_fenced[each]], random)
        self.unfenced = _Brokers([each for each in is_fenced if not is_fenced[each]], random)

    def next(self, round_number: int, chosen: Sequence[_Broker], per_machine: int) -> _Broker | None:
        broker = self.unfenced.next(round_number, chosen, per_machine)
        return self.fenced.next(round_number, chosen, per_machine) if broker is None else broker


class _Racks:
    def __init__(self, brokers: Sequence[BrokerRegistration], topology: Topology, random: Random) -> None:
        self._random = random
        # No rack sorts before every named one.
        names = sorted({topology.rack_of(each.id) for each in brokers})
        self._racks = {
            name: _Rack([each for each in brokers if topology.rack_of(each.id) == name], topology, random)
            for name in names
        }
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
        replicas = [leader]
        per_machine = 1
        exhausted: set[int] = set()
        rack_index, skip = self._offset, leader_rack
        while len(replicas) < replication_factor:
            if rack_index == skip:
                skip = -1  # The leader's rack has had its turn, and is skipped once.
            elif broker := self._racks[self._names[rack_index]].next(self._round, replicas, per_machine):
                replicas.append(broker)
            else:
                exhausted.add(rack_index)
                if len(exhausted) == len(self._names):
                    per_machine += 1
                    exhausted.clear()
            rack_index = (rack_index + 1) % len(self._names)
        self._round += 1
        self._offset += 1
        return [each.id for each in replicas]

    def _place_leader(self) -> tuple[_Broker, int]:
        rack_index = self._offset
        while True:
            broker = self._racks[self._names[rack_index]].unfenced.next(self._round, (), 1)
            if broker is not None:
                return broker, rack_index
            rack_index = (rack_index + 1) % len(self._names)

    def _shuffle(self) -> None:
        _shuffle(self._names, self._random)
        for name in sorted(self._racks):
            self._racks[name].unfenced.shuffle(self._random)
            self._racks[name].fenced.shuffle(self._random)
