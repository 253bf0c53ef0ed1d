"""The offsets that a group has in the replicated part of `__consumer_offsets`, for OffsetFetch.

A commit changes `OffsetStore` as soon as it is appended. Until it is replicated and synced, it can still be lost, and a
consumer that started from it would skip records. OffsetFetch could wait for that, but then no tool could read a group's
offsets while a follower is down. So the values that pending commits have replaced are kept here, and shown instead.

Only commits can be looked past. A reader waits for a pending deletion or a transaction's marker: the producer has
already been told that its transaction is committed, and a deleted offset may belong to a deleted topic.

Kafka's counterpart: the snapshots of TimelineHashMap.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from broker.coordinator.groups.new_partitions import START_OFFSET
from broker.coordinator.groups.offsets import OffsetAndMetadata, Replaced, is_valid_for
from broker.coordinator.runtime.shard import LogProgress
from protocol.ids import Uuid

REPLACED_MAX: Final = 100_000
"""How many replaced offsets a shard keeps while its log is not replicated. A reader waits for any later commit."""

GroupOffsets = dict[str, dict[int, OffsetAndMetadata]]


@dataclass
class _Loading:
    """The progress of a shard that is still loading. It keeps nothing, because readers wait for all that it loads."""

    next_offset: int = 0
    high_watermark: int = sys.maxsize


class ReplicatedOffsets:
    def __init__(self) -> None:
        self.progress: LogProgress = _Loading()
        self._newer: Replaced = {}
        self._older: Replaced = {}
        """What the records before `_older_end` have replaced. It is dropped whole, which is cheaper than by entry."""
        self._older_end = 0
        self._waits_until: dict[str, int] = {}
        """Maps a group to the end of its last batch with a deletion or a marker."""
        self._waits_end = 0

    def find_room(self, record_offset: int) -> Replaced | None:
        """Returns where the commits from `record_offset` on must keep the values that they replace, if anywhere."""
        high_watermark = self.progress.high_watermark
        if record_offset < high_watermark:
            return None
        if self._older_end <= high_watermark:
            self._older, self._older_end = self._newer, record_offset
            self._newer = {}
        elif len(self._newer) >= REPLACED_MAX:
            return None
        return self._newer

    def on_deletion_or_marker(self, group_id: str) -> None:
        """Makes the group's readers wait for the batch that is being replayed."""
        progress = self.progress
        if progress.high_watermark < progress.next_offset:
            if self._waits_end <= progress.high_watermark:
                self._waits_until.clear()
            self._waits_until[group_id] = self._waits_end = progress.next_offset

    def find(self, group_id: str, latest: GroupOffsets, id_of: Callable[[str], Uuid | None]) -> GroupOffsets | None:
        """Returns a group's offsets `latest` as they were at the high watermark, or None if the reader must wait."""
        high_watermark = self.progress.high_watermark
        if self._waits_until.get(group_id, 0) > high_watermark:
            return None
        found: GroupOffsets = {}
        for topic, stored in latest.items():
            partitions = found[topic] = dict(stored)
            for index in [index for index, each in stored.items() if each.record_offset >= high_watermark]:
                while (pending := partitions[index]).record_offset >= high_watermark:
                    kept = self._older if pending.record_offset < self._older_end else self._newer
                    if pending.record_offset not in kept:
                        return None
                    replaced = kept[pending.record_offset]
                    if replaced is not None and is_valid_for(replaced.topic_id, id_of(topic)):
                        partitions[index] = replaced
                    elif pending.committed_offset == START_OFFSET:
                        return None  # It may be our own for an added partition, which "no offset" would skip.
                    else:
                        del partitions[index]
                        break
        return found
