"""An object store in a folder, such as a network mount. Each object is a file, as in Aiven's FileSystemStorage.

An object is written under a temporary name, synced and renamed. The store never creates the folder itself. If it did,
objects would end up on the local disk whenever a network mount is missing.
"""

from __future__ import annotations

import errno
import itertools
import os
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from protocol.wire import Buffer
from storage.files import DiskFile, DiskFiles, File, Files, make_dirs_durably
from storage.remote.errors import (
    CorruptObjectError,
    InvalidKeyError,
    ObjectExistsError,
    ObjectNotFoundError,
    StoreAccessError,
    StoreError,
    StoreFullError,
    StoreUnavailableError,
)
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectInfo

PARTIAL_SUFFIX: Final = ".partial"
_LOCK_NAME: Final = f".lock{PARTIAL_SUFFIX}"
_COPY_BYTES: Final = 1 << 20
_ACCESS_ERRORS: Final = (errno.EACCES, errno.EPERM, errno.EROFS, errno.ENOTDIR)


class FolderStore:
    """An object store in a folder. It works with any implementation of the file system interface `Files`.

    Its `create` is atomic only within this process; see `DiskFolderStore`.
    """

    def __init__(self, files: Files, location: StoreLocation) -> None:
        self._files = files
        self._root = location.bucket
        self._prefix = location.prefix
        self._create_lock = threading.Lock()

    def put(self, key: str, parts: Iterable[Buffer]) -> int:
        return self._write(key, parts, replace=True)

    def create(self, key: str, data: Buffer) -> None:
        self._write(key, (data,), replace=False)

    def get(self, key: str) -> bytes:
        with self._translating("read", key):
            return self._files.read_bytes(self._path(key))

    def get_range(self, key: str, position: int, size: int) -> Buffer:
        data = self.get_at_most(key, position, size)
        if len(data) < size:
            raise CorruptObjectError(f"{self._path(key)} ends before byte {position + size}")
        return data

    def get_at_most(self, key: str, position: int, size: int) -> Buffer:
        with self._translating("read", key):
            file = self._open_for_reading(self._path(key))
            try:
                return file.pread(size, position)
            finally:
                file.close()

    def list(self, prefix: str = "", start_after: str = "") -> Iterator[ObjectInfo]:
        self._check_root()
        wanted = self._prefix + prefix
        with self._translating("list", prefix):
            for name in self._walk(wanted[: wanted.rfind("/") + 1], wanted):
                key, path = name[len(self._prefix) :], f"{self._root}/{name}"
                if key > start_after:
                    with suppress(FileNotFoundError):
                        yield ObjectInfo(key, self._files.file_size(path), self._files.modified_ms(path))

    def _walk(self, folder: str, wanted: str) -> Iterator[str]:
        try:
            names = self._files.list_dir(f"{self._root}/{folder}".rstrip("/"))
        except FileNotFoundError:
            return
        for name in names:
            name = folder + name
            if not name.startswith(wanted) or name.endswith(PARTIAL_SUFFIX):
                continue
            if self._files.is_dir(f"{self._root}/{name}"):
                yield from self._walk(name + "/", wanted)
            else:
                yield name

    def delete(self, keys: Iterable[str]) -> None:
        self._check_root()
        folders: dict[str, str] = {}
        for key in keys:
            path = self._path(key)
            with suppress(InvalidKeyError), self._translating("delete", key):
                with suppress(FileNotFoundError):
                    self._files.remove(path)
                # A killed writer leaves its temporary file.
                with suppress(FileNotFoundError):
                    for temporary in _temporary_paths(path):
                        self._files.remove(temporary)
            folders[os.path.dirname(path)] = key
        for folder, key in folders.items():
            with suppress(InvalidKeyError), self._translating("delete", key), suppress(FileNotFoundError):
                self._files.sync_dir(folder)
            self._remove_empty_folders(folder)

    def copy(self, source: str, target: str) -> None:
        with self._translating("read", source):
            file = self._open_for_reading(self._path(source))
            try:
                self.put(target, (file.pread(_COPY_BYTES, start) for start in range(0, file.size(), _COPY_BYTES)))
            finally:
                file.close()

    def _write(self, key: str, parts: Iterable[Buffer], *, replace: bool) -> int:
        self._check_root()
        path, size = self._path(key), 0
        with self._translating("write", key):
            temporary, file = self._create_temporary(path)
        try:
            for part in parts:
                with self._translating("write", key):
                    size += file.pwritev((part,), size)
            with self._translating("write", key):
                file.sync()
                if replace:
                    self._files.rename(temporary, path)
                else:
                    self._rename_if_absent(temporary, path)
        except BaseException:
            with suppress(OSError):
                self._files.remove(temporary)
            raise
        finally:
            file.close()
        with self._translating("write", key):
            self._files.sync_dir(os.path.dirname(path))
        return size

    def _create_temporary(self, path: str) -> tuple[str, File]:
        folder = os.path.dirname(path)
        if not self._files.is_dir(folder):
            make_dirs_durably(self._files, folder)
        temporaries = _temporary_paths(path)
        while True:
            temporary = next(temporaries)
            with suppress(FileExistsError):
                return temporary, self._files.open(temporary, exclusive=True)

    def _rename_if_absent(self, temporary: str, path: str) -> None:
        with self._create_lock:
            if self._files.exists(path):
                raise ObjectExistsError(f"{path} already exists")
            self._files.rename(temporary, path)

    def _open_for_reading(self, path: str) -> File:
        return self._files.open(path)

    def _remove_empty_folders(self, folder: str) -> None:
        """A hook with which a subclass can remove `folder` and its parents if deleting objects has left them empty.

        This base class removes nothing. A safe removal must fail if the folder is not empty, and the `Files` interface
        has no such operation.
        """

    def _path(self, key: str) -> str:
        name = self._prefix + key
        if any(part in ("", ".", "..") for part in name.split("/")) or "\0" in name:
            raise StoreError(f"{key!r} is not a valid key")
        return f"{self._root}/{name}"

    def _check_root(self) -> None:
        if not self._files.is_dir(self._root):
            raise StoreAccessError(f"the folder {self._root} does not exist; create or mount it")

    @contextmanager
    def _translating(self, verb: str, key: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            path = f"{self._root}/{self._prefix}{key}"
            if isinstance(error, FileNotFoundError):
                self._check_root()
                if verb == "read":
                    raise ObjectNotFoundError(f"{path} does not exist") from None
            if error.errno == errno.ENAMETOOLONG:
                raise InvalidKeyError(f"the file system rejected the name as too long: cannot {verb} {path}") from None
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise StoreFullError(f"cannot {verb} {path}: the store is full ({error.strerror})") from None
            kind = StoreAccessError if error.errno in _ACCESS_ERRORS else StoreUnavailableError
            raise kind(f"cannot {verb} {path}: {error.strerror or error}") from None


class DiskFolderStore(FolderStore):
    """An object store in a folder on the host's file system.

    It may be shared by several processes or hosts, or be read-only.
    """

    def __init__(self, files: DiskFiles, location: StoreLocation) -> None:
        super().__init__(files, location)

    def send_range(self, key: str, position: int, size: int, target: File) -> bool:
        """Copies a byte range of an object to the start of the file `target`. The kernel does the copying, so the bytes
        need not pass through this process.

        Returns False after any failure, because the errno does not say which of the two files failed. The caller should
        then use `get_range`, which reports the cause.
        """
        if sys.platform != "linux":
            return False
        try:
            with open(self._path(key), "rb", buffering=0) as source:
                os.lseek(target.fileno(), 0, os.SEEK_SET)
                return os.sendfile(target.fileno(), source.fileno(), position, size) == size
        except OSError:
            return False

    def _rename_if_absent(self, temporary: str, path: str) -> None:
        try:
            os.link(temporary, path)
        except FileExistsError:
            raise ObjectExistsError(f"{path} already exists") from None
        except OSError as error:
            if error.errno not in (errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS):
                raise
            # The file system has no hard links.
            lock = self._files.lock(f"{self._root}/{_LOCK_NAME}")
            try:
                super()._rename_if_absent(temporary, path)
            finally:
                lock.release()
        else:
            os.unlink(temporary)

    def _open_for_reading(self, path: str) -> File:
        return DiskFile(path, os.open(path, os.O_RDONLY | os.O_CLOEXEC))

    def _create_temporary(self, path: str) -> tuple[str, File]:
        # A concurrent delete may remove the folder while it is still empty.
        for _ in range(3):
            with suppress(FileNotFoundError):
                return super()._create_temporary(path)
        return super()._create_temporary(path)

    def _remove_empty_folders(self, folder: str) -> None:
        with suppress(OSError):
            while len(folder) > len(self._root):
                os.rmdir(folder)
                folder = os.path.dirname(folder)


def _temporary_paths(path: str) -> Iterator[str]:
    return (f"{path}.{number}{PARTIAL_SUFFIX}" for number in itertools.count())
