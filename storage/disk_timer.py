"""Times the syncs and blocking writes in a log directory. The times distinguish a hanging disk from a slow or busy one.

Each call is timed separately, by the thread that makes it. So a job's wait in a queue does not count. Nor does a job
with many syncs look like one long sync.

Appends on the event loop need no timer. If such an append hangs, the node stops sending heartbeats, and the controller
fences it.

Apache Kafka has no counterpart.
"""

from __future__ import annotations

import math
import posixpath
from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from threading import get_ident
from typing import Any, Final, cast

from protocol.extensions.node_health import DiskHealth
from protocol.wire import Buffer
from storage.files import DiskFile, File, Files

SYNCS_KEPT: Final = 15
SYNCS_MIN: Final = 3
MEDIAN_WINDOW_S: Final = 60.0
LONGEST_WINDOW_S: Final = 10.0
LONG_WAIT_S: Final = 0.5
LONG_WAITS_FOR_S: Final = 61.0
"""Writes must wait long for this time before that is reported, so that a busy minute is not."""


class DiskTimer:
    """Measures how long the syncs and blocking writes in one log directory take.

    Threads share this object without a lock, because every access to its containers is a single atomic operation.
    """

    def __init__(self, path: str, monotonic: Callable[[], float]) -> None:
        self._path = path
        self._monotonic = monotonic
        self._started_s: dict[int, float] = {}
        """The start time of the sync or write that each thread is currently running, by thread id."""
        self._syncs: deque[tuple[float, float]] = deque(maxlen=SYNCS_KEPT)
        """The end time and the duration of each recent sync. These are plain tuples, because a NamedTuple would add a
        function call to every sync.
        """
        self._longest = -math.inf, 0.0
        self._long_waits: deque[float] = deque(maxlen=SYNCS_KEPT)
        """The latest long waits of writes for their syncs, since the last pause. Only the event loop uses these."""
        self._long_waits_since_s = self._last_wait_s = -math.inf
        self.native_sync_ages: list[Callable[[], float]] = []
        """For each pool of the C extension, a callback that returns the age in seconds of its oldest running sync.

        This class cannot time those syncs itself. So the code that adds a callback must also call `add_sync` whenever
        such a sync finishes.
        """

    def time_write[T](self, write: Callable[[], T]) -> T:
        """Runs `write`, and records its start time so that a write that hangs can be noticed.

        `write` may make several syncs, which are timed too. Each sync resets the start time. So a job with many quick
        syncs does not look like one hanging call.
        """
        thread = get_ident()
        is_nested = thread in self._started_s
        self._started_s[thread] = self._monotonic()
        try:
            return write()
        finally:
            if is_nested:
                self._started_s[thread] = self._monotonic()
            else:
                del self._started_s[thread]

    def time_sync(self, sync: Callable[[], None]) -> None:
        started_s = self._monotonic()
        self.time_write(sync)
        now_s = self._monotonic()
        self.add_sync(now_s, now_s - started_s)

    def add_sync(self, now_s: float, duration_s: float) -> None:
        self._syncs.append((now_s, duration_s))
        if duration_s >= self._longest_s(now_s):
            self._longest = now_s, duration_s

    def add_wait(self, now_s: float, duration_s: float) -> None:
        """Notes how long a write has waited for its sync, including its wait for other syncs."""
        started_s = now_s - duration_s
        # On an overloaded disk too, some writes come just before their turn. So a few short waits end nothing.
        if started_s - self._last_wait_s > LONGEST_WINDOW_S:
            self._long_waits.clear()
        if duration_s >= LONG_WAIT_S:
            if not self._long_waits:
                self._long_waits_since_s = started_s
            self._long_waits.append(duration_s)
            self._last_wait_s = now_s

    def _lasting_wait_s(self, now_s: float) -> float:
        is_lasting = self._last_wait_s - self._long_waits_since_s >= LONG_WAITS_FOR_S
        if not (self._long_waits and is_lasting) or now_s - self._last_wait_s > MEDIAN_WINDOW_S:
            return 0.0
        # A request for many partitions waits for the slowest, so the median would understate what producers see.
        return sorted(self._long_waits)[len(self._long_waits) * 3 // 4]

    def _longest_s(self, now_s: float) -> float:
        ended_s, duration_s = self._longest
        return duration_s if now_s - ended_s < LONGEST_WINDOW_S else 0.0

    def describe(self, responsive_s: float) -> DiskHealth:
        """Returns the disk's current latency figures.

        One figure is the age of the oldest unfinished sync or write. If the whole process has stalled, that age can be
        high even on a healthy disk. So only the time since the last stall counts. `responsive_s` is the number of
        seconds since that stall.
        """
        started, syncs = self._started_s.copy(), self._syncs.copy()
        now_s = self._monotonic()
        native_s = max((age_s() for age_s in self.native_sync_ages), default=0.0)
        pending_s = min(max(now_s - min(started.values(), default=now_s), native_s), responsive_s)
        last_ended_s, _ = syncs[-1] if syncs else (-math.inf, 0.0)
        stalled_s = min(pending_s, now_s - last_ended_s)
        recent = sorted(duration_s for ended_s, duration_s in syncs if now_s - ended_s < MEDIAN_WINDOW_S)
        median_s = recent[(len(recent) - 1) // 2] if len(recent) >= SYNCS_MIN else 0.0
        return DiskHealth(
            self._path,
            pending_ms=int(pending_s * 1000),
            stalled_ms=int(stalled_s * 1000),
            median_sync_ms=round(median_s * 1000, 3),
            longest_sync_ms=round(self._longest_s(now_s) * 1000, 3),
            lasting_wait_ms=round(self._lasting_wait_s(now_s) * 1000),
        )


def with_timers(files: Files, timers: Mapping[str, DiskTimer]) -> Files:
    """Wraps `files` so that syncs are timed. `timers` maps the path of each log directory to its timer."""
    return cast(Files, _TimedFiles(files, timers))


def unwrap_timed_file(file: File | None) -> tuple[DiskFile, DiskTimer] | None:
    """Returns the `DiskFile` and the timer inside a file from `with_timers`, so that the caller can sync it directly.

    Returns None for any other kind of file. Such a file may do additional work in its `sync` method, and a direct sync
    would skip that work.
    """
    timed: object = file
    if type(timed) is _TimedFile and type(timed.file) is DiskFile:
        return timed.file, timed.timer
    return None


class _TimedFiles:
    def __init__(self, files: Files, timers: Mapping[str, DiskTimer]) -> None:
        self._files = files
        # One directory may lie in another, so the longest path comes first.
        self._timers = {f"{path}/": timers[path] for path in sorted(timers, key=len, reverse=True)}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._files, name)

    def open(self, path: str, *, create: bool = False, exclusive: bool = False) -> File:
        file = self._files.open(path, create=create, exclusive=exclusive)
        timer = self._find_timer(path)
        return file if timer is None else cast(File, _TimedFile(file, timer))

    def sync_dir(self, path: str) -> None:
        self._time_sync(f"{path}/", partial(self._files.sync_dir, path))

    def sync_file(self, path: str) -> None:
        self._time_sync(path, partial(self._files.sync_file, path))

    def write_bytes(self, path: str, data: Buffer, *, sync: bool = False) -> None:
        write = partial(self._files.write_bytes, path, data, sync=sync)
        timer = self._find_timer(path)
        if timer is None:
            write()
        elif sync:
            timer.time_sync(write)
        else:
            timer.time_write(write)

    def write_atomically(self, path: str, data: Buffer, *, sync_directory: bool = True) -> None:
        self._time_sync(path, partial(self._files.write_atomically, path, data, sync_directory=False))
        if sync_directory:
            self.sync_dir(posixpath.dirname(path) or ".")

    def _time_sync(self, path: str, sync: Callable[[], None]) -> None:
        timer = self._find_timer(path)
        if timer is None:
            sync()
        else:
            timer.time_sync(sync)

    def _find_timer(self, path: str) -> DiskTimer | None:
        return next((timer for prefix, timer in self._timers.items() if path.startswith(prefix)), None)


class _TimedFile:
    __slots__ = ("__weakref__", "file", "fileno", "pread_nowait", "pwritev", "timer", "write_batch")

    def __init__(self, file: File, timer: DiskTimer) -> None:
        self.file = file
        self.timer = timer
        # Every produce or fetch calls these, and `__getattr__` would be slow.
        self.fileno = file.fileno
        self.pread_nowait = file.pread_nowait
        self.pwritev = file.pwritev
        self.write_batch = file.write_batch

    def __getattr__(self, name: str) -> Any:
        return getattr(self.file, name)

    def sync(self) -> None:
        self.timer.time_sync(self.file.sync)
