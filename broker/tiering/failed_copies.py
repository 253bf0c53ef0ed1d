"""Remembers why a partition's segment copies fail, and limits the number of failed attempts in the remote log metadata.

Each attempt normally gets a new segment id, because an upload that timed out may still complete later. After
ATTEMPTS_MAX failures for one segment, the oldest attempt's id is reused, once its uploads can no longer complete.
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
