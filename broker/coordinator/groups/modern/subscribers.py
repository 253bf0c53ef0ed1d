"""Finds the subscribers of each topic, quickly where many members subscribe to the same topics."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Protocol

from protocol.ids import Uuid


class Subscription(Protocol):
    @property
    def member_id(self) -> str: ...

    @property
    def topics(self) -> frozenset[Uuid]: ...


def subscribers_by_topic(members: Iterable[Subscription]) -> dict[Uuid, Sequence[str]]:
    """Returns the ids of the subscribers in the order of `members`. Topics with the same subscribers share one list."""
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
