"""Replaces old segments with the segment that compaction or a repair has written, in crash-safe steps.

1. The new segment's files are renamed from `*.cleaned` to `*.swap`. If the node crashes after this step, the next start
   finishes the replacement (leftovers.py).
2. The log switches to the new segment, and the old segments' files are renamed to `*.deleted`.
3. The `*.swap` files get their final names.

After each step, an executor syncs the log's folder. The renames themselves run on the thread that owns the log. They
would be unsafe on an executor: while a rename is queued there, the owning thread may delete or truncate the log. The
delayed rename could then affect a new file with the same name.

Readers on other threads may still use the old segments. Files that they have already opened stay readable. If a file
can no longer be opened, the reader retries with the new segment (readable_log.py).

Kafka's counterpart: LocalLog.replaceSegments.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final

from protocol.errors import StorageError
from storage.failures import storage_error
from storage.offset_index import CorruptIndexError
from storage.readable_log import floor_of
from storage.segment import CLEANED, SWAP, Segment

if TYPE_CHECKING:
    from storage.log import Log

SET_ASIDE_AT_ONCE: Final = 16
"""How many old segments are renamed in one step of a segment replacement. Such a step takes well below a
millisecond.
"""

Wait = Callable[[], None]


class SegmentReplacement:
    """The step-by-step replacement of old segments with a compacted or repaired segment. Create an instance with
    `begin`.
    """

    def __init__(self, log: Log, old: Sequence[Segment], new: Segment) -> None:
        self._log = log
        self._old = deque(old)
        self._new = new
        self._step: Callable[[int], Wait | None] = self._announce
        self._wait: Wait = _nothing

    @classmethod
    def begin(cls, log: Log, old: Sequence[Segment], new: Segment) -> SegmentReplacement | None:
        """Starts replacing the `old` segments with the segment `new`, which comes from `load_cleaned`.

        Does nothing and returns None if any of the `old` segments is no longer a closed segment of the log.
        """
        assert log.replacement is None, log
        first = floor_of(log.segments, new.base_offset)
        if log.segments[first : first + len(old)] != list(old) or old[-1] is log.active:
            return None
        log.set_replacement(cls(log, old, new))
        return log.replacement

    def advance(self, now_ms: int) -> Wait | None:
        """Takes the next step of the segment replacement. Returns the job that an executor must run before the
        following step, or None at the end.

        Raises StorageError on failure. After a TransientStorageError, the same step can be tried again.
        """
        log = self._log
        if log.failure is not None:
            raise log.failure
        if log.replacement is not self:
            return None  # An operation that needed exclusive access to the log has finished this replacement.
        try:
            wait = self._step(now_ms)
        except OSError as e:
            raise storage_error(log.log_dir, e, f"replacing segments of {log.topic_partition}") from e
        if wait is None:
            log.set_replacement(None)
            self._wait = _nothing  # A bound method would keep this object, and its segment, in a reference cycle.
        else:
            self._wait = wait
        return wait

    def finish(self, now_ms: int) -> None:
        """Runs all remaining steps synchronously. This is safe even while an executor is still running the job that
        `advance` last returned.
        """
        wait: Wait | None = self._wait
        while wait is not None:
            wait()
            wait = self.advance(now_ms)

    def moved_to(self, directory: str) -> None:
        """Updates the segments' paths after the log's folder was renamed."""
        for segment in (self._new, *self._old):
            segment.moved_to(directory)

    def _announce(self, _: int) -> Wait:
        self._new.change_ending(SWAP)
        self._step = self._take_over
        return self._sync_names

    def _take_over(self, now_ms: int) -> Wait:
        self._log.replace_segments(len(self._old), self._new)
        self._step = self._set_aside
        return self._set_aside(now_ms)

    def _set_aside(self, now_ms: int) -> Wait:
        part = list(islice(self._old, SET_ASIDE_AT_ONCE))
        # The producer state before the new segment is the same as before the first old one.
        self._log.set_aside(part, now_ms, replaced=self._new.base_offset)
        for _ in part:
            self._old.popleft()
        if self._old:
            return _nothing
        self._step = self._settle
        return self._sync_names

    def _settle(self, _: int) -> Wait:
        self._new.change_ending("")
        self._step = _end
        return self._sync_names

    def _sync_names(self) -> None:
        log = self._log
        try:
            # The log may have been deleted meanwhile.
            with suppress(FileNotFoundError):
                log.files.sync_dir(log.directory)
        except OSError as e:
            raise StorageError(log.log_dir, f"syncing {log.directory}: {e}") from e


def load_cleaned(log: Log, base_offset: int, size: int) -> Segment:
    """Loads a new segment from the `.cleaned` files that compaction or a repair has written. This reads files, so run
    it on an executor. Raises OSError, or CorruptIndexError for invalid indexes.
    """
    segment = log.segment_at(base_offset, size)
    segment.ending = CLEANED
    found = segment.file().size()
    if found != size:
        raise CorruptIndexError(f"{segment.path()} has {found} bytes instead of {size}")
    with suppress(FileNotFoundError):
        segment.load_aborted()
    segment.max_timestamp_and_offset()
    return segment


def _end(_: int) -> None:
    return None


def _nothing() -> None:
    pass
