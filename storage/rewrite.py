"""Makes sure that the data found by log recovery is really on disk, even if an earlier sync has failed.

When a sync fails, Linux marks the pages as clean and keeps them in the page cache. The pages can still be read, even by
a new process, and every later sync succeeds without writing them. Their data is gone after the next reboot. A process
can be killed after a sync fails, but before it records the failure. So only a clean shutdown rules out a failed sync.
After any other stop, the data beyond the recovery point goes through these steps:

1. The data is written again in place. That is cheap, needs no space, and is enough on XFS and Btrfs.
2. The data is synced, and read back from the disk, bypassing the page cache. This check is needed on ext4. Even after
   step 1, ext4 may have the file's blocks marked as "unwritten", and reading such blocks returns zeros.
3. If the check fails, the file is copied. The copy is synced and read back too, and only then replaces the file.

When a background write fails, Linux reports the error at the file's next sync, even to another process. One outage
leaves such old errors in many files, and they would look like new failures in step 2. So after a disk failure, a
starting node first syncs each file to clear its old error (`clear_old_errors`).

On a full copy-on-write file system, step 1 can fail for lack of space. Step 2 may not notice, because Btrfs can answer
the read from the page cache. So the node remembers that step 1 has failed, and the log's next flush repeats the write.
The data counts as unsynced until that write succeeds.

There are other ways to make ext4 store the data: dropping the cached pages, truncating the file, or writing with
O_DIRECT. They are not used, because each discards the cached data before the data is on disk. The page cache may hold
the only copy of acknowledged records.

Step 2 waits for the disk, which delays the start. So if no disk failure is known, a starting node reads back only as
much as its `CheckBudget` allows. For the remaining logs, the first flush does step 2 before it moves the recovery
point. Step 3 is impossible by then, because the file is in use. If the check fails, the log directory goes offline
instead, as after a failed sync. The next start then has an unlimited budget, and checks everything.
"""

from __future__ import annotations

import errno
import logging
import posixpath
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final

from protocol.errors import StorageError
from protocol.extensions.files import RUN_STATE
from protocol.wire import Buffer
from storage.failures import DISK_FULL, UNREADABLE, storage_error
from storage.files import Files
from storage.leftovers import copy_range
from storage.log_config import UNLIMITED
from storage.range_checksums import RangeChecksum, checksum_range, is_on_disk
from storage.segment import CLEANED, LOG, Segment

logger = logging.getLogger(__name__)

START_CHECK_BYTES: Final = 16 << 20
LOG_CHECK_BYTES_MIN: Final = 1 << 20
"""The minimum number of bytes that are deducted from a `CheckBudget` for each log.

After crash recovery, a starting node verifies logs by syncing them and reading their recovered data back. The budget
limits how long this takes, but counts in bytes. Even a tiny log needs a sync, which takes about as long as reading this
many bytes.
"""
_WRITE_ERRORS: Final = UNREADABLE | DISK_FULL


class CheckBudget:
    """How many bytes a starting node may read back from one log directory.

    The node reads data back after crash recovery, to verify that the data is on the disk.

    Threads share the budget without a lock. At worst, a race lets the node check one log more than the budget allows.
    """

    def __init__(self, size: int, *, may_have_failed_sync: bool = False) -> None:
        self._left_bytes = size
        self.may_have_failed_sync = may_have_failed_sync
        """Whether a disk write may have failed before this process started.

        Linux would report that old error at the file's next sync, so `clear_old_errors` has to run first.
        """

    def take(self, size: int) -> bool:
        size = max(size, LOG_CHECK_BYTES_MIN)
        if size > self._left_bytes:
            return False
        self._left_bytes -= size
        return True


AFTER_FAILED_SYNC: Final = CheckBudget(UNLIMITED, may_have_failed_sync=True)
"""An unlimited `CheckBudget`. With it, a starting node verifies all recovered data by reading it back from the disk.

This is the safe default, because a sync may have failed before the crash. A node uses a limited budget only if it knows
of no disk failure; see `choose_check_budget`.
"""


def choose_check_budget(files: Files, log_dir: str) -> CheckBudget:
    """Returns how much data a starting node may read back from a log directory.

    The node reads data back after crash recovery, to verify that the data is on the disk.

    After a disk failure, all recovered data must be verified, so the budget is unlimited. A node records such a failure
    by removing its run state file (broker/node/run_state.py). So the budget is limited only if that file still exists.
    """
    return CheckBudget(START_CHECK_BYTES) if files.exists(f"{log_dir}/{RUN_STATE}") else AFTER_FAILED_SYNC


def withdraw_run_state(files: Files, log_dir: str) -> None:
    """Records that unsynced writes may have been lost, for example because a write to the disk has failed.

    This deletes the node's run state file (broker/node/run_state.py). Without that file, the node assumes at its next
    start that unsynced writes may be lost.
    """
    with suppress(FileNotFoundError):
        files.remove(f"{log_dir}/{RUN_STATE}")
        files.sync_dir(log_dir)


def clear_old_errors(files: Files, directory: str, names: Iterable[str]) -> None:
    """Syncs the named files, so that later syncs do not report write errors from before this process started.

    When a background write fails, Linux remembers the error and reports it once, at the file's next sync.

    A file that reports such an error may have data that never reached the disk. If it is an index or another small
    file, this function rewrites it. For a `.log` file, the caller must rewrite the unsynced batches.

    Raises OSError.
    """
    failed = RewrittenData(files)
    for name in names:
        path = f"{directory}/{name}"
        try:
            files.sync_file(path)
        except OSError as error:
            if error.errno not in _WRITE_ERRORS:
                raise
            logger.warning("An earlier write to %s failed (%s); rewriting the data.", path, error.strerror)
            withdraw_run_state(files, posixpath.dirname(directory))
            if not name.endswith(LOG):
                failed.rewrite_small_file(path)
    failed.check_or_copy(directory, AFTER_FAILED_SYNC)


class NoSpaceForCopyError(OSError):
    """Crash recovery has to replace a file with a copy, but the disk has no space for the copy.

    The copy is needed because a sync has failed, and some of the file's data is only in the page cache. The original
    file is unchanged.
    """


class RewrittenData:
    """Tracks the data that crash recovery has written again in one log.

    The data is tracked until it has been read back from the disk and verified.
    """

    def __init__(self, files: Files) -> None:
        self._files = files
        self._segments: list[Segment] = []
        self._small_files: list[str] = []
        """The names of the rewritten files other than segments.

        Names are stored instead of paths, because the log's folder may be renamed.
        """
        self._size = 0
        self._is_refused = False
        """Whether a full disk has made a rewrite or a sync of the recovered data fail."""

    @property
    def is_empty(self) -> bool:
        return not (self._segments or self._small_files)

    def rewrite_batches(self, segment: Segment, position: int, data: Buffer) -> None:
        """Writes recovered batches again in place, and remembers their checksum.

        `data` must be the same bytes that the caller has read and checked. Do not read them again: the page cache may
        have dropped them meanwhile, and the disk may have different bytes.
        """
        if not segment.rewritten:
            self._segments.append(segment)
            segment.rewrite_lock = threading.Lock()
        segment.rewritten += (checksum_range(position, data),)
        self._write_in_place(segment.path(), position, data)

    def rewrite_small_file(self, path: str) -> None:
        if data := _read_small_file(self._files, path):
            self._small_files.append(posixpath.basename(path))
            self._write_in_place(path, 0, data)

    def _write_in_place(self, path: str, position: int, data: Buffer) -> None:
        self._size += len(data)
        modified_ms = self._files.modified_ms(path)
        with self._allowing_full_disk():
            self._files.open(path).pwritev([data], position)
        _keep_modified_time(self._files, path, modified_ms)

    @contextmanager
    def _allowing_full_disk(self) -> Iterator[None]:
        """A context manager that ignores a disk-full error while recovered data is written again. It notes the failure,
        so that the write is repeated later.

        On a copy-on-write file system, even overwriting existing bytes needs free space. Raising the error would keep a
        node with a full disk from starting.
        """
        try:
            yield
        except OSError as error:
            if error.errno not in DISK_FULL:
                raise
            self._is_refused = True

    def check_or_copy(self, directory: str, budget: CheckBudget) -> None:
        """Syncs the rewritten data and reads it back. If the disk has different data, the file is replaced with a copy.

        The log must not be in use yet. Does nothing if `budget` does not allow reading that much data. Raises OSError.
        """
        if self.is_empty or not budget.take(self._size):
            return
        files = self._files
        for name in self._small_files:
            path = f"{directory}/{name}"
            if data := _read_small_file(files, path):
                ranges = [checksum_range(0, data)]
                with self._allowing_full_disk():
                    files.sync_file(path)
                if not is_on_disk(files.open(path), ranges):
                    _replace(files, path, f"{path}.tmp", ranges, partial(files.write_bytes, data=data, sync=True))
        for segment in self._segments:
            with self._allowing_full_disk():
                files.sync_file(segment.path())
            _copy_unless_on_disk(files, segment.path(), segment.rewritten)
            segment.close_file()
        if not self._is_refused:
            self.clear()

    def check(self, directory: str, log_dir: str) -> None:
        """Verifies that the rewritten data is on the disk, by syncing the data and reading it back.

        This method may run on any thread, even while the log is in use.

        Raises StorageError if the disk has different data, and DiskFullError if the disk is still too full for the
        rewrite. May also raise OSError.
        """
        paths = [f"{directory}/{name}" for name in self._small_files]
        if self._is_refused:
            try:
                self._repeat_writes(paths)
            except OSError as error:
                raise storage_error(log_dir, error, f"writing the unsynced data of {directory} again") from error
        lost = [path for path in paths if _is_small_file_lost(self._files, path)]
        lost += [segment.path() for segment in self._segments if _is_segment_lost(segment)]
        if lost:
            with suppress(OSError):
                withdraw_run_state(self._files, log_dir)
            raise StorageError(
                log_dir,
                f"some data of {lost[0]} is not on disk, because an earlier sync failed. Restart the node before you "
                "reboot the machine: it then copies the data from the page cache",
            )

    def _repeat_writes(self, small_files: Iterable[str]) -> None:
        """Writes the recovered data in place again, after a full disk has made an earlier attempt fail.

        The data is read from the files, normally through the page cache. If the cache has evicted the data, the read
        may return wrong bytes from the disk. The caller detects that afterwards by comparing checksums.
        """
        for path in small_files:
            with suppress(FileNotFoundError):
                file = self._files.open(path)
                file.pwritev([file.pread(file.size(), 0)], 0)
        for segment in self._segments:
            with suppress(FileNotFoundError):
                file = segment.open_file(LOG)
                for number in range(len(segment.rewritten)):
                    with segment.rewrite_lock:
                        for each in segment.rewritten[number : number + 1]:  # A truncation may have removed it.
                            file.pwritev([file.pread(each.size, each.position)], each.position)

    def clear(self) -> None:
        for segment in self._segments:
            segment.rewritten = ()
        self._segments, self._small_files = [], []


def bring_to_disk(files: Files, path: str, ranges: Sequence[RangeChecksum]) -> None:
    """Makes sure that freshly written byte ranges of a file are really on the disk.

    This syncs the file, and reads the ranges back from the disk. A checksum mismatch means that some data is only in
    the page cache. The function then copies the file with ordinary reads, which see the cached data. The copy replaces
    the file.

    Call this right after writing the ranges. Nothing else may use the file meanwhile. Raises OSError.
    """
    files.sync_file(path)
    _copy_unless_on_disk(files, path, ranges)


def _copy_unless_on_disk(files: Files, path: str, ranges: Sequence[RangeChecksum]) -> None:
    if not is_on_disk(files.open(path), ranges):
        # The ranges come first, because reading the rest could evict their only copy.
        first = min(each.position for each in ranges)
        copy = partial(copy_range, files, files.open(path), start=0, end=files.file_size(path), first=first)
        # Every start removes a leftover with this suffix, also one of Apache Kafka.
        _replace(files, path, path + CLEANED, ranges, copy)


def _replace(files: Files, path: str, copy: str, ranges: Sequence[RangeChecksum], write: Callable[[str], None]) -> None:
    """Replaces a file with a copy, after checking that the disk has the copy's data.

    `write` creates and syncs the copy.
    """
    logger.warning("Some data of %s is not on disk, because a sync failed; replacing the file with a copy.", path)
    try:
        with suppress(FileNotFoundError):
            files.remove(copy)
        write(copy)
        if not is_on_disk(files.open(copy), ranges):
            raise OSError(errno.EIO, "the copy read back from the disk differs from the data written", path)
        _keep_modified_time(files, copy, files.modified_ms(path))
        files.rename(copy, path)
    except OSError as error:
        with suppress(OSError):
            files.remove(copy)
        if error.errno not in DISK_FULL:
            raise
        raise NoSpaceForCopyError(
            error.errno,
            f"after a failed sync, the end of {path} is only in the page cache, and the disk has no space for a copy. "
            f"Free {files.file_size(path):,} bytes, and restart the node before you reboot the machine",
        ) from error
    files.sync_dir(posixpath.dirname(path))


def _keep_modified_time(files: Files, path: str, modified_ms: int) -> None:
    """Restores a file's modification time, which retention and producer expiry rely on.

    Errors are ignored. Setting the time fails if another user owns the file.
    """
    with suppress(OSError):
        files.set_modified_ms(path, modified_ms)


def _read_small_file(files: Files, path: str) -> bytes:
    """Returns a file's content.

    A missing or unreadable file counts as empty, and other code rebuilds it later.
    """
    try:
        return files.read_bytes(path)
    except OSError as error:
        if error.errno not in (errno.ENOENT, *UNREADABLE):
            raise
        return b""


def _is_small_file_lost(files: Files, path: str) -> bool:
    """Whether a small file's content on the disk still differs from the page cache after a sync.

    Returns False for a file that was deleted or replaced meanwhile.
    """
    data = _read_small_file(files, path)
    try:
        file = files.open(path)
    except FileNotFoundError:
        return False
    file.sync()
    return not is_on_disk(file, [checksum_range(0, data)]) and _read_small_file(files, path) == data


def _is_segment_lost(segment: Segment) -> bool:
    """Whether some of the batches that crash recovery rewrote in this segment are still missing from the disk.

    To find out, this function syncs the segment and reads the batches back.

    Returns False if the segment was deleted or truncated in the meantime. After a truncation, the next flush repeats
    the check.
    """
    ranges = segment.rewritten
    try:
        file = segment.open_file(LOG)
    except FileNotFoundError:
        return False
    file.sync()
    return not is_on_disk(file, ranges) and segment.rewritten is ranges
