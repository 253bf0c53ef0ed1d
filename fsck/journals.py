"""Replays the journals of a stopped node, which needs neither its settings nor its metadata."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from common.calls import CallTogether, call_in_turn
from protocol.errors import DecodeError
from protocol.ids import uuid_to_string
from storage.disk_space import DiskSpace
from storage.files import Files, ReadableFiles
from storage.identity import read_meta_properties
from storage.journal.guard import GuardedDirectory, JournalGuard, read_guard
from storage.journal.replay import ReplayResult, replay_journal
from storage.reserving_files import with_reserves


def read_directory_id(files: ReadableFiles, directory: str) -> str | None:
    """Returns a log directory's id as the guard has it, or None if it is unknown."""
    with suppress(OSError, DecodeError):
        properties = read_meta_properties(files, directory)
        if properties is not None and properties.directory_id is not None:
            return uuid_to_string(properties.directory_id)
    return None


def list_guarded(files: ReadableFiles, directories: Sequence[str]) -> list[GuardedDirectory]:
    """Returns the log directories with a journal, according to a guard in one of `directories`."""
    return [guarded for directory in directories for guarded in read_guard(files, directory)]


def replay_directories(
    files: Files, directories: Sequence[str], program: Sequence[str], call_together: CallTogether = call_in_turn
) -> dict[str, ReplayResult]:
    """Replays the journals of locked directories, and removes them from the guard, if that is among them. Returns the
    result for each directory that had a journal. Raises OSError.
    """
    # As at a node's start, small files may use the reserved space of a full disk, whatever its size.
    spaces = {directory: DiskSpace(files, directory, reserved_bytes=1) for directory in directories}
    files = with_reserves(files, spaces)
    results = {}
    for directory in directories:
        result = replay_journal(files, spaces[directory], call_together)
        if result is not None:
            results[directory] = result
    ids = {read_directory_id(files, directory) for directory in directories}
    for directory in directories:
        JournalGuard(files, directory, program).remove(lambda each: each.id in ids or each.path in results)
    return results
