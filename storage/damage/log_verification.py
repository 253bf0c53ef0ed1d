"""Verifies the segments of a log that is in use. Verification only reads, and can run on any thread."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from protocol.errors import ApiError, DecodeError
from storage import transaction_index
from storage.checkpoints import META_PROPERTIES
from storage.damage.digests import DigestBuilder
from storage.damage.holes import Defect, Evidence, HoleError
from storage.damage.uncached_file import open_uncached
from storage.damage.unreadable import read_whole_file
from storage.damage.verification import DOUBTS_MAX, SegmentVerification
from storage.log import Log
from storage.offset_index import CorruptIndexError, OffsetIndex
from storage.readable_log import floor_of
from storage.segment import INDEX, TIME_INDEX, TRANSACTION_INDEX, Segment
from storage.time_index import TimeIndex
from storage.transaction_index import AbortedTransaction


class SegmentReport(NamedTuple):
    """The result of verifying one segment. If the segment has damaged or missing records, the report lists only these
    `holes` and omits any other problems.
    """

    holes: list[Defect]
    doubts: list[Defect]
    has_wrong_indexes: bool
    aborted: list[AbortedTransaction]
    """The aborted transactions that the segment's transaction index should list."""


def shows_compaction(segments: Sequence[Segment]) -> bool:
    """Whether the segments show signs of compaction: a batch has fewer records than offsets, or a segment has many
    offset gaps. This may read all batches.
    """
    for segment in segments:
        gaps, expected = 1, segment.base_offset  # One may follow the last batch.
        for batch in segment.intact_batches(0):
            # Old formats have no epoch, and neither has the empty batch that `fsck` puts in for a loss.
            if batch.partition_leader_epoch >= 0:
                if batch.base_offset > expected:
                    gaps += 1
                if batch.records_count <= batch.last_offset_delta or gaps > DOUBTS_MAX:
                    return True
            expected = batch.next_offset
    return False


def widen_gaps(segment: Segment, doubts: Sequence[Defect]) -> list[Defect]:
    """Extends each offset gap in `doubts` to include the batch after the gap, and returns all the suspect ranges.

    That batch is suspect too, because a damaged base offset in its header would look like a gap. This blocks on the
    disk.
    """
    widened: list[Defect] = []
    for doubt in doubts:
        if doubt.evidence is Evidence.GAP and (batch := segment.find(doubt.end_offset)) is not None:
            widened.append(doubt._replace(end_offset=batch.last_offset + 1, end_position=batch.position + batch.size))
        elif not widened or doubt.position >= widened[-1].end_position:
            widened.append(doubt)
    return widened


def _has_wrong_index_ends(segment: Segment, size: int, end_offset: int, max_timestamp: int) -> bool:
    """Whether the last index entries of the active segment contradict its batches. That can happen if the entries were
    loaded from damaged index files.

    The caller has verified the segment's first `size` bytes. They hold the offsets below `end_offset`, and their
    largest timestamp is `max_timestamp`.

    Batches may have been appended since that verification, with new index entries for `end_offset` or later. These
    entries cannot be verified, but must be plausible. A file position must be at least `size`, and a timestamp must be
    above `max_timestamp`.

    The result is also True if the segment's stored maximum timestamp is below `max_timestamp`.
    """
    offsets = segment.offset_index.tail
    times = segment.time_index.tail
    later_positions = offsets.positions[len(offsets.truncated_to(end_offset)) :]
    later_timestamps = times.timestamps[len(times.truncated_to(end_offset)) :]
    return (
        any(each < size for each in later_positions)
        or any(each <= max_timestamp for each in later_timestamps)
        or (times.last_entry[0] if segment.max_timestamp is None else segment.max_timestamp) < max_timestamp
    )


class LogVerifier:
    """Verifies segments of one log.

    To check a segment's transaction index, the verifier must know which transactions are open at the segment's start.
    It remembers them from the previous segment, so verifying segments in order is cheapest.
    """

    def __init__(self, log: Log, *, bypasses_cache: bool = False) -> None:
        self._log = log
        self._bypasses_cache = bypasses_cache
        self._previous: Segment | None = None
        self._open: dict[int, int] | None = None
        """The first offset of each transaction that is open after the previously verified segment, by producer id. None
        if the open transactions are unknown because of damage.
        """
        self.report = SegmentReport([], [], False, [])

    def require_intact(self, segment: Segment, end_offset: int) -> None:
        """Verifies a closed segment, and raises HoleError if it is damaged.

        Compacting or copying a damaged segment would make the damage permanent.
        """
        deque(self.steps(segment, segment.size, end_offset), 0)
        if self.report.holes or self.report.has_wrong_indexes:
            self._log.suspect(segment.base_offset)
            raise HoleError(self.report.holes[0] if self.report.holes else f"the indexes of {segment.path()}")

    def steps(
        self, segment: Segment, size: int, end_offset: int, digests: DigestBuilder | None = None
    ) -> Iterator[int]:
        """Verifies the segment step by step, and stores the result in `report`.

        This generator yields the number of bytes read in each step, so that the caller can pause. The segment may be a
        repaired copy that is not part of the log yet. If `digests` is given, the segment's batches are added to it.

        The check needs the transactions that are open at the segment's start. If no producer snapshot lists those
        transactions, earlier segments are read too.
        """
        segments = self._log.segments
        first = number = floor_of(segments, segment.base_offset)
        while not self._find_open_transactions(segments, first):
            first -= 1
        for earlier, following in zip(segments[first:number], segments[first + 1 : number + 1], strict=True):
            with suppress(OSError):  # Like a hole, this leaves the open transactions unknown.
                yield from self._verify(earlier, earlier.size, following.base_offset, None)
        yield from self._verify(segment, size, end_offset, digests)

    def _find_open_transactions(self, segments: list[Segment], number: int) -> bool:
        """Sets `_open` to the transactions that are open at the start of `segments[number]`, and returns True.

        Returns False if those transactions are unknown. The caller must then read the previous segment first.
        """
        # A snapshot names transactions that compaction has removed since, with their markers.
        if not self._log.may_have_gaps:
            with suppress(FileNotFoundError, DecodeError):
                producers = self._log.producer_state.snapshots.read(
                    segments[number].base_offset, lambda each: each.current_txn_first_offset is not None
                )
                firsts = ((each.producer_id, each.current_txn_first_offset) for each in producers)
                self._open = {producer_id: first for producer_id, first in firsts if first is not None}
                return True
        if number == 0:
            self._open = {}
        return number == 0 or segments[number - 1] is self._previous

    def _verify(self, segment: Segment, size: int, end_offset: int, digests: DigestBuilder | None) -> Iterator[int]:
        log = self._log
        known_open = self._open
        is_closed = not segment.is_active and size == segment.size
        self._previous = segment if is_closed else None
        self._open = None
        stored = [each for each in segment.aborted if each.last_offset < end_offset or is_closed]
        try:
            file = open_uncached(log.files, segment.path()) if self._bypasses_cache else segment.file()
        except FileNotFoundError:
            self.report = SegmentReport([Defect(Evidence.LOST_SEGMENT, segment.base_offset, end_offset)], [], False, [])
            return
        epochs = log.leader_epochs.copy_range(segment.base_offset, end_offset)
        check = SegmentVerification(file, size, segment.base_offset, end_offset, epochs, is_compacted=log.may_have_gaps)
        check.expect_transactions(known_open or {}, stored, lambda first: known_open is None or self._is_removed(first))
        indexes = self._read_indexes(segment, end_offset)
        if indexes is not None:
            check.expect_indexes(*indexes)
        if digests is not None:
            check.collect_digests(digests)
        yield from check.steps()
        if any(each.evidence is Evidence.UNREADABLE for each in check.holes):
            self._require_readable_disk()
        # The batches that are left do not show that the end of the file is missing.
        holes = check.holes
        if not (holes and holes[-1].end_position == size):
            holes += [each for each in segment.holes if each.position == size]
        if known_open is not None and not holes:
            self._open = check.open_transactions
        is_wrong = (
            indexes is None
            or check.has_wrong_entries
            or check.aborted != stored
            or (is_closed and indexes[1].last_entry[0] != check.max_timestamp)
            or (segment.is_active and _has_wrong_index_ends(segment, size, end_offset, check.max_timestamp))
        )
        self.report = SegmentReport(holes, [] if holes else check.doubts, is_wrong and not holes, check.aborted)

    def _require_readable_disk(self) -> None:
        """Checks that the disk still works after a read error, by reading an unrelated file.

        Raises OSError if that file is unreadable too. The problem is then more than one bad sector.
        """
        with suppress(FileNotFoundError):
            open_uncached(self._log.files, f"{self._log.log_dir}/{META_PROPERTIES}").pread(1, 0)

    def _is_removed(self, offset: int) -> bool:
        """Whether retention or compaction may have removed the batch at this offset."""
        log = self._log
        segments = self._log.segments
        if offset < max(segments[0].base_offset, log.first_dirty_offset or 0):
            return True
        # After a crash, compaction may have got further than its checkpoint says.
        with suppress(ApiError):
            place = segments[floor_of(segments, offset)].find(offset, wait=True)
            return log.may_have_gaps and (place is None or place.base_offset > offset)
        return False

    def _read_indexes(self, segment: Segment, end_offset: int) -> tuple[OffsetIndex, TimeIndex] | None:
        """Returns the segment's offset index and time index, or None if an index file is missing or invalid."""
        if segment.is_active or segment.awaits_seal or not segment.size:
            with suppress(CorruptIndexError):
                offsets, times = segment.read_indexes()
                return offsets.truncated_to(end_offset), times.truncated_to(end_offset)
            return None
        files = self._log.files
        base_offset = segment.base_offset
        path = segment.path(TRANSACTION_INDEX)
        with suppress(FileNotFoundError, CorruptIndexError):
            if (read_whole_file(files, path) if files.exists(path) else b"") == transaction_index.encode(
                segment.aborted
            ):
                offsets = OffsetIndex.decode(base_offset, read_whole_file(files, segment.path(INDEX)), segment.size)
                return offsets, TimeIndex.decode(base_offset, read_whole_file(files, segment.path(TIME_INDEX)))
        return None
