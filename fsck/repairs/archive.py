"""The copy of what a repair changes: a tar file in the log directory, which neither we nor Apache Kafka take for data.

`tar -xf FILE -C DIRECTORY` brings everything back. A file is synced before anything that it holds is changed. What a
crash leaves of one is readable up to its last whole member, and the next repair begins another.
"""

from __future__ import annotations

import tarfile
from itertools import chain, count
from typing import Final

from storage.files import File, Files

PREFIX: Final = "fsck-"
SUFFIX: Final = ".tar"
CHUNK_BYTES: Final = 1 << 20
_BLOCK_BYTES: Final = 512
_END: Final = bytes(2 * _BLOCK_BYTES)


class Archive:
    def __init__(self, files: Files, directory: str, name: str, *, owner: tuple[int, int] = (0, 0)) -> None:
        """The file is made with the first member. `owner` is the user and the group that its members belong to."""
        self.path = f"{directory}/{name}"
        self._files = files
        self._directory = directory
        self._owner = owner
        self._file: File | None = None
        self._size = 0
        self._kept: set[str] = set()

    @property
    def is_there(self) -> bool:
        return self._file is not None

    def keep(self, *names: str) -> None:
        """Copy files, by their paths within the directory, and sync the copy. Those that are missing or are kept
        already are passed over."""
        added = [name for name in names if name not in self._kept and self._files.exists(f"{self._directory}/{name}")]
        if not added:
            return
        file = self._file
        if file is None:
            self.path = self._free_path()
            file = self._file = self._files.open(self.path, exclusive=True)
            self._files.sync_dir(self._directory)
        size = self._size
        try:
            for name in added:
                size += self._append(file, name, size)
            file.pwritev([_END], size)
            file.sync()
        except OSError:
            file.truncate(self._size)  # Others may need the room.
            raise
        self._size = size
        self._kept.update(added)

    def _free_path(self) -> str:
        """Returns the path with a number behind it where an earlier repair, of the same second, has taken it."""
        stem = self.path.removesuffix(SUFFIX)
        others = (f"{stem}-{number}{SUFFIX}" for number in count(2))
        return next(path for path in chain([self.path], others) if not self._files.exists(path))

    def _append(self, file: File, name: str, start: int) -> int:
        """Add a file to the end, and return how many bytes it takes there."""
        path = f"{self._directory}/{name}"
        member = tarfile.TarInfo(name)
        member.size = size = self._files.file_size(path)
        member.mtime = self._files.modified_ms(path) // 1000
        member.uid, member.gid = self._owner
        position = start + file.pwritev([member.tobuf(tarfile.GNU_FORMAT)], start)
        position += copy(self._files.open(path), 0, size, file, position)
        padding = -size % _BLOCK_BYTES
        if padding:
            position += file.pwritev([bytes(padding)], position)
        return position - start

    def close(self) -> None:
        if self._file is not None:
            self._file.close()


def copy(source: File, start: int, end: int, target: File, position: int) -> int:
    """Copy a part of a file to a position of another, and return its size. Raises OSError if there is less of it."""
    for at in range(start, end, CHUNK_BYTES):
        size = min(CHUNK_BYTES, end - at)
        data = source.pread(size, at)
        if len(data) < size:
            raise OSError(f"a file ends at {at + len(data)}, and was longer a moment ago")
        target.pwritev([data], position + at - start)
    return end - start


def archive_name(at: str) -> str:
    return f"{PREFIX}{at}{SUFFIX}"
