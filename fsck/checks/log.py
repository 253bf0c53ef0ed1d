"""Checks one log: its segments and its auxiliary files, such as indexes and producer snapshots.

After a clean shutdown, every file must be correct. After an unclean shutdown, the node's next start recovers the log.
Recovery begins with the segment that holds the recovery point. It truncates the log where the valid batches end, and
rebuilds the auxiliary files. So in the segments that will be recovered, only the batches are checked. Everything below
the recovery point was synced, and must be present.

The check classifies what it finds in a segment as follows:

- Invalid bytes are damage if valid batches follow them. Readers stop at those bytes, or else recovery truncates the log
  there and loses the valid batches.
- Invalid bytes at a segment's end are a torn write if they lie beyond the recovery point. Otherwise they are damage.
- An unreadable sector is always damage.
- A gap in the offsets is legal, because compaction leaves gaps.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from fsck.checks.epochs import LeaderEpochCheck
from fsck.checks.findings import FindingKind, Findings
from fsck.checks.layout import SegmentFiles, find_segments
from fsck.checks.producers import ProducerCheck
from fsck.checks.remedies import REBUILD_INDEX, REMOVE, SCRUB_OR_REPAIR
from fsck.checks.segment import SegmentCheck
from protocol.errors import DecodeError
from protocol.ids import Uuid
from protocol.records.batch import RecordBatch
from storage import transaction_index
from storage.checkpoints import PARTITION_METADATA, decode_partition_metadata, is_torn_partition_metadata
from storage.damage.holes import BatchFault, Defect, Evidence
from storage.damage.lost_segments import find_lost_segments, find_shortened_segments
from storage.damage.unreadable import read_whole_file
from storage.failures import explain
from storage.files import ReadableFiles
from storage.leftovers import foreign_among
from storage.offset_index import CorruptIndexError
from storage.producer_snapshot import SUFFIX, snapshot_offsets
from storage.segment import LOG, TIME_INDEX, TRANSACTION_INDEX, file_name

_NAMED_MAX: Final = 3

_NEVER: Final = 2**63


class ProducerFiles:
    """Checks the producer snapshots and transaction indexes of one log against the log's batches. The caller adds the
    batches in order.
    """

    def __init__(
        self,
        files: ReadableFiles,
        directory: str,
        findings: Findings,
        first_offset: int,
        snapshots: Sequence[int],
    ) -> None:
        """Prepares the check of a log's producer snapshots and transaction indexes.

        `snapshots` holds the offsets, in ascending order, of the producer snapshots that the node may load at its next
        start.
        """
        self._files = files
        self._directory = directory
        self._findings = findings
        self._producers = ProducerCheck(files, directory, first_offset)
        self._snapshots = [offset for offset in snapshots if offset >= first_offset]
        self._due = _NEVER
        """The offset of the next producer snapshot that must be compared with the replayed batches."""
        self._next()
        if self._due == first_offset:
            self._begin_with_snapshot()

    def _next(self) -> None:
        self._due = self._snapshots[0] if self._snapshots else _NEVER

    def _begin_with_snapshot(self) -> None:
        path = self._path(self._snapshots.pop(0))
        try:
            self._producers.begin_with(read_whole_file(self._files, path), self._due)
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
        """Skips a damaged range of the log. The producer state is then unknown until the next snapshot."""
        self._producers.skip()

    def compare_snapshots(self, next_offset: int) -> None:
        """Checks the producer snapshots whose offsets are at most `next_offset`.

        The caller must already have added all batches before `next_offset`. Each snapshot is compared with the producer
        state that was computed from those batches.
        """
        while self._due <= next_offset:
            path = self._path(self._snapshots.pop(0))
            try:
                problem = self._producers.compare(read_whole_file(self._files, path), self._due)
            except DecodeError as error:
                self._report_worthless(path, error)
            else:
                if problem is not None:
                    self._findings.add(FindingKind.DAMAGE, path, problem, REMOVE, offset=self._due)
            self._next()

    @property
    def beyond(self) -> tuple[str, int] | None:
        """The path and offset of the first producer snapshot whose offset is beyond the batches read so far. None if
        there is no such snapshot.
        """
        return (self._path(self._due), self._due) if self._snapshots else None

    @property
    def first_undecided_offset(self) -> int | None:
        """The first offset of the earliest open transaction."""
        return self._producers.first_undecided_offset

    def end_of_segment(self, segment: SegmentFiles, *, is_scanned: bool) -> None:
        """Checks a segment's transaction index. Call this after adding the segment's last batch.

        `is_scanned` means that the node will rebuild this index at its next start anyway. Errors in the index are then
        not reported.
        """
        path = f"{self._directory}/{segment.name_of(TRANSACTION_INDEX)}"
        entries: list[transaction_index.AbortedTransaction] = []
        if TRANSACTION_INDEX in segment.names and not is_scanned:
            try:
                entries = list(transaction_index.decode(segment.base_offset, read_whole_file(self._files, path)))
            except CorruptIndexError as error:
                self._findings.add(FindingKind.REPAIR, path, f"{error}; the next start writes it again")
                is_scanned = True
        problem = self._producers.compare_aborted(entries)
        if problem is not None and not is_scanned:
            self._findings.add(FindingKind.DAMAGE, path, problem[0], REBUILD_INDEX, offset=problem[1])


class LogState(NamedTuple):
    """The state of a log according to the directory's checkpoints and shutdown marker."""

    is_clean: bool = False
    """Whether the node was stopped cleanly."""
    recovery_point: int = 0
    log_start_offset: int = 0
    completes_all_indexes: bool = False
    """Whether the node, at its next start, will add missing entries to the indexes of every segment of this log. This
    is True for the metadata log.
    """


class LogReport(NamedTuple):
    start_offset: int
    end_offset: int
    is_end_reported: bool
    """Whether a finding already reports that the end of the log is missing."""
    size: int
    topic_id: Uuid | None
    state: LogState
    incomplete: frozenset[int]
    """The base offsets of the segments that are lost, or have lost their end."""


def nothing(_: object) -> None:
    """Does nothing. This is the default callback for findings, steps and progress."""


class LogCheck:
    """Checks the log in one folder."""

    def __init__(
        self,
        files: ReadableFiles,
        directory: str,
        state: LogState,
        findings: Findings,
        *,
        look_at: Callable[[str, RecordBatch], None] | None = None,
        on_progress: Callable[[int], None] = nothing,
    ) -> None:
        """Prepares the check of the log in `directory`.

        `look_at` is called for each valid batch, with the path of the batch's segment file. `on_progress` is called
        with the number of bytes that were checked since the previous call.
        """
        self._files = files
        self._directory = directory
        self._state = state
        self._findings = findings
        self._look_at = look_at
        self._on_progress = on_progress
        names = files.list_dir(directory)
        found = find_segments(files, directory, names, findings)
        self._segments = [segment for segment in found if segment.is_whole]
        self._orphans = [segment for segment in found if not segment.is_whole]
        self._lost = find_lost_segments(files, directory, names, state.log_start_offset, is_clean=state.is_clean)
        self._incomplete = set(self._lost)
        if state.is_clean:
            for base_offset in find_shortened_segments(files, directory, names, state.log_start_offset):
                self._incomplete.add(base_offset)
                path, problem = (
                    f"{directory}/{base_offset:020d}{LOG}",
                    "it is truncated: its index points past the end of the file",
                )
                findings.add(FindingKind.DAMAGE, path, problem, SCRUB_OR_REPAIR, offset=base_offset)
        foreign = foreign_among(names)
        if foreign:
            problem = f"Apache Kafka does not start with files of such names: {', '.join(foreign[:_NAMED_MAX])}"
            findings.add(FindingKind.NOTE, directory, problem, "move them elsewhere, or use --repair")
        self._scanned_from = self._first_to_scan()
        self._number = 0
        """The index of the segment being checked, in the log's segment list."""
        first_offset = self._segments[0].base_offset if self._segments else state.log_start_offset
        self._start_offset = max(first_offset, state.log_start_offset)
        self._next_offset = first_offset
        self._is_cut = self._is_end_reported = False
        """`_is_cut` is True once the check has found a place where the node's next start will truncate the log.
        `_is_end_reported` is True once a finding says that the end of the log is missing.
        """
        self._has_snapshots = bool(snapshot_offsets(names))
        self._producers = ProducerFiles(files, directory, findings, first_offset, self._usable_snapshots(names))
        self._epochs = LeaderEpochCheck(
            files, directory, findings, self._start_offset, None if state.is_clean else state.recovery_point
        )

    def _first_to_scan(self) -> int:
        """Returns the list index of the first segment that log recovery will scan when the node next starts."""
        if self._state.is_clean:
            return len(self._segments)
        return sum(segment.base_offset <= self._state.recovery_point for segment in self._segments[1:])

    def _usable_snapshots(self, names: Sequence[str]) -> list[int]:
        offsets = snapshot_offsets(names)
        if self._scanned_from < len(self._segments):
            # Recovery rebuilds the later ones.
            offsets = [offset for offset in offsets if offset <= self._segments[self._scanned_from].base_offset]
        return offsets

    def run(self) -> LogReport:
        size = 0
        for segment in self._orphans:
            self._report_orphan(segment)
        for number, segment in enumerate(self._segments):
            self._number = number
            path = f"{self._directory}/{segment.names[LOG]}"
            try:
                size += self._files.file_size(path)
                self._check_segment(segment)
            except OSError as error:
                self._findings.add(FindingKind.DAMAGE, path, f"it cannot be read: {explain(error, self._directory)}")
                self._producers.skip()
            self._findings.end_of(path)
            if self._is_cut:
                break
        if not self._is_cut:
            self._producers.compare_snapshots(self._next_offset)
            self._check_end()
        self._epochs.end()
        topic_id = self._check_topic_id()
        self._findings.end_of(self._directory)
        return LogReport(
            self._start_offset,
            self._next_offset,
            self._is_end_reported,
            size,
            topic_id,
            self._state,
            frozenset(self._incomplete),
        )

    @property
    def _end_offset(self) -> int | None:
        """The log end offset, if known."""
        return self._state.recovery_point or None if self._state.is_clean else None

    @property
    def _following(self) -> SegmentFiles | None:
        return self._segments[self._number + 1] if self._number + 1 < len(self._segments) else None

    def _check_segment(self, segment: SegmentFiles) -> None:
        is_scanned = self._number >= self._scanned_from and segment.base_offset not in self._lost
        following = self._following
        end_offset = self._end_offset if following is None else following.base_offset
        check = SegmentCheck(
            self._files,
            self._directory,
            segment,
            end_offset,
            self._findings,
            is_scanned=is_scanned,
            is_completed=self._state.completes_all_indexes
            or (not self._state.is_clean and self._number == self._scanned_from - 1),
        )
        next_offset = check.run(self, self._epochs.epoch_at, self._on_progress)
        self._next_offset = max(self._next_offset, next_offset)
        self._producers.end_of_segment(segment, is_scanned=is_scanned)
        if following is not None and not self._is_cut:
            self._check_seam(segment, following)

    def _is_synced(self, offset: int) -> bool:
        """Whether the record at this offset was synced to disk, so that a crash cannot have lost it."""
        return self._state.is_clean or offset < self._state.recovery_point

    def _check_end(self) -> None:
        """Reports a log that has lost its last batches.

        A clean shutdown writes a producer snapshot at the log end offset. So a snapshot beyond the last batch shows
        that batches are missing.
        """
        undecided = self._producers.first_undecided_offset
        if undecided is not None and self._state.is_clean and not self._has_snapshots:
            problem = "the snapshots of its producers are missing; without any, Apache Kafka forgets open transactions"
            self._findings.add(FindingKind.REPAIR, self._directory, problem, offset=undecided)
        beyond = self._producers.beyond
        if beyond is not None and self._state.is_clean and not self._is_end_reported:
            path, offset = beyond
            if self._state.recovery_point <= self._next_offset:  # Otherwise the checkpoint reveals the same.
                problem = f"the log ends at {self._next_offset}, before this snapshot was taken"
                self._findings.add(FindingKind.DAMAGE, path, problem, SCRUB_OR_REPAIR, offset=offset)
                self._is_end_reported = True

    def _check_seam(self, segment: SegmentFiles, following: SegmentFiles) -> None:
        next_offset, base_offset = self._next_offset, following.base_offset
        may_be_cut = self._number >= self._scanned_from and not self._is_synced(next_offset)
        path = f"{self._directory}/{following.names[LOG]}"
        if next_offset > base_offset:
            problem = f"it begins at offset {base_offset}, though the segment before ends at {next_offset}"
        elif next_offset < base_offset and may_be_cut and self._is_marked_unsealed(segment):
            problem = f"the previous segment is truncated, and lacks offsets {next_offset} to {base_offset - 1}"
        else:
            return
        if may_be_cut:
            self._is_cut = True
            self._findings.add(FindingKind.REPAIR, path, f"{problem}; the next start removes it", offset=base_offset)
        else:
            self._findings.add(FindingKind.DAMAGE, path, problem, SCRUB_OR_REPAIR, offset=base_offset)

    def _is_marked_unsealed(self, segment: SegmentFiles) -> bool:
        """Whether the segment is marked as closed but not yet synced. A power failure may have cut off the end of such
        a segment.

        This is the same test as `Segment.is_marked_unsealed`, but works without opening the log.
        """
        sizes = {suffix: self._files.file_size(f"{self._directory}/{name}") for suffix, name in segment.names.items()}
        return sizes.get(TRANSACTION_INDEX) == 0 and not sizes.get(TIME_INDEX)

    def _report_orphan(self, segment: SegmentFiles) -> None:
        path = f"{self._directory}/{segment.base_offset:020d}{LOG}"
        if self._state.is_clean or segment.base_offset in self._lost:
            problem = "it is missing, though its indexes are there"
            self._findings.add(FindingKind.DAMAGE, path, problem, SCRUB_OR_REPAIR, offset=segment.base_offset)
        else:
            problem = "only the indexes of this segment are there; the next start removes them"
            self._findings.add(FindingKind.REPAIR, path, problem, offset=segment.base_offset)

    def _check_topic_id(self) -> Uuid | None:
        path = f"{self._directory}/{PARTITION_METADATA}"
        data = read_whole_file(self._files, path) if self._files.exists(path) else b""
        was_flushed = self._state.is_clean or self._state.recovery_point > 0
        try:
            return decode_partition_metadata(data)
        except DecodeError as error:
            if not is_torn_partition_metadata(data):
                remedy = "remove the file, and the next start writes it again" if was_flushed else ""
                self._findings.add(FindingKind.DAMAGE, path, str(error), remedy)
            elif not was_flushed and self._next_offset > self._start_offset:
                problem = "without it the topic of the records is not known; the next start renames the log as stray"
                self._findings.add(FindingKind.REPAIR, path, problem)
            elif self._files.exists(path):
                self._findings.add(FindingKind.REPAIR, path, "it is torn; the node writes it again")
            return None

    # BatchVisitor

    def on_batch(self, path: str, batch: RecordBatch) -> None:
        self._producers.add(batch)
        self._epochs.add(path, batch)
        if self._look_at is not None:
            self._look_at(path, batch)

    def on_break(self, path: str, broken: Defect, following: RecordBatch | None) -> None:
        self._producers.skip()
        is_torn = broken.evidence is not Evidence.UNREADABLE and broken.fault is not BatchFault.WRONG_EPOCH
        will_be_cut = is_torn and not self._is_synced(broken.start_offset)
        kind, problem, remedy = FindingKind.DAMAGE, broken.problem, SCRUB_OR_REPAIR
        if following is not None:
            problem += f"; valid ones resume at position {following.position}, offset {following.base_offset}"
            if will_be_cut:
                problem += ", and the next start cuts off all of them"
                remedy = "if no other replica is in sync, use `barnabas fsck --repair` before the node starts"
        elif not will_be_cut:
            self._is_end_reported = self._following is None
        else:
            kind, remedy = FindingKind.REPAIR, ""
            problem += f"; the next start cuts off the last {broken.end_position - broken.position} bytes"
            if self._following is not None:
                problem += " and all later segments"
            self._is_cut = True
        self._findings.add(kind, path, problem, remedy, position=broken.position, offset=broken.start_offset)
