"""The assignors that a consumer offers. Pure. Counterparts: RangeAssignor, RoundRobinAssignor."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from itertools import cycle
from typing import Final, TypeAlias

from protocol.ids import TopicPartition

Subscriptions: TypeAlias = Mapping[str, Collection[str]]
"""The topics of each member."""
Shares: TypeAlias = dict[str, list[TopicPartition]]


def by_range(subscriptions: Subscriptions, counts: Mapping[str, int]) -> Shares:
    shares: Shares = {member: [] for member in subscriptions}
    for topic, count in sorted(counts.items()):
        members = sorted(member for member, topics in subscriptions.items() if topic in topics)
        end = 0
        for index, member in enumerate(members):
            start, end = end, end + count // len(members) + (index < count % len(members))
            shares[member] += [TopicPartition(topic, number) for number in range(start, end)]
    return shares


def by_round_robin(subscriptions: Subscriptions, counts: Mapping[str, int]) -> Shares:
    shares: Shares = {member: [] for member in subscriptions}
    turns = cycle(sorted(subscriptions))
    for topic in sorted(counts.keys() & set().union(*subscriptions.values())):
        for number in range(counts[topic]):
            member = next(each for each in turns if topic in subscriptions[each])
            shares[member].append(TopicPartition(topic, number))
    return shares


ASSIGNORS: Final[dict[str, Callable[[Subscriptions, Mapping[str, int]], Shares]]] = {
    "range": by_range,
    "roundrobin": by_round_robin,
}
