"""Loads a log: cleans up its directory, opens the segments, and runs log recovery after an unclean shutdown.

In order: interrupted operations are finished or undone (leftovers.py); segments with offsets too far apart are split
(leftovers.py); the rest are segments. After a clean shutdown only the tail of the last one is checked. Otherwise every
segment from the one with the recovery point on is scanned (recovery.py): where the valid batches end, the log ends, and
the rest is deleted. Finally, leader epochs and producer state are brought to the log's end.

It shares no state, so each log can load on any thread. Kafka's counterpart: LogLoader.
"""

from __future__ import annotations

import logging
from struct import Struct
from typing import Final, NamedTuple

from storage.batch_search import end_of_batches
from storage.failures import DISK_FULL, CorruptLogError, repair_advice
from storage.files import Files
from storage.leader_epochs import LeaderEpochs
from storage.leftovers import segment_files, tidy
from storage.log_config import LogConfig
from storage.log_setup import RandRange, draw_jitter_ms
from storage.lost_segments import find_lost_segments, find_shortened_segments
from storage.offset_index import ENTRY_BYTES, CorruptIndexError
from storage.open_segments import OpenSegments
from storage.producer_state import ProducerState
from storage.recovery import CHUNK_BYTES, SegmentScan, replay_batch, replay_segments
from storage.segment import (
    INDEX,
    LOG,
    SUFFIXES,
    TIME_INDEX,
    TRANSACTION_INDEX,
    Segment,
    file_name,
)

_INDEX_TAIL: Final = Struct(">ii")

logger = logging.getLogger(__name__)


class LoadedLog(NamedTuple):
    segments: list[Segment]
    log_start_offset: int
    log_end_offset: int
    recovery_point: int
    truncated_bytes: int
    """How many bytes recovery has cut off the end, whole segments included."""


class LogLoader:
    """Loads one log. `producer_state` and `leader_epochs` come as they were read from disk, and are right
    afterwards."""

    def __init__(
        self,
        files: Files,
        directory: str,
        config: LogConfig,
        open_segments: OpenSegments,
        producer_state: ProducerState,
        leader_epochs: LeaderEpochs,
        *,
        now_ms: int,
        clean_shutdown: bool,
        recovery_point: int,
        log_start_offset: int,
        randrange: RandRange | None,
        is_new: bool,
    ) -> None:
        """`is_new` says that there is nothing in the directory yet."""
        self._files = files
        self._directory = directory
        self._config = config
        self._open_segments = open_segments
        self._producer_state = producer_state
        self._leader_epochs = leader_epochs
        self._now_ms = now_ms
        self._clean_shutdown = clean_shutdown
        self._recovery_point = recovery_point
        self._log_start_offset = log_start_offset
        self._randrange = randrange
        self._is_new = is_new
        self._truncated_bytes = 0

    def load(self) -> LoadedLog:
        names = [] if self._is_new else self._tidy()
        segments = self._load_segments(names)
        log_end_offset = self._clean_end(segments) if self._clean_shutdown else None
        if log_end_offset is not None and names:
            self._check_end(log_end_offset, has_segments=bool(segments))
        if self._producer_state.snapshots.offsets:
            self._producer_state.remove_stray_snapshots({segment.base_offset for segment in segments})
        if log_end_offset is None:
            log_end_offset = self._recover(segments)
            recovery_point = min(self._recovery_point, log_end_offset)
        else:
            recovery_point = log_end_offset
        if log_end_offset < self._log_start_offset:
            self._delete_all(segments, log_end_offset)
        if not segments:
            log_end_offset = self._log_start_offset
            recovery_point = min(recovery_point, log_end_offset)
            segments.append(self._new_segment(log_end_offset))
        log_start_offset = local_start_offset = max(self._log_start_offset, segments[0].base_offset)
        self._leader_epochs.truncate_from_end(log_end_offset)
        if self._config.is_tiered:
            log_start_offset = self._log_start_offset
        else:
            self._leader_epochs.truncate_from_start(log_start_offset)
        # The snapshot at the first local segment has the producers and open transactions of the remote part.
        has_remote_part = self._leader_epochs.begin_before(local_start_offset)
        self._load_producers(segments, log_start_offset if has_remote_part else local_start_offset, log_end_offset)
        # A node may load thousands of logs that are never used.
        segments[-1].close_file()
        return LoadedLog(segments, log_start_offset, log_end_offset, recovery_point, self._truncated_bytes)

    # files

    def _path(self, name: str) -> str:
        return f"{self._directory}/{name}"

    def _tidy(self) -> list[str]:
        names = self._files.list_dir(self._directory)
        start_offset, is_clean = self._log_start_offset, self._clean_shutdown
        if lost := find_lost_segments(self._files, self._directory, names, start_offset, is_clean=is_clean):
            problem = f"{file_name(lost[0], LOG)} is missing or empty, though its time index has entries"
            raise CorruptLogError(self._directory, f"{problem}. {repair_advice(self._directory)}")
        if is_clean and (short := find_shortened_segments(self._files, self._directory, names, start_offset)):
            problem = f"{file_name(short[0], LOG)} ends before the last batch that its index names"
            raise CorruptLogError(self._directory, f"{problem}. {repair_advice(self._directory)}")
        return tidy(self._files, self._directory, names)

    def _load_segments(self, names: list[str]) -> list[Segment]:
        found: dict[int, set[str]] = {}
        for base_offset, suffix in segment_files(names):
            if suffix in SUFFIXES:
                found.setdefault(base_offset, set()).add(suffix)
        segments = []
        for base_offset, suffixes in sorted(found.items()):
            if LOG in suffixes:
                segments.append(self._load_segment(base_offset))
            else:
                for suffix in suffixes:
                    logger.warning("%s: removing %020d%s, which has no segment", self._directory, base_offset, suffix)
                    self._files.remove(self._path(f"{base_offset:020d}{suffix}"))
        sealed = segments if self._clean_shutdown else segments[: self._first_to_scan(segments)]
        for segment in sealed:
            self._load_indexes(segment, found[segment.base_offset], segments)
        if sealed and not self._clean_shutdown:
            # The indexes of a segment that was rolled are synced a moment after it. A power failure in between may have
            # left those of an earlier start.
            sealed[-1].complete_old_indexes()
        return segments

    def _load_segment(self, base_offset: int) -> Segment:
        size = self._files.file_size(self._path(f"{base_offset:020d}{LOG}"))
        return self._segment(base_offset, size)

    def _segment(self, base_offset: int, size: int) -> Segment:
        return Segment(
            self._files,
            self._directory,
            base_offset,
            size,
            self._open_segments,
            index_interval_bytes=self._config.index_interval_bytes,
            now_ms=self._now_ms,
            roll_jitter_ms=draw_jitter_ms(self._config, self._randrange),
        )

    def _new_segment(self, base_offset: int) -> Segment:
        segment = self._segment(base_offset, 0)
        segment.create()
        return segment

    def _load_indexes(self, segment: Segment, suffixes: set[str], segments: list[Segment]) -> None:
        """Rebuild the indexes that are missing. The others are read when they are needed, except for aborted
        transactions, which are read now."""
        if TRANSACTION_INDEX in suffixes:
            try:
                segment.load_aborted()
            except CorruptIndexError as e:
                logger.warning("rebuilding the index of aborted transactions of %r: %s", segment, e)
                self._rebuild_aborted(segment, segments)
                segment.indexes_changed = True
                segment.seal(sync=True)
        if segment.size and not {INDEX, TIME_INDEX} <= suffixes:
            # Sealing writes all of them, so the aborted transactions have to be known by now.
            logger.warning("%r lacks an index, rebuilding it", segment)
            segment.rebuild_indexes()
            segment.seal(sync=True)
            self._files.sync_dir(self._directory)

    def _rebuild_aborted(self, segment: Segment, segments: list[Segment]) -> None:
        state = ProducerState(self._files, self._directory)
        state.snapshots.offsets = [offset for offset in state.snapshots.offsets if offset <= segment.base_offset]
        state.truncate_and_reload(-1, segment.base_offset, self._now_ms)
        replay_segments(state, segments, segment.base_offset)
        segment.aborted = []
        for batch in segment.batches(0):
            if batch.has_producer_id:
                replay_batch(state, batch, segment.aborted)

    def _delete_all(self, segments: list[Segment], log_end_offset: int) -> None:
        logger.warning(
            "%s: deleting all segments, they end at %d, before the log start offset %d",
            self._directory,
            log_end_offset,
            self._log_start_offset,
        )
        for segment in segments:
            self._truncated_bytes += segment.size
            segment.mark_deleted()
        segments.clear()
        self._leader_epochs.clear()
        self._producer_state.truncate_fully_and_start_at(self._log_start_offset)

    # the end of the log

    def _clean_end(self, segments: list[Segment]) -> int | None:
        """Returns the log's end after a clean shutdown; None if the last segment does not end with a whole batch."""
        if not segments:
            return 0
        last = segments[-1]
        if last.size == 0:
            return last.base_offset
        next_offset, valid_bytes = _end_of(last, self._indexed_position(last))
        if valid_bytes != last.size:
            next_offset, valid_bytes = _end_of(last, 0)
        last.release()
        if valid_bytes == last.size:
            return next_offset
        logger.error("%r ends within a batch after a clean stop, recovering the log", last)
        return None

    def _check_end(self, log_end_offset: int, *, has_segments: bool) -> None:
        """Raises CorruptLogError if the last segments were deleted with their indexes since the clean shutdown.

        The checkpoint has no checksum, so it needs confirmation: the producer snapshot that the shutdown wrote at the
        same offset, or the lack of any segment."""
        expected = self._recovery_point
        is_confirmed = not has_segments or expected in self._producer_state.snapshots.offsets
        if is_confirmed and max(log_end_offset, self._log_start_offset) < expected:
            problem = f"it ended at offset {expected} when the node stopped, but its last records are missing"
            raise CorruptLogError(self._directory, f"{problem}. {repair_advice(self._directory)}")

    def _indexed_position(self, segment: Segment) -> int:
        """Returns where the batch of the index's last entry begins if that entry makes sense, else 0."""
        data = self._files.read_bytes(segment.path(INDEX))
        if not data or len(data) % ENTRY_BYTES:
            return 0
        relative_offset, position = _INDEX_TAIL.unpack_from(data, len(data) - ENTRY_BYTES)
        if not 0 < position < segment.size:
            return 0
        header = segment.file().pread(8, position)
        base_offset = int.from_bytes(header, "big")
        return position if segment.base_offset <= base_offset <= segment.base_offset + relative_offset else 0

    def _recover(self, segments: list[Segment]) -> int:
        """Scans the log from the recovery point on. Returns its end."""
        if not segments:
            return 0
        first = self._first_to_scan(segments)
        self._load_producers(segments[:first], self._log_start_offset, segments[first].base_offset)
        next_offset = segments[first].base_offset
        buffer = bytearray(CHUNK_BYTES)
        for number in range(first, len(segments)):
            scan = SegmentScan(
                segments[number],
                self._producer_state,
                self._leader_epochs,
                self._recovery_point,
                buffer,
            )
            next_offset = scan.run()
            buffer = scan.buffer
            is_unsealed = segments[number].is_marked_unsealed()
            if scan.problem is None:
                following = segments[number + 1].base_offset if number + 1 < len(segments) else None
                if following is not None or not self._config.is_compacted:
                    scan.check_gap(following)
                problem = _seam_problem(next_offset, following, is_unsealed=is_unsealed)
                if problem is not None:
                    scan.cut(problem)
            if scan.problem is not None:
                self._truncate(segments, number, scan)
                break
            if number + 1 < len(segments):
                if is_unsealed:
                    segments[number].awaits_seal = True  # Its batches may not be on disk even now.
                else:
                    segments[number].seal()
                self._snapshot_producers()
        if self._log_start_offset <= next_offset < self._recovery_point:
            logger.error(
                "%s ends at %d, before its recovery point %d: synced data is missing",
                self._directory,
                next_offset,
                self._recovery_point,
            )
        return next_offset

    def _first_to_scan(self, segments: list[Segment]) -> int:
        """Returns the index of the segment with the recovery point. Earlier segments are sealed and synced."""
        following = segments[1:]
        return sum(segment.base_offset <= self._recovery_point for segment in following)

    def _truncate(self, segments: list[Segment], number: int, scan: SegmentScan) -> None:
        segment = segments[number]
        lost_bytes = segment.size - scan.valid_bytes + sum(later.size for later in segments[number + 1 :])
        logger.warning(
            "%r: %s at position %d, cutting off %d bytes", segment, scan.problem, scan.valid_bytes, lost_bytes
        )
        for later in segments[number + 1 :]:
            later.mark_deleted()
            self._producer_state.snapshots.mark_for_deletion(later.base_offset)
        if number + 1 < len(segments):
            self._files.sync_dir(self._directory)
        del segments[number + 1 :]
        segment.cut_at(scan.valid_bytes)
        self._truncated_bytes += lost_bytes

    # producers

    def _load_producers(self, segments: list[Segment], log_start_offset: int, end_offset: int) -> None:
        """Brings the producer state to `end_offset`, from the latest snapshot and the batches behind it."""
        state = self._producer_state
        state.truncate_and_reload(log_start_offset, end_offset, self._now_ms)
        if state.map_end_offset < end_offset:
            replay_segments(state, segments, end_offset)
        self._snapshot_producers()

    def _snapshot_producers(self) -> None:
        """A snapshot only shortens the next start, so a full disk is no reason to fail this one."""
        try:
            self._producer_state.take_snapshot(sync=False)
        except OSError as e:
            if e.errno not in DISK_FULL:
                raise


def _end_of(segment: Segment, position: int) -> tuple[int, int]:
    """Returns the next offset, and where the last whole batch ends."""
    return end_of_batches(segment.file(), position, segment.size, segment.base_offset)


def _seam_problem(next_offset: int, following: int | None, *, is_unsealed: bool) -> str | None:
    """Returns why a segment that starts at `following` cannot follow one that ends before `next_offset`, or None.

    After a power failure a new segment may exist while the unsynced end of the previous one is lost. That gap must not
    stay, because no replica would notice it. Any other gap comes from compaction.
    """
    if following is None or next_offset == following:
        return None
    if next_offset > following:
        return "later records were truncated and have come back"
    return f"the end is missing, offsets {next_offset} to {following - 1}," if is_unsealed else None
