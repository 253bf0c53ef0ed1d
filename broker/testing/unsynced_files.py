"""Files without fsync, for test nodes.

Syncing dominates the cost of creating and deleting topics. The data still survives a process crash, because it is in
the page cache.
"""

from __future__ import annotations

import os

from protocol.wire import Buffer
from storage.files import DiskFile, DiskFiles, File


class UnsyncedFile(DiskFile):
    __slots__ = ()

    def sync(self) -> None:
        pass


class UnsyncedFiles(DiskFiles):
    def open(self, path: str, *, create: bool = False, exclusive: bool = False) -> File:
        flags = os.O_RDWR | os.O_CLOEXEC | (os.O_CREAT if create else 0) | (os.O_CREAT | os.O_EXCL if exclusive else 0)
        return UnsyncedFile(path, os.open(path, flags, 0o644))

    def sync_dir(self, path: str) -> None:
        pass

    def write_bytes(self, path: str, data: Buffer, *, sync: bool = False) -> None:
        super().write_bytes(path, data)

    def sync_file(self, path: str) -> None:
        pass
