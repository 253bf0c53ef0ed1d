"""Keeps a release without a journal from starting while a log directory may have records that are only in one.

Such a release ignores the journal's folder. But it refuses to start if its metadata directory has the file
`outdated-voter`, and prints that file's text, followed by advice to delete it. So the guard borrows that name, and is
recognized by its first line. A real `outdated-voter` is never overwritten or removed.

The guard lists the log directories that have a journal, and stays until none is left. Everything here raises OSError.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from protocol.extensions.files import OUTDATED_VOTER
from storage.files import Files, ReadableFiles

FIRST_LINE: Final = "A newer release of Barnabas has acknowledged records that may be only in its journal."
"""Other releases recognize the guard by this line, so it must never change."""
COMMAND: Final = "replay-journal"
_DIRECTORY_PREFIX: Final = "    journal: "


class GuardedDirectory(NamedTuple):
    id: str
    path: str


def is_guard(text: str) -> bool:
    return text.startswith(FIRST_LINE)


def read_guard(files: ReadableFiles, metadata_dir: str) -> list[GuardedDirectory]:
    """Returns the log directories that the guard lists. The result is empty if there is no guard."""
    text = _read_text(files, metadata_dir)
    if text is None or not is_guard(text):
        return []
    directories = []
    for line in text.split("\n"):
        if line.startswith(_DIRECTORY_PREFIX):
            try:
                directory_id, path = json.loads(line.removeprefix(_DIRECTORY_PREFIX))
            except ValueError, TypeError:
                directory_id, path = "", line.strip()  # It is unknown, and so cannot count as replayed.
            directories.append(GuardedDirectory(str(directory_id), str(path)))
    return directories


class JournalGuard:
    """The guard of one node. Its methods block on the disk, and only one thread may call them at a time."""

    def __init__(self, files: Files, metadata_dir: str, program: Sequence[str]) -> None:
        """Creates the object. `program` starts this release, also when `barnabas` has become an older one."""
        self._files = files
        self._metadata_dir = metadata_dir
        self._program = program

    def add(self, directory: GuardedDirectory) -> None:
        others = [each for each in read_guard(self._files, self._metadata_dir) if each.id != directory.id]
        self._write([*others, directory])

    def remove(self, is_replayed: Callable[[GuardedDirectory], bool]) -> None:
        """Stops listing the selected directories, and removes the guard with the last one."""
        listed = read_guard(self._files, self._metadata_dir)
        remaining = [each for each in listed if not is_replayed(each)]
        if remaining != listed or not listed:
            self._write(remaining)

    def _write(self, directories: Sequence[GuardedDirectory]) -> None:
        files, path = self._files, f"{self._metadata_dir}/{OUTDATED_VOTER}"
        present = _read_text(files, self._metadata_dir)
        if present is not None and not is_guard(present):
            return  # No release starts with it either.
        if directories:
            files.write_atomically(path, self._format(directories).encode(errors="surrogateescape"))
        elif present is not None:
            files.remove(path)
            files.sync_dir(self._metadata_dir)

    def _format(self, directories: Sequence[GuardedDirectory]) -> str:
        lines = [
            FIRST_LINE,
            *(_DIRECTORY_PREFIX + json.dumps(each) for each in directories),
            "Start that release again and stop it cleanly, or complete the segments with its command:",
            "    " + shlex.join([*self._program, COMMAND, self._metadata_dir]),
            "Do not delete this file, because those records would be lost. Ignore any advice to do so that follows",
        ]
        return "\n".join(lines) + "\n"


def _read_text(files: ReadableFiles, metadata_dir: str) -> str | None:
    try:
        return files.read_bytes(f"{metadata_dir}/{OUTDATED_VOTER}").decode(errors="replace")
    except FileNotFoundError:
        return None
