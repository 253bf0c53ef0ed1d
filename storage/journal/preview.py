"""Shows the segments of a stopped node as its next start will find them after the replay, without changing a file."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, cast

from protocol.wire import Buffer
from storage.files import File, ReadableFiles
from storage.journal.replay import PendingJournal, Run, read_journal, select_fitting


class JournalPreview:
    """What the replay would do in one log directory."""

    def __init__(self, files: ReadableFiles, journal: PendingJournal) -> None:
        self.is_stale = journal.is_stale and bool(journal.entries)
        self.problems = list(journal.damage)
        self.missing_runs: dict[str, list[Run]] = {}
        """The bytes that are only in the journal, by the path of their segment."""
        for path, entries in () if journal.is_stale else journal.entries.items():
            try:
                file = files.open(path)
            except FileNotFoundError:
                continue
            runs, problem = select_fitting(file, path, entries)
            if problem is not None:
                self.problems.append(problem)
            missing = [run for run in runs if file.pread(len(run.data), run.position) != run.data]
            if missing:
                self.missing_runs[path] = missing


def preview_journal(files: ReadableFiles, log_dir: str) -> JournalPreview | None:
    """Returns None if the log directory has no journal. Raises OSError."""
    journal = read_journal(files, log_dir)
    return None if journal is None else JournalPreview(files, journal)


def as_replayed[F: ReadableFiles](files: F, previews: Iterable[JournalPreview | None]) -> F:
    """Wraps `files` so that segments seem to have the journals' bytes. Such a segment may only be read."""
    runs: dict[str, list[Run]] = {}
    for preview in filter(None, previews):
        runs |= preview.missing_runs
    return cast(F, _ReplayedFiles(files, runs)) if runs else files


class _ReplayedFiles:
    def __init__(self, files: ReadableFiles, runs: dict[str, list[Run]]) -> None:
        self._files = files
        self._runs = runs

    def __getattr__(self, name: str) -> Any:
        return getattr(self._files, name)

    def open(self, path: str) -> File:
        file = self._files.open(path)
        return cast(File, _ReplayedFile(file, self._runs[path])) if path in self._runs else file

    def file_size(self, path: str) -> int:
        return self.open(path).size() if path in self._runs else self._files.file_size(path)

    def read_bytes(self, path: str) -> bytes:
        return self.open(path).pread(self.file_size(path), 0) if path in self._runs else self._files.read_bytes(path)


class _ReplayedFile:
    def __init__(self, file: File, runs: list[Run]) -> None:
        self._file = file
        self._runs = runs

    def size(self) -> int:
        return max(self._file.size(), self._runs[-1].end)

    def pread(self, size: int, offset: int) -> bytes:
        end = min(offset + size, self.size())
        data = bytearray(self._file.pread(size, offset).ljust(end - offset, b"\0"))
        for run in self._runs:
            start, stop = max(offset, run.position), min(end, run.end)
            if start < stop:
                data[start - offset : stop - offset] = run.data[start - run.position : stop - run.position]
        return bytes(data)

    def pread_nowait(self, size: int, offset: int) -> Buffer | None:
        return self.pread(size, offset)

    def pread_into(self, buffer: memoryview, offset: int) -> int:
        data = self.pread(len(buffer), offset)
        buffer[: len(data)] = data
        return len(data)

    def close(self) -> None:
        self._file.close()
