"""Reserves disk space in a log directory, so that an operator can still delete topics and records when the disk is
full.

Deleting a topic or lowering its retention writes to the metadata log, and trimming a log writes a checkpoint. Two
things keep space for these writes:

- Appends are refused while the free space is below a limit, called the *reserved bytes*. Internal topics may continue
  down to half of that limit, so that consumers can commit and transactions can end.
- Refusing appends does not help if another program fills the disk. For that case, a placeholder file, `.reserve`, holds
  some space. Its full size is a quarter of the reserved bytes. The file shrinks whenever a small write finds the disk
  full (reserving_files.py), and grows back once there is space.

The free space is not measured for every append. A measurement grants an `allowance` of bytes, and the next measurement
happens when appends have used up the allowance. Apache Kafka reserves no space, and ignores `.reserve`.
"""

from __future__ import annotations

import threading
from contextlib import suppress
from typing import Final

from protocol.extensions.files import RESERVE_FILE
from storage.failures import DiskFullError
from storage.files import Files

AUTOMATIC: Final = -1
"""The value of the reserved bytes setting that selects an automatic size: a sixteenth of the disk, and at most
AUTOMATIC_BYTES_MAX.
"""
AUTOMATIC_BYTES_MAX: Final = 64 << 20
_UNCHECKED_BYTES: Final = 1 << 29
"""How many bytes may be appended between two checks of the free space, if the log directory reserves no space.

Every append subtracts its size from a counter that starts at this value. The value is below 2**30, because Python's
arithmetic is faster on such small integers.
"""


class DiskSpace:
    """Tracks the free space of one log directory, and refuses appends that would use the reserved space.

    Threads update `allowance` without a lock. At worst, a lost update delays the next measurement.
    """

    __slots__ = (
        "_files",
        "_lock",
        "_refused_bytes",
        "_setting",
        "allowance",
        "free_bytes",
        "is_full",
        "is_low",
        "path",
        "reserved_bytes",
    )

    def __init__(self, files: Files, path: str, reserved_bytes: int = 0) -> None:
        """Creates the tracker.

        `reserved_bytes` is the space to keep free. With 0, appends continue until the file system refuses them.
        """
        self.path = path
        self.allowance = 0 if reserved_bytes else _UNCHECKED_BYTES
        """How many more bytes may be appended before `claim` has to measure the free space again."""
        self.free_bytes: int | None = None
        """The free bytes at the last measurement, or None if unknown."""
        self.is_full = False
        self.is_low = False
        """Whether the disk is full, or has less than three times `reserved_bytes` free.

        When a segment or log is deleted on such a disk, its files are removed without the usual delay.
        """
        self.reserved_bytes = max(reserved_bytes, 0)
        self._files = files
        self._setting = reserved_bytes
        self._refused_bytes = 0
        """The size of the append that was refused when the disk became full. The disk counts as full until it has room
        for that many bytes again."""
        self._lock = threading.Lock()

    @property
    def is_enabled(self) -> bool:
        return self._setting != 0

    def measure(self) -> tuple[int, int]:
        """Returns the file system's total and free bytes, and updates `is_full`. This may block on the disk."""
        total, free = self._files.disk_usage(self.path)
        if self._setting == AUTOMATIC:
            self.reserved_bytes = min(total // 16, AUTOMATIC_BYTES_MAX)
        # Some network file systems report no size at all.
        self.free_bytes = free if total > 0 else None
        self.is_full = self.is_enabled and total > 0 and free < self.reserved_bytes + self._refused_bytes
        self.is_low = self.is_full or (total > 0 and free < 3 * self.reserved_bytes)
        if self.is_full:
            self.allowance = 0
        else:
            self._refused_bytes = 0
        return total, free

    def claim(self, size: int, *, is_internal: bool) -> None:
        """Accounts for an append of `size` bytes. Raises DiskFullError if the append would use the disk's reserved
        space.
        """
        if size <= self.allowance:
            self.allowance -= size
            return
        total = free = 0
        if self.is_enabled:
            with suppress(OSError):  # The append reports a disk that has failed.
                total, free = self.measure()
        if total <= 0:
            self.allowance = _UNCHECKED_BYTES
            return
        spare = free - self.reserved_bytes - size
        if spare >= 0 and not self.is_full:
            # Other directories, or other nodes, may use the same disk meanwhile.
            self.allowance = min(spare // 4, AUTOMATIC_BYTES_MAX // 4)
            return
        if not self.is_full:
            # One batch that is too large for a small disk must not block all others forever.
            self._refused_bytes = min(size, total // 8)
            self.is_full = self.is_low = True
            self.allowance = 0
        if not is_internal or free - size < self.reserved_bytes // 2:
            raise DiskFullError(
                self.path,
                f"the disk is full: {free} bytes are free, and {self.reserved_bytes} are reserved "
                "(barnabas.disk.reserved.bytes)",
            )

    def maintain(self) -> None:
        """Measures the free space, and grows the file `.reserve` back to its full size if there is room. That file
        holds disk space for emergencies.

        This blocks on the disk.
        """
        path = f"{self.path}/{RESERVE_FILE}"
        _, free = self.measure()
        with self._lock:
            size, wanted = self._file_size(), self.reserved_bytes // 4
            if size > wanted == 0:
                self._files.remove(path)
            elif size > wanted or (size < wanted and free - (wanted - size) >= self.reserved_bytes // 2):
                self._files.allocate(path, wanted)

    def release(self, size: int, *, is_essential: bool) -> bool:
        """Frees disk space by shrinking the placeholder file `.reserve` by up to `size` bytes. Returns whether the file
        shrank.

        The file shrinks below half of its full size only for an essential write, such as an append to the metadata log
        or the writing of a checkpoint.
        """
        self.allowance = 0
        self.is_full = self.is_low = self.is_enabled
        with self._lock:
            try:
                present = self._file_size()
                remaining = max(present - size, 0 if is_essential else self.reserved_bytes // 8)
                if remaining >= present:
                    return False
                self._files.allocate(f"{self.path}/{RESERVE_FILE}", remaining)
            except OSError:
                return False
        return True

    def _file_size(self) -> int:
        try:
            return self._files.file_size(f"{self.path}/{RESERVE_FILE}")
        except FileNotFoundError:
            return 0
