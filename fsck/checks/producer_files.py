"""Reads the producer snapshots and transaction indexes of one log, and compares them as the batches arrive."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from fsck.checks.findings import FindingKind, Findings
from fsck.checks.layout import SegmentFiles
from fsck.checks.producers import ProducerCheck
from fsck.checks.remedies import READ_ANEW, REMOVE
from protocol.errors import DecodeError
from protocol.records.batch import RecordBatch
from storage import transaction_index
from storage.files import ReadableFiles
from storage.offset_index import CorruptIndexError
from storage.producer_snapshot import SUFFIX
from storage.segment import TRANSACTION_INDEX, file_name

_NEVER: Final = 2**63


class ProducerFiles:
    def __init__(
        self,
        files: ReadableFiles,
        directory: str,
        findings: Findings,
        first_offset: int,
        snapshots: Sequence[int],
    ) -> None:
        """`snapshots` are the sorted offsets of the snapshots that the next start may use."""
        self._files = files
        self._directory = directory
        self._findings = findings
        self._producers = ProducerCheck(files, directory, first_offset)
        self._snapshots = [offset for offset in snapshots if offset >= first_offset]
        self._due = _NEVER
        """The offset of the next snapshot."""
        self._next()
        if self._due == first_offset:
            self._begin_with_snapshot()

    def _next(self) -> None:
        self._due = self._snapshots[0] if self._snapshots else _NEVER

    def _begin_with_snapshot(self) -> None:
        path = self._path(self._snapshots.pop(0))
        try:
            self._producers.begin_with(self._files.read_bytes(path), self._due)
        except DecodeError as error:
            self._report_worthless(path, error)
        self._next()

    def _path(self, offset: int) -> str:
        return f"{self._directory}/{file_name(offset, SUFFIX)}"

    def _report_worthless(self, path: str, error: DecodeError) -> None:
        self._findings.add(FindingKind.REPAIR, path, f"{error}; the next start ignores it")

    def add(self, batch: RecordBatch) -> None:
        if batch.base_offset >= self._due:
            self.compare_snapshots(batch.base_offset)
        self._producers.add(batch)

    def skip(self) -> None:
        """Called for a damaged range of the log."""
        self._producers.skip()

    def compare_snapshots(self, next_offset: int) -> None:
        """Compares all snapshots up to this offset. All earlier batches must have been added."""
        while self._due <= next_offset:
            path = self._path(self._snapshots.pop(0))
            try:
                problem = self._producers.compare(self._files.read_bytes(path), self._due)
            except DecodeError as error:
                self._report_worthless(path, error)
            else:
                if problem is not None:
                    self._findings.add(FindingKind.DAMAGE, path, problem, REMOVE, offset=self._due)
            self._next()

    @property
    def beyond(self) -> tuple[str, int] | None:
        """The path and offset of the next snapshot that the batches have not reached."""
        return (self._path(self._due), self._due) if self._snapshots else None

    @property
    def first_undecided_offset(self) -> int | None:
        """The first offset of the earliest open transaction."""
        return self._producers.first_undecided_offset

    def end_of_segment(self, segment: SegmentFiles, *, is_scanned: bool) -> None:
        """`is_scanned` means that the next start rebuilds the index regardless of its content."""
        path = f"{self._directory}/{segment.name_of(TRANSACTION_INDEX)}"
        entries: list[transaction_index.AbortedTransaction] = []
        if TRANSACTION_INDEX in segment.names and not is_scanned:
            try:
                entries = transaction_index.decode(segment.base_offset, self._files.read_bytes(path))
            except CorruptIndexError as error:
                self._findings.add(FindingKind.REPAIR, path, f"{error}; the next start writes it again")
                is_scanned = True
        problem = self._producers.compare_aborted(entries)
        if problem is not None and not is_scanned:
            self._findings.add(FindingKind.DAMAGE, path, problem[0], READ_ANEW, offset=problem[1])
