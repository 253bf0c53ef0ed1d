"""One partition of `__consumer_offsets` as a state machine: its groups, and their offsets. A group belongs to the
partition to which its id hashes.

Hard state is the state that is rebuilt from the log alone: the committed and pending offsets, and the records of each
group. The method `hard_state` returns all of it. All other state is soft: it exists only in memory, and
`finish_loading` sets it up. Counterpart: GroupCoordinatorShard.
"""

from __future__ import annotations

import logging
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from typing import TYPE_CHECKING, Any, Final

from broker.coordinator.groups.classic.classic_group import ClassicGroup
from broker.coordinator.groups.classic.classic_groups import ClassicGroups
from broker.coordinator.groups.classic.membership import Membership
from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.expiry import DeletedTopics, OffsetExpiry
from broker.coordinator.groups.group import STREAMS_RECORD_TYPES, Group, Groups, LazyGroupManager
from broker.coordinator.groups.loss_rebalances import LossRebalances
from broker.coordinator.groups.lost_offsets import LostOffsets
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.new_partitions import NewPartitionCommits
from broker.coordinator.groups.offset_records import offset_tombstones
from broker.coordinator.groups.offset_requests import OffsetRequests
from broker.coordinator.groups.offsets import OffsetAndMetadata, OffsetKey, OffsetStore, is_valid_for
from broker.coordinator.groups.replicated_offsets import ReplicatedOffsets
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.stale_commits import StaleCommits
from broker.coordinator.groups.topic_growth import TopicGrowth
from broker.coordinator.groups.uncommitted_partitions import FindEmpty, UncommittedPartitions
from broker.coordinator.runtime.shard import CoordinatorResult, LogProgress, ShardTimers, reply_to_read
from broker.environment.environment import Clock
from broker.metadata.losses import Losses
from protocol.coordinator.group import (
    LegacyOffsetCommitKey,
    LegacyOffsetCommitValue,
    OffsetCommitKey,
    OffsetCommitValue,
)
from protocol.coordinator.partitioning import table_position
from protocol.coordinator.serde import GROUP_RECORDS, CoordinatorRecord, record_types_of
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.ids import TopicPartition, Uuid
from protocol.messages.delete_groups import DeleteGroupsResponse
from protocol.messages.describe_groups import DescribeGroupsResponse
from protocol.messages.list_groups import ListGroupsResponse
from protocol.records.batch import NO_PRODUCER_ID
from protocol.schema import Buffer

if TYPE_CHECKING:
    from broker.coordinator.groups.consumer.classic_members import ClassicMembers
    from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
    from broker.coordinator.groups.share.share_group import ShareGroup
    from broker.coordinator.groups.streams.streams_group import StreamsGroup
    from broker.coordinator.groups.streams.streams_groups import StreamsGroups

logger = logging.getLogger(__name__)

OFFSET_RECORD_TYPES: Final = record_types_of(LegacyOffsetCommitKey, OffsetCommitKey)
DESCRIBE_NOT_FOUND_VERSION: Final = 6
DEAD: Final = "Dead"
"""The state that DescribeGroups reports for a group that does not exist."""

_INT16: Final = struct.Struct(">h")


class GroupShard:
    def __init__(
        self,
        topic_partition: TopicPartition,
        settings: GroupSettings,
        timers: ShardTimers,
        new_id: Callable[[], str],
        counters: GroupCounters,
        topics: TopicMetadataCache,
        retention_clock: Clock,
        losses: Losses,
        find_empty: FindEmpty,
        growth: TopicGrowth,
    ) -> None:
        from broker.coordinator.groups.consumer.consumer_groups import ConsumerGroups  # a new node has no groups yet
        from broker.coordinator.groups.share.share_groups import ShareGroups

        def streams_groups() -> StreamsGroups:
            from broker.coordinator.groups.streams.streams_groups import StreamsGroups

            return StreamsGroups(self.groups, topics, settings, timers, counters)

        self.topic_partition = topic_partition
        self.store = OffsetStore()
        self._replicated = ReplicatedOffsets()
        self._topics = topics
        self._end_offset = 0
        """The offset after the last record that was replayed."""
        self.groups = Groups()
        self.new_partitions = NewPartitionCommits(self.groups, self.store, topics, growth, settings, losses, timers)
        uncommitted = UncommittedPartitions(self.store, topics, losses, find_empty)
        self.classic = ClassicGroups(
            self.groups,
            topics,
            settings,
            timers,
            new_id,
            counters,
            self._has_all_offsets,
            uncommitted,
            self.new_partitions.is_due,
        )
        self.consumer = ConsumerGroups(
            self.groups,
            self.classic.member_epochs,
            topics,
            settings,
            timers,
            new_id,
            counters,
            lambda group, member, now_ms: self._stale_commits.withhold_partitions(group, member, now_ms),
            uncommitted.may_force_rebalance,
        )
        self.streams: LazyGroupManager[StreamsGroups, StreamsGroup] = LazyGroupManager(
            STREAMS_RECORD_TYPES, streams_groups
        )
        self.share = ShareGroups(self.groups, topics, settings, timers, counters)
        self.groups.set_kinds(self.classic, self.consumer, self.streams, self.share)
        self._decoded_record_types = OFFSET_RECORD_TYPES.union(
            *(kind.decoded_record_types for kind in self.groups.kinds)
        )
        self._stale_commits: StaleCommits = StaleCommits(
            self.classic, self.consumer, self.store, topics, timers, uncommitted, settings
        )
        rebalances = LossRebalances(losses, self.store, self.classic, topics, timers, uncommitted)
        self._lost_offsets = LostOffsets(losses, self.store, self.classic, rebalances, timers)
        self.offsets = OffsetRequests(
            self.groups,
            self.store,
            self._replicated,
            topics,
            self.classic.rebalances.on_commit,
            settings,
            counters,
            self._stale_commits,
            self._lost_offsets,
            self.new_partitions,
            self._on_offsets_stored,
        )
        self._expiry = OffsetExpiry(
            topic_partition, self.groups, self.store, settings, timers, counters, retention_clock
        )
        self._deleted_topics = DeletedTopics(topic_partition, self.store, timers)

    # ---- replay

    def decode(self, key: Buffer, value: Buffer | None) -> CoordinatorRecord:
        """Decodes a record of the log.

        For some record types, replay needs to know only the key and whether the record is a tombstone. The value of
        such a record is not decoded. The result's `value` is then None for a tombstone, and otherwise a placeholder
        (the decoded key).
        """
        if len(key) < _INT16.size:
            raise DecodeError(f"{self.topic_partition} holds a record with a key of {len(key)} bytes")
        if _INT16.unpack_from(key)[0] in self._decoded_record_types:
            return GROUP_RECORDS.decode(key, value)
        decoded = GROUP_RECORDS.decode_key(key)
        return CoordinatorRecord(decoded, None if value is None else decoded, 0)

    def entity_of(self, record: CoordinatorRecord) -> str:
        key: Any = record.key
        group_id: str = key.group if hasattr(key, "group") else key.group_id
        return group_id

    def replay(self, offset: int, timestamp_ms: int, producer_id: int, record: CoordinatorRecord) -> None:
        key, value, _ = record
        if offset >= self._end_offset:
            self._end_offset = offset + 1
        if type(key) is not OffsetCommitKey and type(key) is not LegacyOffsetCommitKey:
            self.groups.replay(self.entity_of(record), key, value, timestamp_ms)
            return
        group_id = key.group
        if value is None:
            self._replicated.on_deletion_or_marker(group_id)
            self.store.replay_tombstone(group_id, key.topic, key.partition)
            return
        if type(value) is not OffsetCommitValue:
            assert isinstance(value, LegacyOffsetCommitValue)
            value = OffsetCommitValue(
                offset=value.offset, metadata=value.metadata, commit_timestamp=value.commit_timestamp
            )
        self._ensure_group(group_id)
        committed = OffsetAndMetadata(
            value.offset,
            value.leader_epoch,
            value.metadata,
            value.commit_timestamp,
            value.expire_timestamp,
            value.topic_id,
            offset,
        )
        if producer_id == NO_PRODUCER_ID:
            if (replaced := self._replicated.find_room(offset)) is not None:
                replaced[offset] = self.store.committed.get(group_id, key.topic, key.partition)
            self.store.committed.put(group_id, key.topic, key.partition, committed)
        else:
            self.store.replay_pending(producer_id, group_id, key.topic, key.partition, committed)

    def _on_offsets_stored(self, group_id: str, end_offset: int) -> None:
        """Completes a commit whose offsets were stored directly from the request, bypassing `replay`. Like `replay`, it
        creates a missing group and advances the shard's end offset."""
        self._ensure_group(group_id)
        self._end_offset = end_offset

    def _ensure_group(self, group_id: str) -> None:
        """Makes sure that a group exists, because one of its offsets is being stored.

        A missing group is created as a classic group.
        """
        classic = self.classic.groups.get(group_id)
        if classic is not None:
            classic.is_replayed = True
        elif self.groups.get(group_id) is None:
            self.classic.replay_simple(group_id)

    def replay_end_transaction(self, producer_id: int, is_commit: bool) -> set[str]:
        group_ids = self.store.replay_end_transaction(producer_id, is_commit)
        for group_id in group_ids if is_commit else ():
            self._replicated.on_deletion_or_marker(group_id)
        return group_ids

    def hard_state(self) -> dict[str, object]:
        """Returns all of the shard's state that is rebuilt from the log, in a form that can be compared with `==`."""
        return {
            "groups": [kind.hard_state() for kind in self.groups.kinds],
            "offsets": self.store.committed.by_group,
            "pending": {producer_id: offsets.by_group for producer_id, offsets in self.store.pending.items()},
            "open": self.store.open_producers,
        }

    # ---- lifecycle

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for kind in self.groups.kinds:
            yield from kind.finish_loading(now_ms)
        yield from self._stale_commits.finish_loading()
        yield from self._remove_orphans()
        yield from self.new_partitions.finish_loading()
        self._lost_offsets.on_loaded()
        self._expiry.schedule()

    def on_activated(self, progress: LogProgress) -> None:
        self._replicated.progress = progress

    def on_losses(self, partitions: Set[TopicPartition]) -> None:
        self._lost_offsets.on_losses(partitions, self._end_offset)

    def _remove_orphans(self) -> Iterator[None]:
        """Removes any offsets of deleted topics that an earlier coordinator has left. Runs after the shard is loaded.

        A topic counts as deleted if it is missing from this node's metadata. A topic cannot be missing merely because
        the metadata is behind, since these events happened in this order:

        1. The topic was created.
        2. An earlier coordinator stored offsets for the topic.
        3. This node became the coordinator.

        This node's metadata already shows event 3, so it includes event 1 too.
        """
        topics: set[tuple[str, Uuid]] = set()
        for offsets in (self.store.committed, *self.store.pending.values()):
            for of_group in offsets.by_group.values():
                topics.update((name, each.topic_id) for name, stored in of_group.items() for each in stored.values())
                yield
        gone: dict[str, set[Uuid]] = {}
        for name, stored_id in sorted(topics):
            topic_id = self._topics.id_of(name)
            if topic_id is None or not is_valid_for(stored_id, topic_id):
                gone.setdefault(name, set()).add(stored_id)
        if gone:
            self._deleted_topics.remove(gone, self._end_offset)
            self.share.drop_deleted_topics()

    def on_topics_created(self) -> None:
        self._stale_commits.schedule_rebalances()
        self.classic.growth.on_topics_changed()

    def on_partitions_added(self) -> None:
        self.share.initialize_added_partitions()
        self.classic.growth.on_topics_changed()

    def on_topics_deleted(self, topics: Mapping[str, Set[Uuid]]) -> None:
        """Removes the offsets of deleted topics. `topics` is as in `DeletedTopics.remove`, and all shards share it."""
        self.classic.growth.on_topics_deleted(topics)
        self._stale_commits.on_topics_deleted(topics)
        self._deleted_topics.remove(topics, self._end_offset)
        self.share.drop_deleted_topics()

    def _has_all_offsets(self, group: ClassicGroup) -> bool:
        """Whether each subscribed partition has a committed offset."""
        topics = filter(None, map(self._topics.image.by_name.get, group.subscribed_topics or ()))
        return group.subscribed_topics is not None and all(
            len(self._stale_commits.find_committed(group.group_id, topic)) == len(topic.partitions) for topic in topics
        )

    def on_unloaded(self) -> None:
        self.classic.on_unloaded()

    # ---- groups

    def classic_requests(self, group_id: str) -> Membership | ClassicMembers:
        """Returns the object that handles a group's classic protocol requests. Even a group that uses the consumer
        protocol may have classic members."""
        group = self.consumer.groups.get(group_id)
        return self.classic.membership if group is None or group.is_empty else self.consumer.classic_members

    def find_expiry_ms(self, place: OffsetKey) -> int | None:
        return self._expiry.find_expiry_ms(place)

    def with_members(self) -> list[ClassicGroup | ConsumerGroup | ShareGroup | StreamsGroup]:
        """Returns the shard's groups of all types. Despite the name, groups that have no members now are included."""
        return [
            *self.classic.groups.values(),
            *self.consumer.groups.values(),
            *self.share.groups.values(),
            *self.streams.groups.values(),
        ]

    def list_groups(
        self, ids: Iterable[str], states: Sequence[str], types: Sequence[str]
    ) -> CoordinatorResult[list[ListGroupsResponse.ListedGroup]]:
        """Lists the given groups that match both filters. Filters ignore case, and an empty filter matches every
        group."""
        wanted_states = {state.lower().strip().replace("not_ready", "notready") for state in states}
        wanted_types = {each.lower() for each in types}

        def is_wanted(group: Group) -> bool:
            has_state = not states or group.state_name.lower() in wanted_states
            return has_state and (not types or group.kind.value in wanted_types)

        return reply_to_read(
            [
                ListGroupsResponse.ListedGroup(
                    group_id=group.group_id,
                    protocol_type=group.protocol_type or "",
                    group_state=group.state_name,
                    group_type=group.kind.value,
                )
                for group in map(self.groups.get, sorted(ids, key=table_position))
                if group is not None and is_wanted(group)
            ]
        )

    def describe(
        self, group_ids: Sequence[str], api_version: int
    ) -> CoordinatorResult[list[DescribeGroupsResponse.DescribedGroup]]:
        described = [self._describe(group_id, api_version) for group_id in group_ids]
        return reply_to_read(described, self.groups.select_unknown(group_ids))

    def _describe(self, group_id: str, api_version: int) -> DescribeGroupsResponse.DescribedGroup:
        group = self.groups.get(group_id)
        described = None if group is None else group.described()
        if described is not None:
            return described
        described = DescribeGroupsResponse.DescribedGroup(group_id=group_id, group_state=DEAD)
        if api_version >= DESCRIBE_NOT_FOUND_VERSION:
            what = "not found" if group is None else "is not a classic group"
            described.error_code = ErrorCode.GROUP_ID_NOT_FOUND
            described.error_message = f"Group {group_id} {what}."
        return described

    def delete_groups(
        self, group_ids: Sequence[str]
    ) -> CoordinatorResult[list[DeleteGroupsResponse.DeletableGroupResult]]:
        results = []
        records: list[CoordinatorRecord] = []
        for group_id in group_ids:
            error = ErrorCode.NONE
            group = self.groups.get(group_id)
            try:
                if group is None:
                    raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND)
                deletion = group.deletion()
            except ApiError as refused:
                error = refused.code
            else:
                tombstones = offset_tombstones(self.store, group_id)
                records += [*tombstones, *deletion]
                logger.info("group %s is deleted, with %d offsets", group_id, len(tombstones))
            results.append(DeleteGroupsResponse.DeletableGroupResult(group_id=group_id, error_code=error))
        # The tombstones may exceed the largest batch. A group's own come last, so a retry completes a partial deletion.
        return CoordinatorResult(results, records, waits_for_commit_of=tuple(group_ids), is_atomic=False)
