"""Balances the assignment of members that subscribe to different topics.

Each free partition goes to the subscriber of its topic that has the fewest. Then partitions move, one topic after the
other, from the subscribers with the most to those with the fewest, until no topic can be balanced further. Ties are
broken as in Kafka, so both give the same assignment.

Counterpart: org.apache.kafka.coordinator.group.assignor.UniformHeterogeneousAssignmentBuilder.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from heapq import heapreplace
from typing import Final, TypeAlias

from broker.coordinator.groups.consumer.assignors.assignment import Assignment, MemberSubscription, TopicMetadata
from broker.coordinator.groups.modern.subscribers import subscribers_by_topic
from broker.environment.time_slicing import group_by
from protocol.ids import Uuid

ROUNDS_MAX: Final = 16
"""Subscriptions that overlap like the links of a chain take many rounds, and each round improves less."""

_Receiver: TypeAlias = tuple[int, int, str]
"""How many partitions it has, its place among members with equally many, and its id."""


def balance(
    assignment: Assignment,
    free: Mapping[Uuid, set[int]],
    members: Mapping[str, MemberSubscription],
    topics: Mapping[Uuid, TopicMetadata],
) -> None:
    """Adds the free partitions to the assignment, and evens it out."""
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
        """Lists of subscribers, by `id`, that have been found even since the last partition moved."""

    def hand_out(self, topic: Uuid, partitions: Sequence[int], subscribers: Sequence[str]) -> None:
        receivers = self._receivers(self._fewest_first(subscribers)[: len(partitions)])
        self._add(topic, group_by(partitions, lambda _: self._next_of(receivers)))

    def even_out(self, topic: Uuid, subscribers: Sequence[str]) -> bool:
        """Returns whether a partition has moved."""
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
        """Returns a heap."""
        return [(self._sizes[member_id], place, member_id) for place, member_id in enumerate(fewest_first)]

    def _next_of(self, receivers: list[_Receiver]) -> str:
        """Returns the member that gets the next partition, and counts it."""
        size, place, member_id = receivers[0]
        heapreplace(receivers, (size + 1, place, member_id))
        self._sizes[member_id] += 1
        return member_id

    def _givers(self, fewest_first: list[str], owned: Mapping[str, Sequence[int]]) -> Iterator[str]:
        """Yields the member that gives the next partition. Members with equally many take turns. After each turn, the
        members that had one less join them."""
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
