"""The backup of the files that a repair changes: a tar file in the log directory. Barnabas and Kafka ignore that file.

`tar -xf FILE -C DIRECTORY` restores everything. The archive is synced before the original of any file in it is changed.
After a crash, the archive is readable up to the last file that was completely added. The next repair starts a new
archive.
"""

from __future__ import annotations

import tarfile
from itertools import chain, count
from typing import Final

from protocol.extensions.files import REPAIR_ARCHIVE_PREFIX
from storage.damage.unreadable import read_range
from storage.files import File, Files

SUFFIX: Final = ".tar"
CHUNK_BYTES: Final = 1 << 20
_BLOCK_BYTES: Final = 512
_END: Final = bytes(2 * _BLOCK_BYTES)


class Archive:
    def __init__(self, files: Files, directory: str, name: str, *, owner: tuple[int, int] = (0, 0)) -> None:
        """Prepares the tar archive in which a repair backs up files. The archive is not created until the first file is
        backed up.

        `owner` is the user id and group id that the archive records for each file.
        """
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
        """Backs up files, given by relative path, and syncs the archive. A file is skipped if it is missing or already
        in the archive.
        """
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
            file.truncate(self._size)  # Free the disk space.
            raise
        self._size = size
        self._kept.update(added)

    def _free_path(self) -> str:
        """Returns an unused path for the archive.

        If another repair in the same second has used the name, the name gets a numeric suffix.
        """
        stem = self.path.removesuffix(SUFFIX)
        others = (f"{stem}-{number}{SUFFIX}" for number in count(2))
        return next(path for path in chain([self.path], others) if not self._files.exists(path))

    def _append(self, file: File, name: str, start: int) -> int:
        """Appends a file to the archive, and returns the number of bytes that it takes there, including header and
        padding.
        """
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
    """Copies the byte range [`start`, `end`) of `source` into `target` at `position`. Returns the number of bytes.
    Raises OSError if `source` ends too early."""
    for at in range(start, end, CHUNK_BYTES):
        size = min(CHUNK_BYTES, end - at)
        data = read_range(source, size, at)
        if len(data) < size:
            raise OSError(f"a file ends at {at + len(data)}, and was longer a moment ago")
        target.pwritev([data], position + at - start)
    return end - start


def archive_name(at: str) -> str:
    return f"{REPAIR_ARCHIVE_PREFIX}{at}{SUFFIX}"
