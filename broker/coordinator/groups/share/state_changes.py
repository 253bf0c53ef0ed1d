"""Tracks, in the group coordinator, the partitions for which a share group has state in the share coordinator.

Each change to that state takes two steps. A `begin_` function records the intended change in the group coordinator's
log, and returns the calls to send to the share coordinator. Afterwards, an `end_` function records which calls have
succeeded.

Counterparts: the methods around shareGroupStatePartitionMetadata in GroupMetadataManager.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from broker.coordinator.groups.modern.assignments import Partitions, union, without
from broker.coordinator.groups.share import records
from broker.coordinator.groups.share.share_group import ShareGroup
from broker.coordinator.groups.share.share_groups import ShareGroups
from broker.coordinator.groups.share.state_partition_metadata import StatePartitionMetadata
from broker.coordinator.runtime.shard import CoordinatorResult
from broker.coordinator.share_state.values import NO_START_OFFSET, Call, Delete, Initialize, SharePartitionKey
from broker.metadata.image import TopicsImage
from protocol.ids import Uuid

type Calls = Mapping[SharePartitionKey, Call]


def lacks_state(tracked: StatePartitionMetadata, names: Iterable[str], image: TopicsImage) -> bool:
    topics = (image.by_name[name] for name in names if name in image.by_name)
    return any(len(tracked.initialized.get(topic.id, ())) < len(topic.partitions) for topic in topics)


def begin_initializing(groups: ShareGroups, group_id: str) -> CoordinatorResult[Calls]:
    """Returns an Initialize call to the share coordinator for each partition of the group that may lack share state.

    The group keeps a list of its initialized partitions, and normally those partitions get no call. But the share
    coordinator may have lost their state. So a group coordinator that has just loaded the group returns calls for all
    partitions. It keeps doing so until one round of calls has fully succeeded (`ShareGroup.is_verified`).
    """
    group, image = groups.group(group_id), groups.topics.image
    initialized = group.tracked.only(image.by_id).initialized
    topic_ids = groups.topics.ids(group.topics).union(initialized)
    missing = without({topic_id: frozenset(image.by_id[topic_id].partitions) for topic_id in topic_ids}, initialized)
    calls = dict.fromkeys(
        keys_of(group_id, {} if group.is_verified else initialized), Initialize(group.epoch, NO_START_OFFSET)
    )
    for key in keys_of(group_id, missing):
        # A partition that was added to a known topic is read from its beginning, so that no record is skipped.
        calls[key] = Initialize(group.epoch, 0 if key.topic_id in initialized else NO_START_OFFSET)
    return _record_state(groups, group, group.tracked.before_initializing(missing), calls)


def begin_altering(
    groups: ShareGroups, group_id: str, offsets: Mapping[SharePartitionKey, int]
) -> CoordinatorResult[Calls]:
    group = groups.group(group_id, may_create=True)
    group.check_empty()
    calls = {key: Initialize(group.epoch, offset) for key, offset in offsets.items()}
    return _record_state(groups, group, group.tracked.before_initializing(partitions_in(offsets)), calls)


def end_initializing(
    groups: ShareGroups, group_id: str, done: Iterable[SharePartitionKey], *, is_verified: bool = False
) -> CoordinatorResult[None]:
    group = groups.group(group_id)
    group.is_verified |= is_verified
    return _record_state(groups, group, group.tracked.after_initializing(partitions_in(done)), None)


def begin_deleting(groups: ShareGroups, group_id: str, topic_ids: Collection[Uuid] | None) -> CoordinatorResult[Calls]:
    """Marks the group's share state in these topics (None for all) as being deleted, and returns the Delete calls for
    the share coordinator.
    """
    group, by_id = groups.group(group_id), groups.topics.image.by_id
    group.check_empty()
    tracked = group.tracked.only(by_id)
    deleted = tracked.topic_ids if topic_ids is None else tracked.topic_ids.intersection(topic_ids)
    keys = keys_of(group_id, {topic_id: frozenset(by_id[topic_id].partitions) for topic_id in deleted})
    return _record_state(groups, group, tracked.before_deleting(deleted), dict.fromkeys(keys, Delete()))


def end_deleting(groups: ShareGroups, group_id: str, done: Iterable[Uuid]) -> CoordinatorResult[None]:
    group = groups.group(group_id)
    return _record_state(groups, group, group.tracked.after_deleting(done), None)


def keys_of(group_id: str, partitions: Partitions) -> list[SharePartitionKey]:
    return [
        SharePartitionKey(group_id, topic_id, index)
        for topic_id in sorted(partitions)
        for index in sorted(partitions[topic_id])
    ]


def partitions_in(keys: Iterable[SharePartitionKey]) -> Partitions:
    return union({key.topic_id: frozenset((key.partition,))} for key in keys)


def _record_state[T](
    groups: ShareGroups, group: ShareGroup, tracked: StatePartitionMetadata, reply: T
) -> CoordinatorResult[T]:
    new = (
        ()
        if tracked == group.tracked
        else (records.state_partition_metadata_record(group.group_id, tracked, groups.topics.image),)
    )
    return CoordinatorResult(reply, new, waits_for_commit_of=(group.group_id,))
