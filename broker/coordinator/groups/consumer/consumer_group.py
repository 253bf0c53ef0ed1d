"""A consumer group (KIP-848): the state that is stored in the log, and the validation of offset commits and fetches.

The members change only when records are replayed, through `put` and `remove`. These methods also track the owner of
each partition, and how many members use each topic, pattern, assignor and classic protocol. A partition is not assigned
while another member still owns it. Counterpart: ConsumerGroup.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.consumer.records import RECORDS, group_tombstones
from broker.coordinator.groups.group import GroupType
from broker.coordinator.groups.modern.assignments import Partitions
from broker.coordinator.groups.modern.committing_group import CommittingGroup
from broker.coordinator.groups.modern.members import JOINING_EPOCH
from broker.coordinator.groups.modern.modern_group import ModernGroup, ReferenceCounts
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition, Uuid
from protocol.messages.describe_groups import DescribeGroupsResponse

logger = logging.getLogger(__name__)


class ResolvedPattern(NamedTuple):
    """The topics that matched the regular expression of a subscription."""

    topics: frozenset[str]
    metadata_offset: int
    resolved_ms: int


NOT_RESOLVED: Final = ResolvedPattern(frozenset(), -1, 0)


class ConsumerGroup(ModernGroup[ConsumerMember], CommittingGroup[ConsumerMember, Partitions]):
    def __init__(self, group_id: str, topics: TopicMetadataCache, settings: GroupSettings) -> None:
        super().__init__(group_id)
        self._settings = settings
        self._all_topics = topics
        self.owners: dict[Uuid, dict[int, str]] = {}
        """The id of the member that owns each partition, by topic id and partition number. A member owns a partition
        until it has finished revoking it.
        """
        self.patterns: dict[str, ResolvedPattern] = {}
        self.pattern_subscribers = ReferenceCounts()
        self.assignors = ReferenceCounts()
        self.classic_count = 0
        """The number of members that use the classic protocol."""
        self.classic_protocols = ReferenceCounts()
        self.had_commits = False
        """Like `ClassicGroup.had_commits`, but kept only in memory."""
        self.has_partition_metadata = False
        """Whether the log has a partition metadata record for this group. Only Apache Kafka before 4.1 wrote such
        records.
        """
        self.resetting_until_ms: dict[str, int] = {}
        """The time until which members may finish resetting their positions in a recreated topic, by topic name. Kept
        only in memory.

        Until that time, the coordinator assigns none of the topic's partitions that have a committed offset
        (stale_commits.py).
        """

    # ---- records

    def put(self, member: ConsumerMember) -> None:
        """Adds a member, or replaces it with its next state."""
        before = self.members.get(member.member_id)
        self.members[member.member_id] = member
        self._count(before, member)
        if before is None or (before.assigned, before.revoking) != (member.assigned, member.revoking):
            self._release(before)
            for owned in (member.assigned, member.revoking):
                for topic_id, partitions in owned.items():
                    self.owners.setdefault(topic_id, {}).update(dict.fromkeys(partitions, member.member_id))
        self._note_instance_id(before, member)

    def remove(self, member_id: str) -> None:
        member = self.members.pop(member_id, None)
        if member is None:
            return
        self._count(member, None)
        self._release(member)
        self._note_instance_id(member, None)

    def put_pattern(self, pattern: str, resolved: ResolvedPattern | None) -> None:
        before = self.patterns.pop(pattern, NOT_RESOLVED)
        if resolved is not None:
            self.patterns[pattern] = resolved
        self.count_subscription(before.topics, () if resolved is None else resolved.topics)

    def _count(self, before: ConsumerMember | None, after: ConsumerMember | None) -> None:
        old, new = before or _NO_OWNERS, after or _NO_OWNERS
        if old.topics != new.topics:
            self.count_subscription(old.topics, new.topics)
        for tally, was, is_now in (
            (self.pattern_subscribers, old.patterns, new.patterns),
            (self.assignors, old.assignors, new.assignors),
            (self.classic_protocols, old.classic_protocol_names, new.classic_protocol_names),
        ):
            if was != is_now:
                tally.remove(was)
                tally.add(is_now)
        self.classic_count += (new.classic is not None) - (old.classic is not None)

    def _release(self, member: ConsumerMember | None) -> None:
        if member is None:
            return
        for owned in (member.assigned, member.revoking):
            for topic_id, partitions in owned.items():
                owners = self.owners.get(topic_id, {})
                for partition in partitions:
                    if owners.get(partition) == member.member_id:
                        del owners[partition]
                if not owners:
                    self.owners.pop(topic_id, None)

    def hard_state(self) -> tuple[object, ...]:
        return (
            *super().hard_state(),
            self.owners,
            self.patterns,
            self.pattern_subscribers,
            self.assignors,
            self.classic_count,
            self.classic_protocols,
            self.has_partition_metadata,
        )

    # ---- properties

    @property
    def kind(self) -> GroupType:
        return GroupType.CONSUMER

    @property
    def protocol_type(self) -> str:
        return "consumer"

    def is_subscribed_to(self, topic: str) -> bool:
        """Whether members may be reading the topic.

        If a subscription's regular expression has not been matched against the topic names yet, the result is True for
        every topic.
        """
        return topic in self.subscribers or not self.pattern_subscribers.keys() <= self.patterns.keys()

    def topics_of(self, member: ConsumerMember) -> frozenset[str]:
        """Returns the names of the topics that a member subscribes to.

        Topics that match the member's regular expression are included only after the coordinator has matched the
        expression against the topic names.
        """
        if not member.pattern:
            return member.topics
        return member.topics | self.patterns.get(member.pattern, NOT_RESOLVED).topics

    def preferred_assignor(self, default: str) -> str:
        """Returns the assignor that most members ask for."""
        return _most_wanted(self.assignors, default)

    def preferred_assignor_after(self, before: ConsumerMember | None, after: ConsumerMember, default: str) -> str:
        """Returns the assignor that most members would prefer if the member `before` were replaced by `after`.

        `before` is None for a joining member.
        """
        before = before or _NO_OWNERS
        if before.assignor == after.assignor:
            return self.preferred_assignor(default)
        wanted = ReferenceCounts(self.assignors)
        wanted.add(after.assignors)
        wanted.remove(before.assignors)
        return _most_wanted(wanted, default)

    def topics_after(self, gone: Collection[ConsumerMember], come: ConsumerMember | None = None) -> frozenset[str]:
        """Returns the topics that the group would subscribe to after a change of members.

        `gone` has the members that leave, and `come` is the member that joins. If a member only changes its
        subscription, pass its old state in `gone` and its new state as `come`.
        """
        if come is not None and _is_same_subscription(gone, come, self):
            return self.topics
        names, patterns = ReferenceCounts(self.subscribers), ReferenceCounts(self.pattern_subscribers)
        if come is not None:
            names.add(come.topics)
            patterns.add(come.patterns)
        for member in gone:
            names.remove(member.topics)
            patterns.remove(member.patterns)
        for pattern, resolved in self.patterns.items():
            if pattern not in patterns:
                names.remove(resolved.topics)
        return frozenset(names)

    def renamed(self, member: ConsumerMember, member_id: str, new: list[CoordinatorRecord]) -> ConsumerMember:
        """Returns a copy of a restarted static member with its new id.

        Also appends to `new` the records that move the member's target assignment to the new id.
        """
        logger.info("group %s: static member %s is back as %s", self.group_id, member.instance_id, member_id)
        back = replace(member, member_id=member_id, epoch=JOINING_EPOCH, previous_epoch=JOINING_EPOCH)
        new += RECORDS.replacement_records(self.group_id, member.member_id, back, self.target.get(member.member_id, {}))
        return back

    def described(self) -> DescribeGroupsResponse.DescribedGroup | None:
        """Returns the group's entry for DescribeGroups if the consumer protocol is disabled, and otherwise None.

        Kafka describes a consumer group only through ConsumerGroupDescribe. That API is unavailable while the consumer
        protocol is disabled. Without this entry, tools could then not show the group at all.
        """
        if self._settings.serves_consumer_protocol():
            return None
        return DescribeGroupsResponse.DescribedGroup(
            group_id=self.group_id,
            group_state="Stable" if self.members else "Empty",
            protocol_type=self.protocol_type,
            members=[
                DescribeGroupsResponse.DescribedGroupMember(
                    member_id=member.member_id,
                    group_instance_id=member.instance_id,
                    client_id=member.client_id,
                    client_host=member.client_host,
                )
                for member in self.members.values()
            ],
        )

    def deletion(self) -> list[CoordinatorRecord]:
        if not self.is_empty:
            raise ApiError(ErrorCode.NON_EMPTY_GROUP)
        return self.tombstones()

    def tombstones(self) -> list[CoordinatorRecord]:
        return group_tombstones(self.group_id, self.members, self.patterns)

    # ---- request validation

    def check_classic_join(self) -> None:
        """Does nothing, because a classic member may always join a consumer group.

        If the group has members, `ClassicMembers` handles the JoinGroup request itself.
        """

    def _is_classic(self, member: ConsumerMember) -> bool:
        return member.classic is not None

    def _has_had(self, member: ConsumerMember, epoch: int, partition: TopicPartition) -> bool:
        topic = self._all_topics.image.by_name.get(partition.topic)
        since = None if topic is None else member.owned_since(topic.id, partition.partition)
        return since is not None and epoch >= since


def _is_same_subscription(gone: Collection[ConsumerMember], come: ConsumerMember, group: ConsumerGroup) -> bool:
    """Whether the group's subscribed topics are certain to stay the same after a change of members.

    `gone` has the members that leave, and `come` is the member that joins. This is a quick check, so False means only
    that the topics may change.
    """
    if not gone:
        return not come.pattern and come.topics <= group.subscribers.keys()
    return all((member.topics, member.pattern) == (come.topics, come.pattern) for member in gone)


def _most_wanted(assignors: Mapping[str, int], default: str) -> str:
    return max(sorted(assignors), key=assignors.__getitem__, default=default)


_NO_OWNERS: Final = ConsumerMember(member_id="")
