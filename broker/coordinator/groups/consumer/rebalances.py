"""Rebalances a consumer group on a member's request: bumps the group epoch, computes a new target assignment, and
reconciles the member.

This module does not change a group directly. It creates records, which change the group when they are replayed. All
records of a request form one batch. Counterpart: TargetAssignmentBuilder, and the consumer group methods of
GroupMetadataManager.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from broker.coordinator.groups.consumer import records
from broker.coordinator.groups.consumer.assignors.assignors import Assignor, MemberSubscription, TopicMetadata
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.consumer.reconciliation import Reported, TargetAssignment, reconcile
from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.modern.assignments import Partitions
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from protocol.coordinator.serde import CoordinatorRecord
from protocol.ids import Uuid

type WithholdPartitions = Callable[[ConsumerGroup, ConsumerMember, int], Partitions]
"""A function that returns the partitions that a member must not get yet, even if they have no other owner."""


class MemberUpdate(NamedTuple):
    """A member before and after the changes in its request."""

    before: ConsumerMember
    """The member's state before the request. A new member starts blank. A restarted static member starts with the state
    that it had under its old member id.
    """
    after: ConsumerMember
    present: ConsumerMember | None
    """The sender's current entry in the group, or None if the sender is new.

    For a restarted static member, the entry still has the old member id.
    """

    @property
    def has_new_topics(self) -> bool:
        return self.before.topics != self.after.topics

    @property
    def has_new_pattern(self) -> bool:
        return self.before.pattern != self.after.pattern


class ConsumerRebalancer:
    def __init__(
        self,
        assignors: Mapping[str, Assignor],
        topics: TopicMetadataCache,
        settings: GroupSettings,
        counters: GroupCounters,
        withhold: WithholdPartitions,
    ) -> None:
        """Creates a rebalancer. The first of `assignors` is used for groups whose members ask for no particular
        assignor.
        """
        self.assignors = assignors
        self.default_assignor: Final = next(iter(assignors))
        self._topics = topics
        self._settings = settings
        self._counters = counters
        self._withhold = withhold

    def reconcile_member(
        self, group: ConsumerGroup, change: MemberUpdate, reported: Reported, now_ms: int, new: list[CoordinatorRecord]
    ) -> ConsumerMember:
        """Moves a member towards its target assignment, and returns the member's next state. Appends the resulting
        coordinator records to `new`.
        """
        before, after, present = change
        if present is before and after == before and self.is_up_to_date(group, after):
            return after
        has_new_subscription = change.has_new_topics or change.has_new_pattern
        if after != before:
            new.append(records.member_record(group.group_id, after))
        if change.has_new_pattern and before.pattern and group.pattern_subscribers.get(before.pattern) == 1:
            new.append(records.pattern_tombstone(group.group_id, before.pattern))
        epoch = self._next_epoch(group, change, now_ms, new)
        target = self._target(group, change, epoch, now_ms, new)
        if not has_new_subscription and after.is_reconciled_to(target.epoch):
            return after
        member = reconcile(
            after,
            target,
            reported,
            lambda: self._topics.ids(group.topics_of(after)),
            group.owners,
            has_new_subscription,
            self._withhold(group, after, now_ms),
        )
        if member != after:
            new.append(records.current_record(group.group_id, member))
        return member

    def is_up_to_date(self, group: ConsumerGroup, member: ConsumerMember) -> bool:
        """Whether the member has reached an up-to-date target assignment.

        A target assignment is up to date if it was computed for the current group epoch and topics.
        """
        return (
            group.assignment_epoch >= group.epoch
            and member.is_reconciled_to(group.assignment_epoch)
            and group.hash_of(group.topics, self._topics) == group.metadata_hash
        )

    def _next_epoch(self, group: ConsumerGroup, change: MemberUpdate, now_ms: int, new: list[CoordinatorRecord]) -> int:
        """Returns the group epoch, bumping it if the subscriptions, the preferred assignor or the topics have changed.

        A subscription to a new regular expression does not bump the epoch yet. The epoch is bumped once the matching
        topics have been found.
        """
        present, after = change.present, change.after
        names = group.topics_after(() if present is None else (present,), after)
        metadata_hash = group.hash_of(names, self._topics)
        default = self.default_assignor
        is_new = (
            change.has_new_topics
            or (change.has_new_pattern and (not after.pattern or after.pattern in group.patterns))
            or metadata_hash != group.metadata_hash
            or group.preferred_assignor_after(present, after, default) != group.preferred_assignor(default)
        )
        if not is_new:
            return group.epoch
        self._counters.consumer_rebalances += 1
        group.last_rebalance = now_ms, _why(change)
        new.append(records.epoch_record(group.group_id, group.epoch + 1, metadata_hash))
        if group.has_partition_metadata:
            new.append(records.partition_metadata_tombstone(group.group_id))
        return group.epoch + 1

    def _target(
        self, group: ConsumerGroup, change: MemberUpdate, epoch: int, now_ms: int, new: list[CoordinatorRecord]
    ) -> TargetAssignment:
        member, present = change.after, change.present
        interval_ms = self._settings.timings(group.group_id).assignment_interval_ms
        if group.assignment_epoch >= epoch or not group.may_assign(now_ms, interval_ms):
            partitions = NOTHING_ASSIGNED if present is None else group.target.get(present.member_id, NOTHING_ASSIGNED)
            return TargetAssignment(group.assignment_epoch, partitions)
        name = group.preferred_assignor_after(present, member, self.default_assignor)
        assignor = self.assignors.get(name) or self.assignors[self.default_assignor]
        assigned = target_assignment(group, member, assignor, self._topics)
        new += records.RECORDS.target_records(group, assigned, epoch, now_ms, assignor.name)
        return TargetAssignment(epoch, assigned[member.member_id])


def _why(change: MemberUpdate) -> str:
    member = change.after.client_id
    if change.present is None:
        return f"{member} joins"
    if change.has_new_topics or change.has_new_pattern:
        return f"{member} subscribes to other topics"
    if change.before.assignor != change.after.assignor:
        return f"{member} wants another assignor"
    return "its topics have changed"


def target_assignment(
    group: ConsumerGroup, updated: ConsumerMember, assignor: Assignor, topics: TopicMetadataCache
) -> dict[str, Partitions]:
    """Computes the target assignment of every member, for a request that has changed one member.

    `updated` is that member's new state, which is used instead of its stored state.

    When the partitions do not divide evenly, the `uniform` assignor gives the extra partitions to the last members in
    its input. Kafka passes the members in hash table order, but this function puts the oldest members last. That helps
    in a rolling restart, where the oldest members are the next to leave. They release the extra partitions by leaving,
    so those partitions need not be revoked.
    """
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
    """Resolves members' subscriptions to topic ids, and caches the results, because most members have equal
    subscriptions.
    """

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
