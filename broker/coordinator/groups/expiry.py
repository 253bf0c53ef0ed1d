"""Expires offsets, and deletes groups that have neither members nor offsets.

Only unused offsets expire:

- If a group has been empty for the retention time, all its offsets expire.
- While a group has members, an offset can expire only if no member subscribes to the offset's topic.
- If a group has never had members, each offset expires by its own age.

No offset expires while a classic group rebalances (KAFKA-13636), or while an open transaction has an offset for the
same group and partition. All relevant timestamps are in the log, so retention is unaffected by a failover or restart.

This module also removes the committed and pending offsets of deleted topics. If a topic has been recreated, its new
offsets are kept. They are recognized by their topic id, or by having been written after the deletion.

A group can have two offsets under the same topic name and partition number. For example, its committed offset belongs
to the deleted topic, and an open transaction has a pending offset for the recreated topic. A tombstone would remove
both offsets, so the removal waits until the transaction ends.

Counterparts: cleanupExpiredOffsets and onPartitionsDeleted of OffsetMetadataManager, OffsetExpirationCondition;
KIP-211.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Final

from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import Group, Groups
from broker.coordinator.groups.offset_records import offset_tombstone
from broker.coordinator.groups.offsets import NO_EXPIRY, OffsetAndMetadata, OffsetKey, OffsetStore
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers
from broker.coordinator.runtime.sweep import Sweep
from broker.environment.environment import Clock
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, Uuid

logger = logging.getLogger(__name__)

EXPIRY_KEY: Final = ("expire-group-metadata",)


RETRY_MS: Final = 500


@dataclass(eq=False, repr=False)
class OffsetExpiry:
    _topic_partition: TopicPartition
    _groups: Groups
    _store: OffsetStore
    _settings: GroupSettings
    _timers: ShardTimers
    _counters: GroupCounters
    _retention_clock: Clock

    def schedule(self) -> None:
        self._timers.schedule(EXPIRY_KEY, self._settings.offsets_retention_check_interval_ms, self._remove_offsets)

    # ---- offsets

    def _remove_offsets(self, now_ms: int) -> CoordinatorResult[None]:
        def on_end(error: ErrorCode, count: int) -> None:
            self._counters.expired_offsets += count
            if count:
                logger.info("%s: %d offsets have expired", self._topic_partition, count)
            if error:
                self.schedule()
            else:
                self._timers.schedule(EXPIRY_KEY, 0, self._remove_groups)

        trusted_ms = self._retention_clock.wall_ms()
        return Sweep(
            self._timers,
            EXPIRY_KEY,
            self._expired_offsets(trusted_ms),
            lambda place: self._tombstones_if_expired(place, trusted_ms),
            on_end,
        ).run_slice(now_ms)

    def _expired_offsets(self, now_ms: int) -> Iterator[OffsetKey | None]:
        """Scans all offsets, and yields the key of each expired one.

        Between the keys, this generator yields None, which gives the caller a chance to pause the scan. The store may
        be modified during a pause.
        """
        by_group = self._store.committed.by_group
        for group_id in list(by_group):
            topics = by_group.get(group_id, {})
            group = self._groups.get(group_id)
            for topic in list(topics):
                if _is_wanted(group, topic):
                    yield None
                    continue
                partitions = topics.get(topic, {})
                for partition in list(partitions):
                    offset = partitions.get(partition)
                    has_expired = offset is not None and self._has_expired(group, offset, now_ms)
                    yield OffsetKey(group_id, topic, partition) if has_expired else None

    def _tombstones_if_expired(self, place: OffsetKey, now_ms: int) -> Sequence[CoordinatorRecord]:
        offset = self._store.committed.get(*place)
        group = self._groups.get(place.group_id)
        if offset is None or _is_wanted(group, place.topic) or not self._has_expired(group, offset, now_ms):
            return ()
        return () if self._store.has_pending(*place) else (offset_tombstone(*place),)

    def _has_expired(self, group: Group | None, offset: OffsetAndMetadata, now_ms: int) -> bool:
        return now_ms >= self._find_due_ms(group, offset)

    def _find_due_ms(self, group: Group | None, offset: OffsetAndMetadata) -> int:
        if offset.expire_timestamp_ms != NO_EXPIRY:
            return offset.expire_timestamp_ms
        since_ms = offset.commit_timestamp_ms
        if group is not None:
            since_ms = group.retained_since_ms(since_ms)
        return since_ms + self._settings.offsets_retention_ms

    def find_expiry_ms(self, place: OffsetKey) -> int | None:
        """Returns when an offset is due to expire; None if there is no such offset or members may still need it."""
        offset = self._store.committed.get(*place)
        group = self._groups.get(place.group_id)
        return None if offset is None or _is_wanted(group, place.topic) else self._find_due_ms(group, offset)

    # ---- groups

    def _remove_groups(self, now_ms: int) -> CoordinatorResult[None]:
        def on_end(error: ErrorCode, count: int) -> None:
            if count:
                logger.info("%s: %d groups without members and offsets are removed", self._topic_partition, count)
            self.schedule()

        candidates = (group_id if self._is_over(group_id) else None for group_id in self._groups.ids())
        return Sweep(self._timers, EXPIRY_KEY, candidates, self._tombstones_if_over, on_end).run_slice(now_ms)

    def _is_over(self, group_id: str) -> bool:
        if group_id in self._store.committed.by_group or group_id in self._store.open_producers:
            return False
        group = self._groups.get(group_id)
        return group is not None and group.is_empty and group.may_expire

    def _tombstones_if_over(self, group_id: str) -> Sequence[CoordinatorRecord]:
        group = self._groups.get(group_id)
        return group.deletion() if group is not None and self._is_over(group_id) else ()


def _is_wanted(group: Group | None, topic: str) -> bool:
    """Whether the group's offsets in a topic must not expire, because members may still need them."""
    return group is not None and (not group.may_expire or group.is_subscribed_to(topic))


class DeletedTopics:
    def __init__(self, topic_partition: TopicPartition, store: OffsetStore, timers: ShardTimers) -> None:
        self._topic_partition = topic_partition
        self._store = store
        self._timers = timers
        self._count = 0

    def remove(self, topics: Mapping[str, Container[Uuid]], end_offset: int) -> None:
        """Starts removing the committed offsets of deleted topics.

        `topics` maps the name of each deleted topic to the topic ids that this name has had. Some offsets were stored
        without a topic id. To remove those offsets too, include ZERO_UUID among the ids.

        `end_offset` is an offset in the group coordinator's own partition of `__consumer_offsets`. Commits that were
        written there at or after `end_offset` are kept, because they may belong to a recreated topic.
        """
        self._count += 1
        _Removal(self._topic_partition, self._store, self._timers, self._count, topics, end_offset)


class _Removal:
    """A background removal of the offsets of some deleted topics. The removal ends when no group has offsets in those
    topics.
    """

    def __init__(
        self,
        topic_partition: TopicPartition,
        store: OffsetStore,
        timers: ShardTimers,
        number: int,
        topics: Mapping[str, Container[Uuid]],
        end_offset: int,
    ) -> None:
        self._topic_partition = topic_partition
        self._store = store
        self._timers = timers
        self._key = ("topics-deleted", str(number))
        self._ids = topics
        self._end_offset = end_offset
        self._unseen = store.group_ids()
        """The ids of the groups that have not been checked for offsets in the deleted topics yet."""
        self._again: deque[str] = deque()
        """The ids of the groups in which the previous scan found offsets of the deleted topics. The next scan checks
        these groups again.
        """
        self._start(0)

    def _start(self, delay_ms: int) -> None:
        found: list[str] = []

        def on_end(error: ErrorCode, count: int) -> None:
            if count:
                logger.info("%s: %d offsets of deleted topics are removed", self._topic_partition, count)
            if found:
                self._again.extend(found)
                self._start(RETRY_MS)

        sweep = Sweep(self._timers, self._key, self._offsets_to_remove(found), self._tombstones, on_end)
        self._timers.schedule(self._key, delay_ms, sweep.run_slice)

    def _offsets_to_remove(self, found: list[str]) -> Iterator[OffsetKey | None]:
        """Yields the key of each offset that belongs to a deleted topic, and appends the id of the offset's group to
        `found`.

        Between the keys, this generator yields None, which gives the caller a chance to pause the scan.
        """
        for group_id in chain(_drain(self._again), self._unseen):
            yield None
            for place in self._store.keys_in(group_id, self._ids):
                if True not in self._are_gone(place):
                    yield None
                    continue
                if not found or found[-1] != group_id:
                    found.append(group_id)
                yield place

    def _are_gone(self, place: OffsetKey) -> set[bool]:
        """Checks whether a group's offsets in one partition belong to a deleted topic.

        There may be several offsets: the committed one, and those pending in transactions. The result is:

        - {True} if all of them belong to a deleted topic;
        - {False} if none do;
        - {True, False} if only some do;
        - empty if there are no offsets.
        """
        return {
            offset.record_offset < self._end_offset and offset.topic_id in self._ids[place.topic]
            for offset in self._store.all_of(*place)
        }

    def _tombstones(self, place: OffsetKey) -> Sequence[CoordinatorRecord]:
        return (offset_tombstone(*place),) if self._are_gone(place) == {True} else ()


def _drain(items: deque[str]) -> Iterator[str]:
    while items:
        yield items.popleft()
