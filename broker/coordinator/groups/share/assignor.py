"""The assignor `simple`: every partition gets at least one member, and every member gets at least one partition.

Topics with the same subscribers form one pool of partitions. Each pool is distributed by these rules:

- If there are more members than partitions, members share partitions, and each partition gets the same number of
  members.
- The members' partition counts differ by at most one.
- Members keep their current partitions where the other rules allow it.

Counterpart: SimpleAssignor, whose choices depend on Java's hash tables.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from broker.coordinator.groups.modern.assignments import Partitions, subscribers_by_topic
from protocol.ids import Uuid

NAME: Final = "simple"

type _Partition = tuple[Uuid, int]


class Subscriber(NamedTuple):
    member_id: str
    topics: frozenset[Uuid]
    assigned: Partitions
    """The member's previous target assignment."""


def assign(members: Sequence[Subscriber], assignable: Partitions) -> dict[str, Partitions]:
    """Returns the new target assignment: each member's partitions, by member id. A member without partitions has an
    empty entry.
    """
    subscribers = subscribers_by_topic(members)
    pools: dict[int, tuple[Sequence[str], list[_Partition]]] = {}
    for topic_id in sorted(subscribers.keys() & assignable.keys()):
        _, pool = pools.setdefault(id(subscribers[topic_id]), (subscribers[topic_id], []))
        pool += [(topic_id, index) for index in sorted(assignable[topic_id])]
    before = {member.member_id: member.assigned for member in members}
    given: dict[str, list[_Partition]] = {member_id: [] for member_id in before}
    for member_ids, pool in pools.values():
        # Members with little from other topics come first, and so get the spare partitions.
        in_order = sorted(member_ids, key=lambda member_id: len(given[member_id]))
        for member_id, partitions in _distribute(in_order, pool, before).items():
            given[member_id] += partitions
    return {member_id: _by_topic(partitions) for member_id, partitions in given.items()}


def _distribute(
    member_ids: Sequence[str], pool: Sequence[_Partition], before: Mapping[str, Partitions]
) -> dict[str, set[_Partition]]:
    sharing = -(-len(member_ids) // len(pool))
    vacancies = Counter(dict.fromkeys(pool, sharing))
    had = {member_id: [each for each in _flat(before[member_id]) if each in vacancies] for member_id in member_ids}
    quota, spare = divmod(sharing * len(pool), len(member_ids))
    ranked = sorted(member_ids, key=lambda member_id: len(had[member_id]) <= quota)
    quotas = {member_id: quota + (rank < spare) for rank, member_id in enumerate(ranked)}
    given: dict[str, set[_Partition]] = {member_id: set() for member_id in member_ids}
    for member_id in member_ids:
        for partition in had[member_id]:
            if vacancies[partition] and len(given[member_id]) < quotas[member_id]:
                given[member_id].add(partition)
                vacancies[partition] -= 1
    below_quota = deque(member_id for member_id in member_ids if len(given[member_id]) < quotas[member_id])
    for partition in vacancies.elements():
        # A place stays vacant if all members with room have this partition already.
        receiver = next((member_id for member_id in below_quota if partition not in given[member_id]), None)
        if receiver is not None:
            given[receiver].add(partition)
            below_quota.remove(receiver)
            if len(given[receiver]) < quotas[receiver]:
                below_quota.append(receiver)
    return given


def _flat(partitions: Partitions) -> list[_Partition]:
    return [(topic_id, index) for topic_id in sorted(partitions) for index in sorted(partitions[topic_id])]


def _by_topic(partitions: Sequence[_Partition]) -> Partitions:
    indexes: dict[Uuid, list[int]] = {}
    for topic_id, index in partitions:
        indexes.setdefault(topic_id, []).append(index)
    return {topic_id: frozenset(indexes[topic_id]) for topic_id in sorted(indexes)}
