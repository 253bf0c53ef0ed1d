"""Prevents a consumer's position in a deleted topic from being committed for a new topic of the same name.

For example, a member is at offset 100 when its topic is deleted and recreated. It then commits 100. Before version 10,
OffsetCommit has no topic id, so the commit does not say which of the two topics it means. Apache Kafka stores the
offset, and the group skips the first 100 records of the new topic.

Members fetch their starting offsets when a generation (or epoch) of their group begins. Suppose that a subscribed topic
is deleted during a generation. From then on, an offset that this generation commits under the topic's name is *stale*,
unless leader epochs prove that the member has gone to the new topic's start. The coordinator does three things:

1. It replaces a stale offset with 0, or with the group's offset in the new topic if there is one. Just dropping the
   commit would not be enough: a member with `auto.offset.reset=latest` would skip records at its next rebalance.
2. It ends the generation with a rebalance, once all the deleted topics exist again. It must wait for that, because
   kafka-go and Sarama cannot complete a rebalance while a subscribed topic is missing. They would stop reading their
   other topics too.
3. It answers OffsetFetch with 0 if the group has no offset in the new topic. This covers a member that did not commit
   before the rebalance. Only the first generation that reads the new topic gets this answer. Unlike in step 1, the 0 is
   not stored. With a stored 0, a group that never commits would return to offset 0 at every restart.

A group without commits is usually *spared* the rebalance, which would cost it its positions in other topics
(`may_force_rebalance`). Its generation continues. If it begins to commit, an offset is stale only if its leader epoch
proves that.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.rebalances import RESET_WAIT_MS
from broker.coordinator.groups.classic.records import detailed_record
from broker.coordinator.groups.offsets import is_valid_for
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from protocol.constants import NO_EPOCH
from protocol.messages.offset_commit import OffsetCommitRequest
from protocol.messages.offset_fetch import OffsetFetchResponse
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest

if TYPE_CHECKING:
    from broker.coordinator.groups.classic.classic_groups import ClassicGroups
    from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
    from broker.coordinator.groups.consumer.consumer_groups import ConsumerGroups
    from broker.coordinator.groups.consumer.members import ConsumerMember
    from broker.coordinator.groups.group import Group
    from broker.coordinator.groups.modern.assignments import Partitions
    from broker.coordinator.groups.modern.topics import TopicMetadataCache
    from broker.coordinator.groups.offsets import OffsetStore
    from broker.coordinator.groups.settings import GroupSettings
    from broker.coordinator.groups.uncommitted_partitions import UncommittedPartitions
    from broker.metadata.image import TopicImage

TOPICS_PER_GROUP_MAX: Final = 1000
DEFAULT_START_MS: Final = 60_000
"""How long OffsetFetch returns 0 instead of "no offset" for the partitions of a recreated topic.

This period starts when the old topic is deleted, and starts again if another of the group's topics is deleted. The
period is limited, because monitoring tools mistake the 0 for a real commit.
"""

FetchedTopic = OffsetFetchResponse.OffsetFetchResponseTopics
CommittedTopic = OffsetCommitRequest.OffsetCommitRequestTopic
CommittedPartition = OffsetCommitRequest.OffsetCommitRequestPartition


@dataclass(slots=True)
class _Deletions:
    """The topics that were deleted while one group was reading them.

    If the group is deleted and a new group gets the same id, this object does not apply to the new group.
    """

    group: ClassicGroup | ConsumerGroup
    last_epochs: dict[str, int] = field(default_factory=dict)
    """For each deleted topic, the last generation or group epoch in which members may have read it."""
    recent: dict[str, int | None] = field(default_factory=dict)
    """Has an entry for each topic that was deleted within the last DEFAULT_START_MS, keyed by topic name.

    Each value is the group epoch in which a member first fetched the offsets of the recreated topic. It is None until
    then.
    """
    had_epochs: dict[str, set[int]] = field(default_factory=dict)
    """For each deleted topic, the partitions whose committed offset had a leader epoch.

    A client notices the new topic only by the epoch of its position. One that has read nothing yet, or whose offset a
    tool has set, has none. It continues at its old offset, and then commits the new topic's epoch too.
    """
    is_spared: bool = False
    """Whether all these topics exist again, and the coordinator has decided against a rebalance."""


@dataclass(eq=False, repr=False)
class StaleCommits:
    _classic: ClassicGroups
    _consumer: ConsumerGroups
    _store: OffsetStore
    _topics: TopicMetadataCache
    _timers: ShardTimers
    _uncommitted: UncommittedPartitions
    _settings: GroupSettings
    by_group: dict[str, _Deletions] = field(default_factory=dict)

    def finish_loading(self) -> Iterator[None]:
        """Finds the topics that classic groups still subscribe to, but that no longer exist.

        Such a topic may have been deleted before this broker became the coordinator. So it is treated like a topic
        whose deletion this broker has seen.
        """
        for group in list(self._classic.groups.values()):
            if missing := {name for name in group.subscribed_topics or () if self._topics.id_of(name) is None}:
                self._note(group, group.generation_id, group.find_assigned() or (), missing)
            yield

    def on_topics_deleted(self, names: Collection[str]) -> None:
        """Notes which groups were reading the deleted topics. Call this before the groups' committed offsets for those
        topics are removed.
        """
        for classic in self._classic.groups.values():
            self._note(classic, classic.generation_id, classic.subscribed_topics or (), names)
        for consumer in self._consumer.groups.values():
            # Its next heartbeat notices the deletion, and raises the epoch.
            self._note(consumer, consumer.epoch, consumer.subscribers, names)
        self.schedule_rebalances()  # The same metadata update may have created them again.

    def _note(
        self, group: ClassicGroup | ConsumerGroup, epoch: int, used: Collection[str], names: Collection[str]
    ) -> None:
        # Either may have thousands of names, and this runs for every group.
        fewer, more = (used, names) if len(used) < len(names) else (names, used)
        deleted = sorted(name for name in fewer if name in more)
        if group.is_empty or not deleted:
            return
        known = self._find_deletions(group) or _Deletions(group)
        # Members that were spared have valid positions in the earlier topics, unless they have hardly had the time.
        if len(known.last_epochs) > TOPICS_PER_GROUP_MAX or (
            known.is_spared and (not known.recent or _validates_positions(group))
        ):
            known.last_epochs, known.recent, known.had_epochs = {}, {}, {}
        known.is_spared = False
        if not group.had_commits and self._uncommitted.has_commits(group):
            group.had_commits = True
            self._timers.schedule(("had-commits", group.group_id), 0, partial(self._store_details, group.group_id))
        known.last_epochs |= dict.fromkeys(deleted, epoch)
        known.recent |= dict.fromkeys(deleted)
        offsets = self._store.committed.by_group.get(group.group_id, {})
        for name in deleted:
            known.had_epochs[name] = {index for index, each in offsets.get(name, {}).items() if each.leader_epoch >= 0}
        self.by_group[group.group_id] = known
        self._timers.schedule(("deleted-topic", group.group_id), DEFAULT_START_MS, partial(self._expire, known))

    def _store_details(self, group_id: str, now_ms: int) -> CoordinatorResult[None]:
        """Tells the next coordinator that the group commits, which the offsets may no longer show."""
        group = self._classic.groups.get(group_id)
        if group is None or group.stored is None:
            return NOTHING
        return CoordinatorResult(None, [detailed_record(group, group.stored, self._settings.group_value_version)])

    def _expire(self, known: _Deletions, now_ms: int) -> CoordinatorResult[None]:
        known.recent.clear()
        return NOTHING

    def _find_deletions(self, group: Group | None) -> _Deletions | None:
        known = None if group is None else self.by_group.get(group.group_id)
        return known if known is not None and known.group is group else None

    def _find_stale_topics(self, group: Group | None, epoch: int) -> set[str]:
        """Returns the topics that were deleted during or after `epoch`, while the group was reading them.

        A member in that epoch may still commit its position in the deleted topic, even if the topic has been recreated.
        """
        known = self._find_deletions(group)
        return {name for name, last in known.last_epochs.items() if 0 <= epoch <= last} if known else set()

    # ---- rebalances

    def schedule_rebalances(self) -> None:
        self.by_group = {group_id: known for group_id, known in self.by_group.items() if not known.group.is_empty}
        for group_id in filter(self._is_rebalance_due, self.by_group):
            self._timers.schedule(("recreated-topic", group_id), 0, partial(self._rebalance, group_id))

    def _is_rebalance_due(self, group_id: str) -> bool:
        group = self._classic.groups.get(group_id)
        if group is None or group.state not in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            return False
        stale = self._find_stale_topics(group, group.generation_id)
        return bool(stale) and not self.by_group[group_id].is_spared and None not in map(self._topics.id_of, stale)

    def _rebalance(self, group_id: str, now_ms: int) -> CoordinatorResult[None]:
        if not self._is_rebalance_due(group_id):
            return NOTHING
        group = self._classic.groups[group_id]
        if self._uncommitted.may_force_rebalance(group, self._find_stale_topics(group, group.generation_id)):
            return self._classic.rebalances.reload_offsets(
                group, "a subscribed topic was deleted and created again", now_ms
            )
        self.by_group[group_id].is_spared = True
        return NOTHING

    def withhold_partitions(self, group: ConsumerGroup, member: ConsumerMember, now_ms: int) -> Partitions:
        """Returns the partitions that a member with `group.protocol=consumer` must not be assigned yet.

        After a topic is deleted and recreated, a member may be in the middle of an offset reset (`auto.offset.reset`).
        So the new topic's partitions are withheld briefly, to let the reset finish.

        Only partitions with a committed offset are withheld. In any other partition, the group may start reading at the
        log end. A delay there would make the group miss the records that arrive in the meantime.

        `ClassicRebalancer.reload_offsets` adds a similar delay for classic groups.
        """
        image = self._topics.image
        waits = {name: end for name, end in group.resetting_until_ms.items() if 0 < end - now_ms <= RESET_WAIT_MS}
        if any(topic_id not in image.by_id for topic_id in member.revoking):
            waits |= dict.fromkeys(self._find_stale_topics(group, member.epoch), now_ms + RESET_WAIT_MS)
        group.resetting_until_ms = waits
        topics = filter(None, map(image.by_name.get, waits))
        return {topic.id: self.find_committed(group.group_id, topic) for topic in topics}

    def find_committed(self, group_id: str, topic: TopicImage) -> frozenset[int]:
        """Returns the partitions in which the group has an offset."""
        stored = ((index, self._store.committed.get(group_id, topic.name, index)) for index in topic.partitions)
        return frozenset(
            index
            for index, each in stored
            if each is not None and each.committed_offset >= 0 and is_valid_for(each.topic_id, topic.id)
        )

    # ---- offsets

    def fill_missing_offsets(self, group_id: str, topics: Iterable[FetchedTopic]) -> None:
        """Replaces "no offset" with 0 in an OffsetFetch response, for the partitions of recently recreated topics."""
        known = self._find_deletions(self._classic.groups.get(group_id) or self._consumer.groups.get(group_id))
        if known is None or known.group.is_empty or not known.recent:
            return
        group = known.group
        epoch = group.generation_id if isinstance(group, ClassicGroup) else group.epoch
        names = {name for name, first in known.recent.items() if first in (None, epoch)}
        names -= self._find_stale_topics(group, epoch)
        for topic in topics:
            if topic.name in names and (created := self._topics.image.by_name.get(topic.name)) is not None:
                if known.recent[topic.name] is None and _is_assigned(group, created):  # Otherwise a tool is asking.
                    known.recent[topic.name] = epoch
                for each in topic.partitions:
                    if each.committed_offset < 0 and not each.error_code and each.partition_index in created.partitions:
                        each.committed_offset = 0

    def replace_stale_offsets(self, group: Group | None, request: OffsetCommitRequest) -> OffsetCommitRequest:
        """Returns the request with its stale offsets replaced.

        An offset is stale if it is a position in a topic that has since been deleted and recreated. It is replaced with
        the group's offset in the new topic, or with 0 if the group has none.
        """
        stale = self._find_stale_topics(group, request.generation_id_or_member_epoch)
        if not stale:
            return request
        known = self.by_group[request.group_id]
        offsets = (each.committed_offset for topic in request.topics for each in topic.partitions)
        if max(offsets, default=0) < 0 and not self._uncommitted.has_commits(known.group):
            return request  # KafkaJS commits its resets, even if it commits nothing else.
        topics = [self._rewind(known, topic) if topic.name in stale else topic for topic in request.topics]
        return replace(request, topics=topics)

    def drop_default_epochs(self, request: OffsetCommitRequest | TxnOffsetCommitRequest) -> None:
        """Replaces leader epoch 0 with "no epoch" in commits for a recreated topic.

        Sarama and kafka-go send 0 when they do not know the epoch. A recreated topic starts at a higher epoch, so it
        has no records from epoch 0. If a Java consumer later got an offset with epoch 0 from OffsetFetch, it would
        conclude that the log was truncated, and rewind to offset 0.
        """
        deleted = self._topics.image.deleted_epochs
        if not deleted:
            return
        for topic in request.topics:
            for each in topic.partitions if topic.name in deleted else ():
                if each.committed_leader_epoch == 0:
                    each.committed_leader_epoch = NO_EPOCH

    def _is_stale(self, known: _Deletions, topic: str, commit: CommittedPartition) -> bool:
        """Judges a commit of a generation in which the topic was deleted."""
        new = self._topics.image.list_raised_epochs(topic, commit.partition_index)
        epoch = commit.committed_leader_epoch
        if not known.is_spared:
            return epoch not in new or commit.partition_index not in known.had_epochs[topic]
        # Some clients always send 0. Without a rebalance, their commits would never be stored.
        return bool(new) and 0 <= epoch < new.start and (epoch > 0 or _validates_positions(known.group))

    def _rewind(self, known: _Deletions, topic: CommittedTopic) -> CommittedTopic:
        partitions = []
        for each in topic.partitions:
            if not self._is_stale(known, topic.name, each):
                partitions.append(each)
                continue
            partition = CommittedPartition(partition_index=each.partition_index, committed_offset=0)
            stored = self._store.committed.get(known.group.group_id, topic.name, each.partition_index)
            if stored is not None and stored.topic_id == self._topics.id_of(topic.name):
                # A member in a later epoch may have committed it.
                partition.committed_offset = stored.committed_offset
                partition.committed_leader_epoch = stored.leader_epoch
                partition.committed_metadata = stored.metadata
            partitions.append(partition)
        return replace(topic, partitions=partitions)


def _is_assigned(group: ClassicGroup | ConsumerGroup, topic: TopicImage) -> bool:
    if isinstance(group, ClassicGroup):
        return topic.name in (group.find_assigned() or ())
    return any(topic.id in member.assigned for member in group.members.values())


def _validates_positions(group: ClassicGroup | ConsumerGroup) -> bool:
    return not isinstance(group, ClassicGroup) or group.validates_positions
