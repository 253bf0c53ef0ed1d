"""Finds, writes and reads the snapshot files in the metadata log's directory."""

from __future__ import annotations

import logging

from protocol.errors import StorageError
from protocol.ids import OffsetAndEpoch
from raft.log import Buffer
from raft.snapshots import (
    PARTIAL_SUFFIX,
    SUFFIX,
    file_name,
    parse_file_name,
)
from storage.failures import storage_error
from storage.files import File, Files

logger = logging.getLogger(__name__)


def find_snapshots(files: Files, directory: str) -> list[OffsetAndEpoch]:
    """Returns the ids of the finished snapshots in `directory`. Also removes the files of snapshots whose writing or
    deletion was interrupted."""
    if not files.is_dir(directory):
        return []
    found = []
    for name in files.list_dir(directory):
        parsed = parse_file_name(name)
        if parsed is None:
            continue
        if parsed.suffix == SUFFIX:
            found.append(parsed.snapshot_id)
        else:
            logger.info("removing %s/%s", directory, name)
            files.remove(f"{directory}/{name}")
    return found


class SnapshotFileWriter:
    """Writes a snapshot to OFFSET-EPOCH.checkpoint.part. `freeze` syncs the file and gives it its final name."""

    def __init__(self, files: Files, directory: str, snapshot_id: OffsetAndEpoch) -> None:
        self.snapshot_id = snapshot_id
        self._files = files
        self._directory = directory
        self._path = f"{directory}/{file_name(snapshot_id, PARTIAL_SUFFIX)}"
        self._size = 0
        self._is_open = True
        try:
            self._file: File = files.open(self._path, create=True)
            self._file.truncate(0)
        except OSError as error:
            raise self._failure(error, "creating") from error

    def _failure(self, error: OSError, doing: str) -> StorageError:
        return storage_error(self._directory.rpartition("/")[0], error, f"{doing} {self._path}")

    @property
    def size(self) -> int:
        return self._size

    def append(self, data: Buffer) -> None:
        assert self._is_open, self._path
        try:
            self._file.pwritev([data], self._size)
        except OSError as error:
            raise self._failure(error, "writing") from error
        self._size += len(data)

    def freeze(self) -> None:
        assert self._is_open, self._path
        self._is_open = False
        try:
            self._file.sync()
            self._file.close()
            self._files.rename(self._path, f"{self._directory}/{file_name(self.snapshot_id)}")
            self._files.sync_dir(self._directory)
        except OSError as error:
            raise self._failure(error, "syncing") from error

    def close(self) -> None:
        if self._is_open:
            self._is_open = False
            self._file.close()
            self._files.remove(self._path)


class SnapshotFileReader:
    """Reads a snapshot file. This object can still read the file after the file has been deleted."""

    def __init__(self, files: Files, directory: str, snapshot_id: OffsetAndEpoch) -> None:
        self.snapshot_id = snapshot_id
        self._directory = directory
        self._path = f"{directory}/{file_name(snapshot_id)}"
        try:
            self._file = files.open(self._path)
            self.size = self._file.size()
        except OSError as error:
            raise storage_error(directory.rpartition("/")[0], error, f"opening {self._path}") from error

    def read(self, position: int, max_bytes: int) -> bytes:
        try:
            return self._file.pread(max(0, min(max_bytes, self.size - position)), position)
        except OSError as error:
            raise storage_error(self._directory.rpartition("/")[0], error, f"reading {self._path}") from error
