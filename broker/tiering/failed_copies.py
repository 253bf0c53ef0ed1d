"""Tracks a partition's failed segment uploads. It remembers the last error, and limits how many entries the failed
uploads add to the remote log metadata.

An upload that timed out may still complete later, and must not overwrite the objects of a newer attempt. So each
attempt normally gets a new segment id, which adds an entry to the metadata. After ATTEMPTS_MAX failures for one
segment, the segment gets no more new ids. The next attempt waits until the oldest attempt can no longer complete, and
reuses that attempt's id.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from storage.remote.segment_metadata import RemoteSegment

ATTEMPTS_MAX: Final = 20
"""How many uploads of one segment may fail before remote segment ids are reused.

Each upload attempt normally gets a new id. After this many failures, the next attempt reuses the oldest attempt's id.

An upload that timed out may still reach the store later, and would overwrite newer objects with the same id. So an id
is reused only once its old upload can no longer arrive. With the default retry intervals, this many attempts take long
enough that no extra wait is needed.
"""


class FailedCopies:
    def __init__(self) -> None:
        self.error = ""
        self.is_refused = False
        """Whether the last upload failed for a reason that an operator must fix, such as wrong credentials or a full
        store.
        """
        self._attempts: deque[tuple[RemoteSegment, float]] = deque()

    def add(self, attempt: RemoteSegment, settled_s: float) -> None:
        self._attempts.append((attempt, settled_s))

    def may_try(self, now_s: float) -> bool:
        return len(self._attempts) < ATTEMPTS_MAX or now_s >= self._attempts[0][1]

    def take_settled(self) -> RemoteSegment | None:
        """Removes and returns the oldest failed upload, so that its segment id can be reused. Returns None if fewer
        than `ATTEMPTS_MAX` uploads have failed.
        """
        return self._attempts.popleft()[0] if len(self._attempts) >= ATTEMPTS_MAX else None
