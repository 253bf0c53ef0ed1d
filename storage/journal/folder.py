"""Creates, voids, erases and removes the files of a journal. Everything here blocks on the disk, and raises OSError.

The files are in a folder, because Apache Kafka refuses to start if a log directory has an unknown folder.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from protocol.extensions.files import JOURNAL_FOLDER
from protocol.ids import Uuid
from storage.files import BLOCK_BYTES, File, Files, ReadableFiles
from storage.journal.format import FIRST_BLOCK, encode_header
from storage.run_state import read_run_state, write_run_state

FILE_NAMES: Final = ("0", "1")
_VOIDED: Final = "voided"
_ZEROS: Final = bytes(BLOCK_BYTES)
_ZEROED_PER_SYNC: Final = 1 << 20
"""Syncs of other files wait behind these writes, so they reach the disk a few at a time."""


def folder_path(log_dir: str) -> str:
    return f"{log_dir}/{JOURNAL_FOLDER}"


def file_paths(log_dir: str) -> list[str]:
    return [f"{folder_path(log_dir)}/{name}" for name in FILE_NAMES]


def create_folder(
    files: Files, log_dir: str, journal_id: Uuid, salts: Sequence[bytes], size: int, is_wanted: Callable[[], bool]
) -> bool:
    """Creates a journal without entries. Returns False if it was left incomplete, because it is no longer wanted."""
    files.make_dirs(folder_path(log_dir))
    files.sync_dir(log_dir)
    for path, salt in zip(file_paths(log_dir), salts, strict=True):
        file = files.open(path, exclusive=True)
        write_header(file, journal_id, salt, size)
        if not erase_blocks(file, size, is_wanted):
            return False
    files.sync_dir(folder_path(log_dir))
    return True


def erase_blocks(file: File, end: int, is_wanted: Callable[[], bool]) -> bool:
    """Fills a file without live entries with zeros, from its header to `end`. Returns whether it has finished."""
    for start in range(FIRST_BLOCK, end, _ZEROED_PER_SYNC):
        if not is_wanted():
            return False
        # After larger writes, Linux would cache the file in larger pages, and each round would write a whole one.
        for position in range(start, min(start + _ZEROED_PER_SYNC, end), BLOCK_BYTES):
            file.pwritev([_ZEROS], position)
        file.sync()
    return True


def write_header(file: File, journal_id: Uuid, salt: bytes, size: int) -> None:
    """Writes a file's header. Once that is synced, all blocks with another salt are void."""
    file.pwritev([encode_header(journal_id, salt, size)], 0)


def remove_folder(files: Files, log_dir: str) -> None:
    """Removes a journal whose entries are all synced in their segments.

    Each step is durable before the next. While the run state names the journal, a missing folder would count as damage.
    And once it does not, a folder with live entries would count as stale. So an empty file voids the journal first.
    """
    folder = folder_path(log_dir)
    files.sync_dir(log_dir)  # The log of an entry may have been deleted, which must not be undone from now on.
    if files.is_dir(folder):
        files.open(f"{folder}/{_VOIDED}", create=True).close()
        files.sync_dir(folder)
    state = read_run_state(files, log_dir)
    if state is not None and state.journal is not None:
        write_run_state(files, log_dir, state.without_journal())
    delete_folder(files, log_dir)


def is_voided(files: ReadableFiles, log_dir: str) -> bool:
    """Whether the journal's removal has begun, so that its files mean nothing any more."""
    return files.exists(f"{folder_path(log_dir)}/{_VOIDED}")


def delete_folder(files: Files, log_dir: str) -> None:
    """Deletes the folder of a journal that has no live entry, and that the run state does not name."""
    folder = folder_path(log_dir)
    if not files.is_dir(folder):
        return
    for path in filter(files.exists, file_paths(log_dir)):
        files.remove(path)
    files.sync_dir(folder)  # They must not outlast the file that voids them.
    files.remove_tree(folder)
    files.sync_dir(log_dir)
