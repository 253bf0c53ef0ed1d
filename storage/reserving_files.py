"""A file system wrapper that lets small writes succeed on a full disk.

Each log directory holds some space in reserve, in a placeholder file. When a write finds the disk full, the wrapper
shrinks that file and repeats the write.

The space is released in small steps. If more were released than a write needs, the program that has filled the disk
might take the surplus. How much of the reserve a write may use depends on the file:

- The metadata log and the directory's checkpoints are essential, and may use the whole reserve.
- Indexes and the other small files of partitions may use half.
- Metadata snapshots and the segment files of partitions may use none.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final, cast

from protocol.ids import METADATA_TOPIC_NAME
from protocol.wire import Buffer
from storage.disk_space import DiskSpace
from storage.failures import DISK_FULL
from storage.files import File, Files
from storage.segment import CLEANED, LOG

_METADATA_LOG: Final = f"{METADATA_TOPIC_NAME}-0/"
_STEP_BYTES: Final = 16 << 10
"""How much reserved disk space is released for a write, in addition to the write's own size.

This margin is needed because file systems allocate whole blocks, and also need space for their metadata.
"""


def with_reserves(files: Files, spaces: Mapping[str, DiskSpace]) -> Files:
    """Wraps `files` so that small writes on a full disk can use their log directory's reserved space.

    `spaces` is keyed by directory path.
    """
    return cast(Files, _ReservingFiles(files, spaces)) if any(each.is_enabled for each in spaces.values()) else files


class _ReservingFiles:
    def __init__(self, files: Files, spaces: Mapping[str, DiskSpace]) -> None:
        self._files = files
        self._spaces = spaces

    def __getattr__(self, name: str) -> Any:
        return getattr(self._files, name)

    def open(self, path: str, *, create: bool = False, exclusive: bool = False) -> File:
        file = self.retry(path, 0, partial(self._files.open, path, create=create, exclusive=exclusive))
        is_metadata_segment = path.endswith((LOG, LOG + CLEANED)) and f"/{_METADATA_LOG}" in path
        return cast(File, _ReservingFile(self, path, file)) if is_metadata_segment else file

    def make_dirs(self, path: str) -> None:
        self.retry(path, 0, partial(self._files.make_dirs, path))

    def rename(self, old: str, new: str) -> None:
        self.retry(new, 0, partial(self._files.rename, old, new), is_essential=True)

    def write_bytes(self, path: str, data: Buffer, *, sync: bool = False) -> None:
        self.retry(path, len(data), partial(self._files.write_bytes, path, data, sync=sync))

    def write_atomically(self, path: str, data: Buffer, *, sync_directory: bool = True) -> None:
        self.retry(path, len(data), partial(self._files.write_atomically, path, data, sync_directory=sync_directory))

    def retry[T](self, path: str, size: int, write: Callable[[], T], *, is_essential: bool = False) -> T:
        """Calls `write`, which writes `size` bytes and must be repeatable.

        While the disk is full, this releases some of the log directory's reserved space, and tries again.
        """
        size += _STEP_BYTES
        while True:
            try:
                return write()
            except OSError as error:
                if error.errno not in DISK_FULL or not self._release(path, size, is_essential):
                    raise
            size *= 2

    def _release(self, path: str, size: int, is_essential: bool) -> bool:
        directory = max((each for each in self._spaces if path.startswith(f"{each}/")), key=len, default=None)
        if directory is None:
            return False
        name = path.removeprefix(f"{directory}/")
        is_essential = is_essential or "/" not in name or name.startswith(_METADATA_LOG)
        return self._spaces[directory].release(size, is_essential=is_essential)


class _ReservingFile:
    def __init__(self, files: _ReservingFiles, path: str, file: File) -> None:
        self._files = files
        self._path = path
        self._file = file

    def __getattr__(self, name: str) -> Any:
        return getattr(self._file, name)

    def pwritev(self, buffers: Sequence[Buffer], offset: int) -> int:
        return self._files.retry(self._path, sum(map(len, buffers)), partial(self._file.pwritev, buffers, offset))
