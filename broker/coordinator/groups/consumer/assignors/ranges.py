"""Gives each member a range of every topic, the same one in topics with equally many partitions.

So a member that joins two topics by key has both sides. Static members come first, in the order of their instance ids:
they keep their places when other members come and go.

Counterpart: org.apache.kafka.coordinator.group.assignor.RangeAssignor.
"""

from __future__ import annotations

from collections.abc import Mapping

from broker.coordinator.groups.consumer.assignors.assignment import Assignment, MemberSubscription, TopicMetadata
from broker.coordinator.groups.modern.subscribers import subscribers_by_topic
from protocol.ids import Uuid


class RangeAssignor:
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
