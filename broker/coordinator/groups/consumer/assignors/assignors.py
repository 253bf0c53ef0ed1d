"""The server-side assignors of consumer groups (KIP-848)."""

from __future__ import annotations

from collections.abc import Mapping
from operator import itemgetter
from typing import Final

from broker.coordinator.groups.consumer.assignors.assignment import (
    Assignment,
    Assignor,
    MemberSubscription,
    TopicMetadata,
)
from broker.coordinator.groups.consumer.assignors.balancing import balance
from broker.coordinator.groups.modern.subscribers import subscribers_by_topic
from broker.environment.time_slicing import group_by
from protocol.ids import Uuid


class UniformAssignor:
    """Gives all members equally many partitions, and moves as few of them as that takes.

    Members that all subscribe to the same topics get equal shares here. `balancing.py` serves the others, topic by
    topic.

    Counterpart: org.apache.kafka.coordinator.group.assignor.UniformAssignor.
    """

    name = "uniform"

    def assign(self, members: Mapping[str, MemberSubscription], topics: Mapping[Uuid, TopicMetadata]) -> Assignment:
        subscriptions = {member.topics for member in members.values()}
        subscribed = sorted(frozenset[Uuid]().union(*subscriptions))
        free = {topic: set(range(topics[topic].partition_count)) for topic in subscribed}
        assignment = {member_id: _kept(member, free) for member_id, member in members.items()}
        if len(subscriptions) > 1:
            balance(assignment, free, members, topics)
        elif members:
            _share(assignment, free, sum(topics[topic].partition_count for topic in subscribed))
        return assignment


def _kept(member: MemberSubscription, free: dict[Uuid, set[int]]) -> dict[Uuid, frozenset[int]]:
    """Returns the partitions that the member has, less those of topics to which it no longer subscribes. They are no
    longer free then."""
    kept = {}
    for topic, partitions in member.assigned.items():
        if topic in member.topics and (still_free := partitions & free[topic]):
            free[topic] -= still_free
            kept[topic] = still_free
    return kept


def _share(assignment: Assignment, free: Mapping[Uuid, set[int]], partition_count: int) -> None:
    """Takes partitions from members that have more than their share, and gives them and the free ones to the others."""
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
    """Gives each member a range of every topic, the same one in topics with equally many partitions.

    So a member that joins two topics by key has both sides. Static members come first, in the order of their
    instance ids: they keep their places when other members come and go.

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
