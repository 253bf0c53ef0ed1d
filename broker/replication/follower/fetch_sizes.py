"""Decides how many bytes of one partition a follower asks for in a fetch. Does no I/O.

A follower that is far behind sends one fetch per round trip. So it needs large fetches to catch up with a distant
leader. But large fetches mean large writes, which delay other syncs on the same disk, and producers wait for those
syncs. So the fetch size doubles while the fetched records are synced quickly, and is halved after a slow sync.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

BACKLOG_BYTES_MAX: Final = 8 << 20
FIRST_FETCH_BYTES: Final = 16 << 10
QUICK_SYNC_S: Final = 0.05


class FetchSizes:
    def __init__(self, in_sync_bytes: int, backlog_bytes_max: int, is_throttled: Callable[[str], bool]) -> None:
        """Sets the size limits. `is_throttled` says whether a topic has throttled replicas on any broker."""
        self.in_sync_bytes = in_sync_bytes
        self._backlog_bytes = in_sync_bytes
        self._backlog_bytes_max = backlog_bytes_max
        self._is_throttled = is_throttled

    def first_bytes(self, partitions: int) -> int:
        """Returns how many bytes a replica outside the ISR requests in its first fetch, when its lag is still unknown.

        `partitions` is the number of replicas that are about to make such a first fetch. They share a small number of
        bytes, because a large response would delay the in-sync partitions that producers wait for.
        """
        return max(min(FIRST_FETCH_BYTES // partitions, self.in_sync_bytes), 1)

    def backlog_bytes(self, topic: str, partitions: int) -> int:
        """Returns the fetch size for a replica that has many old records to copy.

        `partitions` is the number of replicas with such a backlog. They share the bytes of one fetch equally, so that a
        small backlog does not wait behind a large one.
        """
        # A quota is charged after the read, and forgets it within seconds. So large reads would exceed a low rate.
        return (
            self.in_sync_bytes
            if self._is_throttled(topic)
            else max(self._backlog_bytes // partitions, self.in_sync_bytes)
        )

    def on_backlog_synced(self, waited_s: float) -> None:
        if waited_s > QUICK_SYNC_S:
            self._backlog_bytes = max(self._backlog_bytes // 2, self.in_sync_bytes)
        else:
            self._backlog_bytes = min(self._backlog_bytes * 2, self._backlog_bytes_max)
