"""Enforces that no other file takes the path of a segment with live entries in the journal (invariant 2).

The replay would write the entries into that file. A violation is a missing release, and so a bug. It raises OSError
before anything has changed, which takes the log directory offline and keeps its journal. `Segment.cut_at` does the same
for the entries' bytes.
"""

from __future__ import annotations

import errno
import posixpath
from collections import Counter
from typing import Any, cast

from protocol.wire import Buffer
from storage.files import File, Files


def live_entries_error(path: str) -> OSError:
    return OSError(errno.EBUSY, "it still has entries in the journal", path)


class LivePaths:
    """The segment files of a node that have live entries, and their folders.

    The event loop changes this object. Other threads only look single paths up, which needs no lock.
    """

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()
        self._renamed: dict[str, str] = {}
        """The new paths of the folders that have been renamed. Such a folder may get its name back."""

    def add(self, segment_path: str) -> None:
        self._counts[segment_path] += 1
        self._counts[posixpath.dirname(segment_path)] += 1

    def remove(self, segment_path: str) -> None:
        for path in (segment_path, posixpath.dirname(segment_path)):
            self._counts[path] -= 1
            if not self._counts[path]:
                del self._counts[path]
                self._renamed.pop(path, None)

    def check_free(self, path: str) -> None:
        if path in self._counts:
            raise live_entries_error(path)

    def check_rename(self, old: str, new: str) -> None:
        if self._renamed.get(new) != old:
            self.check_free(new)
        if old in self._counts:
            self._renamed[old] = new


def with_live_paths(files: Files, live_paths: LivePaths) -> Files:
    """Wraps `files` so that no file or folder can take a path in `live_paths`."""
    return cast(Files, _CheckedFiles(files, live_paths))


class _CheckedFiles:
    def __init__(self, files: Files, live_paths: LivePaths) -> None:
        self._files = files
        self._live_paths = live_paths

    def __getattr__(self, name: str) -> Any:
        return getattr(self._files, name)

    def open(self, path: str, *, create: bool = False, exclusive: bool = False) -> File:
        if create or exclusive:
            self._live_paths.check_free(path)
        return self._files.open(path, create=create, exclusive=exclusive)

    def rename(self, old: str, new: str) -> None:
        self._live_paths.check_rename(old, new)
        self._files.rename(old, new)

    def write_bytes(self, path: str, data: Buffer, *, sync: bool = False) -> None:
        self._live_paths.check_free(path)
        self._files.write_bytes(path, data, sync=sync)

    def write_atomically(self, path: str, data: Buffer, *, sync_directory: bool = True) -> None:
        self._live_paths.check_free(path)
        self._files.write_atomically(path, data, sync_directory=sync_directory)
