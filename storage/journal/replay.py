"""Copies the entries of a journal into their segments after a crash, before any log is opened.

Afterwards the directory is as if each acknowledged write had synced its segment. The replay can be interrupted at any
point, and then runs again. It has two special cases, in which the journal's files are kept for the operator:

- A *stale* journal is not replayed, because its entries could overwrite newer records. The directory has been used
  without it, which a clean shutdown marker shows, or a run state that does not name it. A missing run state shows
  nothing, because a node removes that file when a disk fails. Copying a node twice can leave a harmless stale
  journal, which is deleted: its own run has ended with the clean shutdown, or the segments have all of its bytes.
- A *damaged* journal is replayed as far as possible. The run state is removed, so the cluster treats the logs like
  unsynced ones after a power failure. Entries that do not fit their segment count as damage too. That check protects
  the logs from a journal that is stale without any sign of it, as in a copy of a running node.
"""

from __future__ import annotations

import logging
import posixpath
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import count
from operator import attrgetter
from typing import Final, NamedTuple

from common.calls import CallTogether, call_in_turn
from protocol.errors import DecodeError
from protocol.extensions.files import KEPT_JOURNAL_PREFIX
from protocol.records.batch import RecordBatch, iter_batches, read_batch
from protocol.records.crc import crc32c
from storage.checkpoints import CLEAN_SHUTDOWN
from storage.damage.unreadable import read_range
from storage.directory_names import parse_name
from storage.disk_space import DiskSpace
from storage.failures import DISK_FULL, UNREADABLE
from storage.files import File, Files, ReadableFiles
from storage.journal.folder import delete_folder, file_paths, folder_path, is_voided, remove_folder
from storage.journal.format import PRECEDING_BYTES, Entry, decode_file
from storage.manifest import is_shutdown_marker_outdated, read_shutdown_epoch
from storage.range_checksums import checksum_range
from storage.rewrite import bring_to_disk, withdraw_run_state
from storage.run_state import read_run_state
from storage.segment import LOG, file_name

logger = logging.getLogger(__name__)

THREADS: Final = 16
_BATCH_PREFIX_BYTES: Final = 12
"""The size of a batch's base offset and length."""


class PendingJournal(NamedTuple):
    """What a start would find in a log directory's journal."""

    entries: dict[str, list[Entry]]
    """The live entries, by the path of their segment."""
    is_stale: bool
    damage: list[str]


class Run(NamedTuple):
    """Entries that continue one another in a segment."""

    position: int
    preceding_checksum: int
    data: bytearray

    @property
    def end(self) -> int:
        return self.position + len(self.data)


class ReplayResult(NamedTuple):
    problems: list[str]
    """Why acknowledged records may be missing. If there is a reason, the journal's files have been kept."""


def read_journal(files: ReadableFiles, log_dir: str) -> PendingJournal | None:
    """Reads a log directory's journal without changing anything. Returns None if there is none. Raises OSError."""
    state = read_run_state(files, log_dir)
    named = None if state is None else state.journal
    if named is None and not files.is_dir(folder_path(log_dir)):
        return None
    was_stopped = files.exists(f"{log_dir}/{CLEAN_SHUTDOWN}") and not is_shutdown_marker_outdated(files, log_dir)
    is_stale = was_stopped or (state is not None and named is None)
    journal = PendingJournal({}, is_stale, [])
    if is_voided(files, log_dir):
        return journal
    expected_id = None if named is None or is_stale else named.id
    # A clean shutdown syncs the entries of its own journal, whatever retention or compaction has done to them since.
    has_ended = was_stopped and state is not None and state.broker_epoch == read_shutdown_epoch(files, log_dir)
    synced_id = named.id if named is not None and has_ended else None
    for path in file_paths(log_dir):
        content = decode_file(_read_file(files, path))
        if expected_id is not None and (content is None or content.journal_id != expected_id):
            journal.damage.append(f"{path} is missing, has an invalid header, or belongs to another journal")
        elif content is not None and content.journal_id != synced_id:
            if content.is_damaged:
                journal.damage.append(f"{path} has a damaged block")
            if content.is_short and (expected_id is not None or content.entries):
                journal.damage.append(f"{path} is shorter than it was")
            for entry in content.entries:
                _add_entry(journal, log_dir, entry)
    if was_stopped and all(_has_entries(files, path, entries) for path, entries in journal.entries.items()):
        journal.entries.clear()
    return journal


def _has_entries(files: ReadableFiles, path: str, entries: Iterable[Entry]) -> bool:
    try:
        file = files.open(path)
    except FileNotFoundError:
        return False
    return all(read_range(file, len(run.data), run.position) == run.data for run in _join_entries(entries))


def _read_file(files: ReadableFiles, path: str) -> bytes:
    try:
        return read_range(files.open(path), files.file_size(path), 0)
    except FileNotFoundError:
        return b""


def _add_entry(journal: PendingJournal, log_dir: str, entry: Entry) -> None:
    segment_path = f"{log_dir}/{entry.folder}/{file_name(entry.base_offset, LOG)}"
    if segment_path in journal.entries:
        journal.entries[segment_path].append(entry)
    elif parse_name(entry.folder) is not None:  # The replay may run as root, and must stay inside the directory.
        journal.entries[segment_path] = [entry]


def replay_journal(files: Files, space: DiskSpace, call_together: CallTogether = call_in_turn) -> ReplayResult | None:
    """Replays and removes the journal of the log directory `space.path`, which the caller has locked. Returns None if
    there is none.

    Raises OSError, and then the journal stays.
    """
    log_dir = space.path
    journal = read_journal(files, log_dir)
    if journal is None:
        return None
    if journal.is_stale and journal.entries:
        problems = ["the directory has been used without its journal, which was therefore not replayed"]
    else:
        problems = [*journal.damage, *_apply_with_reserve(files, space, journal.entries, call_together)]
    if problems:
        logger.error("Acknowledged records may be lost in %s: %s", log_dir, problems[0])
        _keep_files(files, log_dir, problems)
        withdraw_run_state(files, log_dir)  # Only now, because it may be the only sign that the journal is stale.
    elif journal.entries:
        logger.info("%s: replayed the journal into %d segment(s)", log_dir, len(journal.entries))
    remove_folder(files, log_dir)
    return ReplayResult(problems)


def _keep_files(files: Files, log_dir: str, problems: Sequence[str]) -> None:
    """Moves the journal's files out of its folder, and writes the reasons beside them. As plain files, they keep
    neither Apache Kafka nor a new journal from starting.
    """
    prefixes = (f"{log_dir}/{KEPT_JOURNAL_PREFIX}{number}" for number in count(1))
    prefix = next(each for each in prefixes if not files.exists(f"{each}.txt"))
    files.write_atomically(f"{prefix}.txt", "".join(f"{each}\n" for each in problems).encode(errors="replace"))
    for number, path in enumerate(file_paths(log_dir)):
        if files.exists(path):
            files.rename(path, f"{prefix}.{number}")
    files.sync_dir(log_dir)
    delete_folder(files, log_dir)


def _apply_with_reserve(
    files: Files, space: DiskSpace, entries: dict[str, list[Entry]], call_together: CallTogether
) -> list[str]:
    size = sum(len(entry.data) for of_segment in entries.values() for entry in of_segment)
    while True:
        try:
            return _apply(files, space.path, entries, call_together)
        except OSError as error:
            if error.errno not in DISK_FULL:
                raise
            if not space.release(size, is_essential=True):
                message = f"the journal cannot be replayed: free {size:,} bytes on the disk of {space.path}"
                raise OSError(error.errno, message) from error


def _apply(files: Files, log_dir: str, entries: dict[str, list[Entry]], call_together: CallTogether) -> list[str]:
    """Writes the entries into their segments, and syncs those. Returns a description of each segment that has entries
    which do not fit.
    """

    def apply_some(paths: Sequence[str]) -> list[str]:
        problems = (_apply_to_segment(files, log_dir, path, entries[path]) for path in paths)
        return [each for each in problems if each is not None]

    paths = list(entries)
    calls = [partial(apply_some, paths[first::THREADS]) for first in range(min(THREADS, len(paths)))]
    results = call_together(calls) if calls else []
    return [problem for problems in results for problem in problems]


def _apply_to_segment(files: Files, log_dir: str, path: str, entries: Iterable[Entry]) -> str | None:
    try:
        file = files.open(path)
    except FileNotFoundError:
        # The segment or its log has been deleted. A power failure must not bring it back without these entries.
        with suppress(FileNotFoundError):
            files.sync_dir(posixpath.dirname(path))
        return None
    runs, problem = select_fitting(file, path, entries)
    # Even equal bytes are written, because after a failed sync they may be only in the page cache. The file gets a new
    # modification time on purpose: with one from before the crash, recovery could expire these records' producers.
    for run in runs:
        file.pwritev([run.data], run.position)
    if runs:
        _sync(files, log_dir, path, runs)
    return problem


def select_fitting(file: File, path: str, entries: Iterable[Entry]) -> tuple[list[Run], str | None]:
    """Returns a segment's entries up to the first that does not fit, and a description of that one, if any."""
    fitting: list[Run] = []
    for run in _join_entries(entries):
        if not _fits(file, run):
            return fitting, f"the journal's bytes for position {run.position} of {path} do not fit that file"
        fitting.append(run)
    return fitting, None


def _sync(files: Files, log_dir: str, path: str, written: Sequence[Run]) -> None:
    ranges = [checksum_range(run.position, run.data) for run in written]
    try:
        bring_to_disk(files, path, ranges)
    except OSError as error:
        if error.errno not in UNREADABLE | DISK_FULL:
            raise
        # After a disk outage, each file reports an old error once. Each would otherwise cost one failed start.
        logger.warning("An earlier write to %s failed (%s); rewriting the data.", path, error.strerror)
        withdraw_run_state(files, log_dir)
        file = files.open(path)
        for run in written:
            file.pwritev([run.data], run.position)
        bring_to_disk(files, path, ranges)


def _join_entries(entries: Iterable[Entry]) -> list[Run]:
    """Joins a segment's entries where they touch or overlap. The bytes between two runs were flushed."""
    runs: list[Run] = []
    end = -1
    for entry in sorted(entries, key=attrgetter("position")):
        if entry.position > end:
            runs.append(Run(entry.position, entry.preceding_checksum, bytearray(entry.data)))
        else:
            runs[-1].data.extend(entry.data[end - entry.position :])
        end = max(end, entry.position + len(entry.data))
    return runs


def _fits(file: File, run: Run) -> bool:
    """Whether the run continues the file's bytes, and would overwrite no other valid batch.

    Anything else may be overwritten, because a power failure can leave zeros or old blocks there.
    """
    preceding_size = min(run.position, PRECEDING_BYTES)
    try:
        found = file.pread(preceding_size + len(run.data), run.position - preceding_size)
        if found[preceding_size:] == run.data:
            return True
        if len(found) < preceding_size or crc32c(found[:preceding_size]) != run.preceding_checksum:
            return False
        file_size = file.size()
        return not any(_has_other_batch(file, file_size, run.position, batch) for batch in iter_batches(run.data))
    except DecodeError:
        return False
    except OSError as error:
        if error.errno not in UNREADABLE:
            raise
        return False


def _has_other_batch(file: File, file_size: int, run_position: int, batch: RecordBatch) -> bool:
    position = run_position + batch.position
    if position >= file_size:
        return False
    prefix = file.pread(_BATCH_PREFIX_BYTES, position)
    size = _BATCH_PREFIX_BYTES + int.from_bytes(prefix[8:])
    if size > file_size - position:
        return False
    try:
        found = read_batch(memoryview(file.pread(size, position)), 0, size)
    except DecodeError:
        return False
    return found is not None and found.crc != batch.crc and found.is_valid_crc()
