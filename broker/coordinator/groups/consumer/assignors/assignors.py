"""The server-side assignors of consumer groups. Counterpart: org.apache.kafka.coordinator.group.api.assignor."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from heapq import heapreplace
from operator import itemgetter
from typing import Final, NamedTuple, Protocol

from broker.coordinator.groups.modern.assignments import subscribers_by_topic
from broker.environment.time_slicing import group_by
from protocol.ids import Uuid

ROUNDS_MAX: Final = 16
"""The maximum number of balancing rounds for one assignment. Without a limit, long chains of overlapping subscriptions
would need many rounds, for little gain."""

type _Receiver = tuple[int, int, str]
"""A heap entry for a member that may get partitions: its partition count, a tie-breaking rank, and its id."""

type Assignment = dict[str, dict[Uuid, frozenset[int]]]
"""The partitions of each member, by topic. A member without partitions has an empty entry."""


class MemberSubscription(NamedTuple):
    member_id: str
    instance_id: str | None
    rack_id: str | None
    topics: frozenset[Uuid]
    assigned: Mapping[Uuid, frozenset[int]]
    """The member's previous target assignment."""


class TopicMetadata(NamedTuple):
    partition_count: int
    racks: tuple[frozenset[str], ...]
    """The racks of the replicas, for each partition."""


class Assignor(Protocol):
    @property
    def name(self) -> str: ...

    def assign(self, members: Mapping[str, MemberSubscription], topics: Mapping[Uuid, TopicMetadata]) -> Assignment:
        """Returns the new target assignment."""
        ...


def balance(
    assignment: Assignment,
    free: Mapping[Uuid, set[int]],
    members: Mapping[str, MemberSubscription],
    topics: Mapping[Uuid, TopicMetadata],
) -> None:
    """Adds the unassigned partitions (`free`) to `assignment`, and then balances the members' partition counts.

    This is for groups whose members subscribe to different topics.

    Each free partition goes to the member with the fewest partitions among its topic's subscribers. Then, topic by
    topic, partitions move from the most loaded subscribers to the least loaded ones, until no topic can be balanced
    further. Ties are broken as in Kafka, so the assignment is the same as Kafka's.

    Counterpart: org.apache.kafka.coordinator.group.assignor.UniformHeterogeneousAssignmentBuilder.
    """
    subscribers = subscribers_by_topic(members.values())

    def most_for_each_first(topic: Uuid) -> tuple[float, int, Uuid]:
        count = len(subscribers[topic])
        return -topics[topic].partition_count / count, count, topic

    order = sorted(free, key=most_for_each_first)
    balancer = _Balancer(assignment)
    for topic in order:
        if free[topic]:
            balancer.hand_out(topic, sorted(free[topic]), subscribers[topic])
    even_topics = 0
    for _ in range(ROUNDS_MAX):
        for topic in order:
            even_topics = 0 if balancer.even_out(topic, subscribers[topic]) else even_topics + 1
            if even_topics == len(order):
                return


class _Balancer:
    def __init__(self, assignment: Assignment) -> None:
        self._assignment = assignment
        self._sizes = {member_id: sum(map(len, mine.values())) for member_id, mine in assignment.items()}
        self._even: set[int] = set()
        """The subscriber lists that `even_out` has found to be balanced, each stored as its `id()`. A list is balanced
        if its members' partition counts differ by at most one. The set is cleared whenever a partition moves."""

    def hand_out(self, topic: Uuid, partitions: Sequence[int], subscribers: Sequence[str]) -> None:
        receivers = self._receivers(self._fewest_first(subscribers)[: len(partitions)])
        self._add(topic, group_by(partitions, lambda _: self._next_of(receivers)))

    def even_out(self, topic: Uuid, subscribers: Sequence[str]) -> bool:
        """Moves a topic's partitions from its most to its least loaded subscribers. Returns whether any moved."""
        if id(subscribers) in self._even:
            return False
        sizes = list(map(self._sizes.__getitem__, subscribers))
        if max(sizes) - min(sizes) <= 1:
            self._even.add(id(subscribers))
            return False
        in_order = self._fewest_first(subscribers)
        owned = {member_id: sorted(self._assignment[member_id].get(topic, ())) for member_id in subscribers}
        receivers = self._receivers(in_order)
        moved: dict[str, list[int]] = {}
        givers = set()
        for giver in self._givers(in_order, owned):
            if self._sizes[giver] - receivers[0][0] <= 1:
                break
            givers.add(giver)
            self._sizes[giver] -= 1
            moved.setdefault(self._next_of(receivers), []).append(owned[giver].pop())
        for giver in givers:
            self._assignment[giver][topic] = frozenset(owned[giver])
            if not owned[giver]:
                del self._assignment[giver][topic]
        self._add(topic, moved)
        return bool(moved)

    def _fewest_first(self, subscribers: Sequence[str]) -> list[str]:
        return sorted(subscribers, key=self._sizes.__getitem__)

    def _receivers(self, fewest_first: Sequence[str]) -> list[_Receiver]:
        """Returns a heap of the given members, with the one that has the fewest partitions on top."""
        return [(self._sizes[member_id], place, member_id) for place, member_id in enumerate(fewest_first)]

    def _next_of(self, receivers: list[_Receiver]) -> str:
        """Returns the member that gets the next partition, and increments its partition count."""
        size, place, member_id = receivers[0]
        heapreplace(receivers, (size + 1, place, member_id))
        self._sizes[member_id] += 1
        return member_id

    def _givers(self, fewest_first: list[str], owned: Mapping[str, Sequence[int]]) -> Iterator[str]:
        """Yields the member that must give up the next partition, starting with the most loaded members.

        Members with equal partition counts take turns. For example, if A has 5 partitions and B has 4, A gives up one
        first. Then both have 4, and they alternate.
        """
        givers: list[str] = []
        size = 0
        while givers or fewest_first:
            size = size - 1 if givers else self._sizes[fewest_first[-1]]
            while fewest_first and self._sizes[fewest_first[-1]] == size:
                givers.append(fewest_first.pop())
            index = 0
            while index < len(givers):
                if owned[givers[index]]:
                    yield givers[index]
                    index += 1
                else:
                    givers[index] = givers[0]  # Kafka fills the gap so, which decides the next turn's order
                    del givers[0]

    def _add(self, topic: Uuid, partitions: Mapping[str, Sequence[int]]) -> None:
        for member_id, added in partitions.items():
            mine = self._assignment[member_id]
            mine[topic] = mine.get(topic, frozenset()).union(added)
        if partitions:
            self._even.clear()


class UniformAssignor:
    """Gives all members an equal number of partitions, while moving as few partitions as possible.

    This class handles groups whose members all subscribe to the same topics. It passes groups with different
    subscriptions to `balance`.

    Counterpart: org.apache.kafka.coordinator.group.assignor.UniformAssignor.
    """

    name = "uniform"

    def assign(self, members: Mapping[str, MemberSubscription], topics: Mapping[Uuid, TopicMetadata]) -> Assignment:
        subscriptions = {member.topics for member in members.values()}
        subscribed = sorted(frozenset[Uuid]().union(*subscriptions))
        free = {topic: set(range(topics[topic].partition_count)) for topic in subscribed}
        assignment = {member_id: _kept_partitions(member, free) for member_id, member in members.items()}
        if len(subscriptions) > 1:
            balance(assignment, free, members, topics)
        elif members:
            _share(assignment, free, sum(topics[topic].partition_count for topic in subscribed))
        return assignment


def _kept_partitions(member: MemberSubscription, free: dict[Uuid, set[int]]) -> dict[Uuid, frozenset[int]]:
    """Returns a member's current partitions in the topics it still subscribes to, and removes them from `free`."""
    kept = {}
    for topic, partitions in member.assigned.items():
        if topic in member.topics and (still_free := partitions & free[topic]):
            free[topic] -= still_free
            kept[topic] = still_free
    return kept


def _share(assignment: Assignment, free: Mapping[Uuid, set[int]], partition_count: int) -> None:
    """Evens out `assignment` in place, so that the members' partition counts differ by at most one.

    A member with too few partitions gets unassigned partitions from `free`, or partitions from a member that has too
    many.
    """
    waiting = [(topic, partition) for topic, partitions in free.items() for partition in sorted(partitions)]
    share, larger_shares = divmod(partition_count, len(assignment))
    capacities: list[tuple[dict[Uuid, frozenset[int]], int]] = []
    for index, mine in enumerate(assignment.values()):
        capacity = share + (larger_shares > 0)
        for topic, partitions in list(mine.items()):
            if len(partitions) > capacity:
                in_order = sorted(partitions)
                waiting += [(topic, partition) for partition in in_order[capacity:]]
                mine[topic] = frozenset(in_order[:capacity])
                if not capacity:
                    del mine[topic]
            capacity -= min(capacity, len(partitions))
        if capacity and len(assignment) - index > larger_shares > 0:
            capacity -= 1  # a later member may have the partitions for a larger share already
        elif larger_shares:
            larger_shares -= 1
        capacities.append((mine, capacity))
    start = 0
    for mine, capacity in filter(itemgetter(1), capacities):
        for topic, added in group_by(waiting[start : start + capacity], itemgetter(0)).items():
            mine[topic] = mine.get(topic, frozenset()).union(partition for _, partition in added)
        start += capacity


class RangeAssignor:
    """Splits each topic's partitions into ranges, and gives one range to each subscriber.

    If two topics have the same partition count and the same subscribers, a member gets the same partition numbers in
    both. A join by key requires that.

    The ranges go to static members first, in the order of their instance ids. So static members keep their places in
    the order when dynamic members come and go.

    Counterpart: org.apache.kafka.coordinator.group.assignor.RangeAssignor.
    """

    name = "range"

    def assign(self, members: Mapping[str, MemberSubscription], topics: Mapping[Uuid, TopicMetadata]) -> Assignment:
        assignment: Assignment = {member_id: {} for member_id in members}
        in_order = sorted(members.values(), key=_sort_key)
        for topic, subscribers in subscribers_by_topic(in_order).items():
            partition_count = topics[topic].partition_count
            size, larger_ranges = divmod(partition_count, len(subscribers))
            start = 0
            for place, member_id in enumerate(subscribers):
                if start == partition_count:
                    break
                end = start + size + (place < larger_ranges)
                assignment[member_id][topic] = frozenset(range(start, end))
                start = end
        return assignment


def _sort_key(member: MemberSubscription) -> tuple[bool, str]:
    return (True, member.member_id) if member.instance_id is None else (False, member.instance_id)


ASSIGNORS: Final[Mapping[str, Assignor]] = {
    assignor.name: assignor for assignor in (UniformAssignor(), RangeAssignor())
}
