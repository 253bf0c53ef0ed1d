"""Manages the share groups of one group coordinator shard: their stored state and their members' sessions."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import Groups, GroupType
from broker.coordinator.groups.modern.assignments import listed_as
from broker.coordinator.groups.modern.modern_groups import ModernGroups
from broker.coordinator.groups.modern.sessions import MemberSessions
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.share import assignor, records
from broker.coordinator.groups.share.members import ShareMember
from broker.coordinator.groups.share.share_group import ShareGroup
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from broker.coordinator.runtime.sweep import Sweep
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode
from protocol.messages.share_group_describe import ShareGroupDescribeResponse

RETRY_MS: Final = 500
INITIALIZE_AGAIN_MS: Final = 5000

DescribedGroup = ShareGroupDescribeResponse.DescribedGroup


def describe_group(group: ShareGroup, topics: TopicMetadataCache) -> DescribedGroup:
    return DescribedGroup(
        group_id=group.group_id,
        group_state=group.state_name,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=assignor.NAME,
        members=[_describe_member(member, topics) for member in group.members.values()],
    )


def _describe_member(member: ShareMember, topics: TopicMetadataCache) -> ShareGroupDescribeResponse.Member:
    assigned = [
        replace(each, topic_name=name)
        for each in listed_as(ShareGroupDescribeResponse.TopicPartitions, member.assigned)
        if (name := topics.name_of(each.topic_id)) is not None
    ]
    return ShareGroupDescribeResponse.Member(
        member_id=member.member_id,
        rack_id=member.rack_id,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topics),
        assignment=ShareGroupDescribeResponse.Assignment(topic_partitions=assigned),
    )


class ShareSessions(MemberSessions[ShareGroup, ShareMember]):
    kind = "share"
    records = records.RECORDS

    def _session_timeout_ms(self, group_id: str, member: ShareMember) -> int:
        return self._settings.share_timings(group_id).session_timeout_ms

    def _next_epoch_records(self, group: ShareGroup, leaving: Collection[ShareMember]) -> list[CoordinatorRecord]:
        (member,) = leaving
        metadata_hash = group.hash_of(group.topics_after(member.member_id, frozenset()), self._topics)
        return [records.epoch_record(group.group_id, group.epoch + 1, metadata_hash)]


class ShareGroups(ModernGroups[ShareGroup, DescribedGroup]):
    record_types = decoded_record_types = records.RECORD_TYPES
    kind = GroupType.SHARE
    records = records.RECORDS
    description_class = DescribedGroup

    def __init__(
        self,
        all_groups: Groups,
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
        counters: GroupCounters,
    ) -> None:
        super().__init__(all_groups)
        self.topics = topics
        self.settings = settings
        self.counters = counters
        self.sessions = ShareSessions(self.groups, topics, settings, timers)
        self.initialize: Callable[[str], None] = lambda group_id: None
        """Starts initializing the share state of the group with the given id. The coordinator sets this callback."""
        self._timers = timers
        self._sweeps_count = 0

    def _new_group(self, group_id: str) -> ShareGroup:
        return ShareGroup(group_id)

    def _replay_other(self, group: ShareGroup, key: Any, value: Any) -> None:
        group.tracked = records.state_partition_metadata_of(value)

    def _describe_group(self, group: ShareGroup) -> DescribedGroup:
        return describe_group(group, self.topics)

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        yield from super().finish_loading(now_ms)
        self.drop_deleted_topics()
        self.initialize_added_partitions()

    def initialize_added_partitions(self, delay_ms: int = 0) -> None:
        """Initializes share state for newly added partitions of the topics that share groups already read.

        Records in a partition count as lag only once the partition has share state. Kafka initializes the state at a
        member's next heartbeat. But an autoscaler may have stopped all members. Then no heartbeat comes and no lag
        shows, so the autoscaler never starts a member. This method therefore includes groups without members.
        """

        def check(now_ms: int) -> CoordinatorResult[None]:
            by_id = self.topics.image.by_id
            for group in self.groups.values():
                known = group.tracked.initialized.items()
                if any(each in by_id and len(indexes) < len(by_id[each].partitions) for each, indexes in known):
                    if group.is_empty or delay_ms:  # A member's heartbeat usually does it first, as in Kafka.
                        self.initialize(group.group_id)
                    self.initialize_added_partitions(INITIALIZE_AGAIN_MS)
            return NOTHING

        if self.groups:
            self._timers.schedule(("share-added-partitions",), delay_ms, check)

    # ---- deleted topics

    def drop_deleted_topics(self, delay_ms: int = 0) -> None:
        """Makes each share group forget that it has share state for the partitions of deleted topics."""

        def records_for(group_id: str) -> Sequence[CoordinatorRecord]:
            group, image = self.groups.get(group_id), self.topics.image
            if group is None or all(topic_id in image.by_id for topic_id in group.tracked.topic_ids):
                return ()
            return (records.state_partition_metadata_record(group_id, group.tracked, image),)

        def on_end(error: ErrorCode, count: int) -> None:
            if error:
                self.drop_deleted_topics(RETRY_MS)

        if self.groups:
            self._sweeps_count += 1
            key = "share-deleted-topics", str(self._sweeps_count)
            self._timers.schedule(
                key, delay_ms, Sweep(self._timers, key, iter(list(self.groups)), records_for, on_end).run_slice
            )
