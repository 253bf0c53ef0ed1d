"""Detects that the committed offsets of a stalled group have expired.

When an offset expires, the group's lag in that partition disappears. Without this check, the stall would look resolved.

The coordinator writes the same tombstone whether an offset expires or somebody deletes it. So this module checks when
the offset disappeared. An offset that disappeared before its expiry time counts as deleted. Any other counts as
expired.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING

from broker.coordinator.groups.offsets import OffsetKey
from broker.lag.group_offsets import Key
from broker.lag.position import Position

if TYPE_CHECKING:
    from broker.coordinator.groups.group_shard import GroupShard
    from broker.metadata.image import MetadataImage

logger = logging.getLogger(__name__)


class ExpiringOffsets:
    def __init__(self, group_id: str, shard: GroupShard) -> None:
        self._group_id = group_id
        self._shard = shard
        self._due_ms: dict[Key, int] = {}
        """For each partition in which the group has stalled, the time at which the group's committed offset expires."""
        self._positions: Mapping[Key, Position] = {}

    def note_stalls(self, stalled: Collection[Key], list_positions: Callable[[], Mapping[Key, Position]]) -> None:
        """Records when the committed offset of each stalled partition will expire.

        Each call discards the expiry times from earlier calls, except those of offsets that no longer exist.
        `take_expired` still needs these times, to tell an expired offset from a deleted one.
        """
        self._due_ms = {key: due_ms for key, due_ms in self._due_ms.items() if self._is_gone(key)}
        positions = list_positions() if stalled or self._due_ms else {}
        self._positions = {**self._positions, **positions} if self._due_ms else positions
        for key in stalled:
            if (due_ms := self._shard.find_expiry_ms(OffsetKey(self._group_id, *key[0]))) is not None:
                self._due_ms[key] = due_ms

    def take_expired(self, image: MetadataImage, now_ms: int) -> dict[str, int]:
        """Finds the topics in which the group's committed offsets have expired. Returns the group's last known lag in
        each of these topics. A lag of 0 is reported as 1.

        Each expiry is returned only once.
        """
        gone = {key: self._due_ms.pop(key) for key in list(self._due_ms) if self._is_gone(key)}
        topics = {key[0].topic for key, due_ms in gone.items() if due_ms <= now_ms and key[1] in image.topics.by_id}
        unread = {}
        for topic in sorted(topics):
            positions = {key[0].partition: each for key, each in self._positions.items() if key[0].topic == topic}
            offsets = {number: each.committed for number, each in sorted(positions.items()) if each.has_commit}
            logger.warning(
                "The offsets of the group %r in %s have expired while records wait. By partition, they were %s",
                self._group_id,
                topic,
                offsets,
            )
            unread[topic] = max(
                1, sum(max(0, (each.sampled_end or 0) - each.next_offset) for each in positions.values())
            )
        return unread

    def _is_gone(self, key: Key) -> bool:
        return self._shard.store.committed.get(self._group_id, *key[0]) is None
