"""Removes the offsets of deleted topics, committed and pending ones.

A recreated topic keeps its own offsets, which have another topic id, or were recorded after the deletion. A tombstone
would remove them as well, so where a partition has both kinds, a transaction has to end first. Counterpart:
OffsetMetadataManager.onPartitionsDeleted.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

from broker.coordinator.groups.offset_records import offset_tombstone
from broker.coordinator.groups.offsets import OffsetKey, OffsetStore, is_same_topic
from broker.coordinator.runtime.shard import ShardTimers
from broker.coordinator.runtime.sweep import Sweep
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, Uuid

logger = logging.getLogger(__name__)

RETRY_MS: Final = 500


class DeletedTopics:
    def __init__(self, topic_partition: TopicPartition, store: OffsetStore, timers: ShardTimers) -> None:
        self._topic_partition = topic_partition
        self._store = store
        self._timers = timers
        self._count = 0

    def remove(self, topics: Mapping[str, Sequence[Uuid]], end_offset: int) -> None:
        """Removes the offsets of deleted topics, by name with their ids, that were recorded before `end_offset`."""
        self._count += 1
        _Removal(self._topic_partition, self._store, self._timers, self._count, topics, end_offset)


class _Removal:
    """One deletion of topics. It ends when no group has offsets in them."""

    def __init__(
        self,
        topic_partition: TopicPartition,
        store: OffsetStore,
        timers: ShardTimers,
        number: int,
        topics: Mapping[str, Sequence[Uuid]],
        end_offset: int,
    ) -> None:
        self._topic_partition = topic_partition
        self._store = store
        self._timers = timers
        self._key = ("topics-deleted", str(number))
        self._ids = topics
        self._end_offset = end_offset
        self._unseen = store.group_ids()
        """The groups that were not looked at yet."""
        self._again: deque[str] = deque()
        """The groups that had offsets in the topics when they were looked at."""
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
        """Yields where offsets are to be removed. The groups that have some go to `found`."""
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
        """Says of all offsets at a place, committed and pending, whether they are of a deleted topic."""
        return {
            offset.record_offset < self._end_offset
            and any(is_same_topic(offset.topic_id, topic_id) for topic_id in self._ids[place.topic])
            for offset in self._store.all_of(*place)
        }

    def _tombstones(self, place: OffsetKey) -> Sequence[CoordinatorRecord]:
        return (offset_tombstone(*place),) if self._are_gone(place) == {True} else ()


def _drain(items: deque[str]) -> Iterator[str]:
    while items:
        yield items.popleft()
