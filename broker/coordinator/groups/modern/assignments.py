"""Types and helpers for partition assignments in consumer groups and share groups."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Protocol

from protocol.ids import Uuid

type Partitions = Mapping[Uuid, frozenset[int]]
"""Partition numbers by topic id, such as a member's target assignment. No topic has an empty set."""

type OwnedPartitions = Mapping[Uuid, Mapping[int, int]]
"""The partitions that a member owns. Maps topic id -> partition number -> the member epoch in which the member got the
partition.
"""


class TopicPartitions(Protocol):
    """A topic id with partition numbers, in the form that requests and coordinator records use."""

    topic_id: Uuid
    partitions: list[int]


def partitions_of(listed: Iterable[TopicPartitions]) -> Partitions:
    return {each.topic_id: frozenset(each.partitions) for each in listed if each.partitions}


def listed_as[T](kind: Callable[..., T], partitions: Mapping[Uuid, Collection[int]]) -> list[T]:
    """Converts partitions into a sorted list of `kind` structs, one per topic. Coordinator records and protocol
    messages list partitions in this form.
    """
    return [kind(topic_id=topic_id, partitions=sorted(partitions[topic_id])) for topic_id in sorted(partitions)]


def union(parts: Iterable[Partitions]) -> Partitions:
    found: dict[Uuid, set[int]] = {}
    for part in parts:
        for topic_id, partitions in part.items():
            found.setdefault(topic_id, set()).update(partitions)
    return {topic_id: frozenset(partitions) for topic_id, partitions in found.items()}


def without(partitions: Partitions, others: Partitions) -> Partitions:
    left = {topic_id: each.difference(others.get(topic_id, ())) for topic_id, each in partitions.items()}
    return {topic_id: each for topic_id, each in left.items() if each}


def are_within(listed: Iterable[TopicPartitions], owned: OwnedPartitions) -> bool:
    """Whether all listed partitions are among the owned ones."""
    return all(each.topic_id in owned and owned[each.topic_id].keys() >= {*each.partitions} for each in listed)


def has_any(listed: Iterable[TopicPartitions], owned: OwnedPartitions) -> bool:
    """Whether any partition in `listed` is also in `owned`."""
    return any(not owned.get(each.topic_id, {}).keys().isdisjoint(each.partitions) for each in listed)


class Subscription(Protocol):
    @property
    def member_id(self) -> str: ...

    @property
    def topics(self) -> frozenset[Uuid]: ...


def subscribers_by_topic(members: Iterable[Subscription]) -> dict[Uuid, Sequence[str]]:
    """Returns the ids of each topic's subscribers, in the order of `members`.

    Topics with the same subscribers share one list object.
    """
    subscriptions: dict[frozenset[Uuid], int] = {}
    numbered = [(subscriptions.setdefault(member.topics, len(subscriptions)), member.member_id) for member in members]
    numbers: dict[Uuid, list[int]] = {}
    for subscription, number in subscriptions.items():
        for topic in subscription:
            numbers.setdefault(topic, []).append(number)
    lists: dict[frozenset[int], list[str]] = {}
    subscribers: dict[Uuid, Sequence[str]] = {}
    for topic, of_topic in numbers.items():
        key = frozenset(of_topic)
        if key not in lists:
            lists[key] = [member_id for number, member_id in numbered if number in key]
        subscribers[topic] = lists[key]
    return subscribers
