"""Computes the target assignment of a consumer group, with the assignor that its members ask for.

Counterpart: TargetAssignmentBuilder.
"""

from __future__ import annotations

from broker.coordinator.groups.consumer.assignors.assignment import Assignor, MemberSubscription, TopicMetadata
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.modern.assignments import Partitions
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from protocol.ids import Uuid


def target_assignment(
    group: ConsumerGroup, updated: ConsumerMember, assignor: Assignor, topics: TopicMetadataCache
) -> dict[str, Partitions]:
    """Returns the partitions of all members, with one of them in its next state. Members without any are in it, too.

    The assignor sees the newest member first; Kafka has the order of a hash table. `uniform` gives spare partitions to
    the last ones. In a rolling restart the oldest members leave next, so successors need not wait for a revocation."""
    members = dict(group.members)
    previous_id = None if updated.instance_id is None else group.static_members.get(updated.instance_id)
    assigned = group.target.get(previous_id or updated.member_id, NOTHING_ASSIGNED)
    if previous_id is not None:
        members.pop(previous_id, None)
    members[updated.member_id] = updated
    subscriptions = _Subscriptions(group, topics)
    specs = {
        member_id: MemberSubscription(
            member_id,
            member.instance_id,
            member.rack_id,
            subscriptions.of(member),
            assigned if member is updated else group.target.get(member_id, NOTHING_ASSIGNED),
        )
        for member_id, member in reversed(members.items())
    }
    new = assignor.assign(specs, subscriptions.described())
    return {member_id: new.get(member_id, NOTHING_ASSIGNED) for member_id in members}


class _Subscriptions:
    """The topics that members subscribe to, by id. Most members of a group have the same."""

    def __init__(self, group: ConsumerGroup, topics: TopicMetadataCache) -> None:
        self._group = group
        self._topics = topics
        self._ids: dict[tuple[frozenset[str], str], frozenset[Uuid]] = {}

    def of(self, member: ConsumerMember) -> frozenset[Uuid]:
        key = member.topics, member.pattern
        ids = self._ids.get(key)
        if ids is None:
            ids = self._ids[key] = self._topics.ids(self._group.topics_of(member))
        return ids

    def described(self) -> dict[Uuid, TopicMetadata]:
        by_id = self._topics.image.by_id
        described = {}
        for topic_id in sorted(frozenset().union(*self._ids.values())):
            racks = self._topics.metadata(by_id[topic_id]).racks
            described[topic_id] = TopicMetadata(len(racks), racks)
        return described
