"""Limits the file descriptors that a node's segments hold.

Descriptors are scarce when one process serves thousands of logs, and client connections need some too. Rolled and
active segments have separate limits:

- A rolled segment opens its file when it is read. At the limit, the least recently used file is closed. Open offset
  index files count against this limit too. Reopening a segment costs a few small reads, however large the segment is.
- An active segment normally keeps its file open. At the limit, the file that was opened first is closed, and the next
  append reopens it. A file with entries in the journal is skipped, because the journal would keep its descriptor.

All logs of a node share one `OpenSegments`. Several threads use it without a lock, because every step is one dictionary
operation. At worst, a race makes a segment give up its file early or late. A read in progress is safe, because the
reader has its own reference to the file. The descriptor is closed only when the last reference is gone (files.py).
"""

from __future__ import annotations

import sys
from collections import OrderedDict
from collections.abc import Callable
from typing import Final, Protocol

SEALED_MAX: Final = 1024
MADE_ROOM: Final = 8


class Releasable(Protocol):
    def release(self) -> None: ...


class Reopenable(Releasable, Protocol):
    journal_files: int

    def close_file(self) -> None: ...


class OpenSegments:
    def __init__(self, *, segments_max: int = SEALED_MAX, active_max: int = sys.maxsize) -> None:
        self._segments: OrderedDict[Releasable, None] = OrderedDict()
        self._active: OrderedDict[Reopenable, None] = OrderedDict()
        """The active segments whose file is open, in the order in which the files were opened."""
        self._active_max = active_max
        self._segments_max = segments_max
        self._on_scarce: Callable[[int], None] | None = None
        self.aborts_version = object()
        """A cache key. Each log caches a list of its segments that have aborted transactions. This key is replaced
        whenever any segment gets its first aborted transaction, which invalidates those lists.
        """
        self.is_given_up = False
        """Whether the node has abandoned its startup, because it was told to stop.

        Log recovery checks this flag, and aborts if it is set. The next start repeats the recovery.
        """

    @classmethod
    def with_files(cls, files_max: int, on_scarce: Callable[[int], None]) -> OpenSegments:
        """Creates an instance that keeps at most `files_max` files open.

        `on_scarce` is called once: the first time that the limit forces an active segment to close its file.
        """
        sealed = min(SEALED_MAX, files_max // 4)
        segments = cls(segments_max=sealed, active_max=files_max - sealed)
        segments._on_scarce = on_scarce
        return segments

    @property
    def is_scarce(self) -> bool:
        """Whether the limit on open segment files is reached, so that opening one file closes another.

        A reader should then release a segment's file quickly, and not hold it until a client has received the data. A
        file cannot be closed while a reader holds it, so slow readers would push the node over the limit.
        """
        return len(self._active) >= self._active_max or len(self._segments) >= self._segments_max < SEALED_MAX

    @property
    def has_room_for_journal(self) -> bool:
        """Whether the journal may keep a further file open. It leaves a tenth of the limit to files that can close."""
        return len(self._active) <= 0.9 * self._active_max

    def opened_active(self, segment: Reopenable) -> None:
        """Notes that the active segment of a log has opened its file."""
        self._active[segment] = None
        if len(self._active) > self._active_max:
            if self._on_scarce is not None:
                on_scarce, self._on_scarce = self._on_scarce, None
                on_scarce(self._active_max)
            self._close_active()

    def make_room(self) -> bool:
        """Closes some segment files, because the process has run out of descriptors. Returns False if none was open."""
        count = len(self._segments) + len(self._active)
        for _ in range(MADE_ROOM):
            self._release_oldest()
            self._close_active()
        return count > 0

    def _close_active(self) -> None:
        for _ in range(len(self._active)):
            try:
                segment, _ = self._active.popitem(last=False)
            except KeyError:
                return
            if not segment.journal_files:
                segment.close_file()
                return
            self._active[segment] = None

    def use(self, segment: Releasable) -> None:
        """Notes that the segment is being read, so that its file is the last to be closed."""
        self._segments[segment] = None
        try:
            self._segments.move_to_end(segment)
        except KeyError:
            return
        if len(self._segments) > self._segments_max:
            self._release_oldest()

    def forget(self, segment: Releasable) -> None:
        """Stops counting a segment's file against the limit on open files.

        Call this when the segment is closed or deleted. Also call it when the segment becomes active or is rolled,
        because active and rolled segments have separate limits.
        """
        self._segments.pop(segment, None)
        self._active.pop(segment, None)  # type: ignore[call-overload]

    def _release_oldest(self) -> None:
        try:
            segment, _ = self._segments.popitem(last=False)
        except KeyError:
            return
        segment.release()

    def __len__(self) -> int:
        return len(self._segments)
