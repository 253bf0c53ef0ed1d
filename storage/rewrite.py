"""Writes unsynced data again in place, so that the next sync really brings it to the disk.

When a sync fails, Linux marks the pages as clean and keeps them in the page cache. They can still be read, even by a
new process, and every later sync succeeds without writing them. They are gone after the next reboot. Dropping the cache
is no remedy, because it may hold the only copy of acknowledged records.

A process can be killed between a failed sync and any note of it, so only a clean shutdown rules one out. After any
other stop, recovery rewrites what lies beyond the recovery point. It does not wait for the disk: the recovery point
stays, so everything that needs this data on disk first flushes the log.
"""

from __future__ import annotations

from contextlib import suppress

from protocol.wire import Buffer
from storage.damage.uncached_file import open_uncached
from storage.failures import DISK_FULL, UNREADABLE
from storage.files import Files


def rewrite_range(files: Files, path: str, position: int, data: Buffer) -> None:
    """`data` is what the caller has read there, and checked. A second read could already find the pages evicted."""
    file = files.open(path)
    try:
        file.pwritev([data], position)
    except OSError as error:
        if error.errno not in DISK_FULL:
            raise
        # A copy-on-write file system needs space even for this, but a node has to start on a full disk.
        file.sync()
        if open_uncached(files, path).pread(len(data), position) != data:
            raise


def rewrite_file(files: Files, path: str) -> None:
    """Rewrites a small file. One that is missing or unreadable is left to the code that rebuilds it."""
    with suppress(FileNotFoundError):
        try:
            data = files.read_bytes(path)
        except OSError as error:
            if error.errno not in UNREADABLE:
                raise
            return
        if data:
            rewrite_range(files, path, 0, data)
