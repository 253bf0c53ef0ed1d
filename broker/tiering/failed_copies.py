"""Remembers why the copies of a partition fail, and keeps its attempts from filling the metadata.

Each attempt is recorded with a new id, because a write that timed out may still land. After ATTEMPTS_MAX failures of
one segment, the oldest id is used again, once its writes can no longer land.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from storage.remote.segment_metadata import RemoteSegment

ATTEMPTS_MAX: Final = 20
"""The number of failed copies of a segment after which their ids are reused. With the default intervals, the oldest
attempt's writes can no longer arrive by then.
"""


class FailedCopies:
    def __init__(self) -> None:
        self.error = ""
        self.is_refused = False
        """Whether the store refuses the copy, so that waiting does not help."""
        self._attempts: deque[tuple[RemoteSegment, float]] = deque()

    def add(self, attempt: RemoteSegment, settled_s: float) -> None:
        self._attempts.append((attempt, settled_s))

    def may_try(self, now_s: float) -> bool:
        return len(self._attempts) < ATTEMPTS_MAX or now_s >= self._attempts[0][1]

    def take_settled(self) -> RemoteSegment | None:
        """Removes and returns the oldest failed attempt for reuse once `ATTEMPTS_MAX` have failed; otherwise returns
        None.
        """
        return self._attempts.popleft()[0] if len(self._attempts) >= ATTEMPTS_MAX else None
