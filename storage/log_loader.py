"""Loads a log: cleans up its directory, opens the segments, and runs log recovery after an unclean shutdown.

The steps are, in order:

- Interrupted operations, such as a compaction, are finished or undone (leftovers.py).
- A segment is split if it spans more offsets than its index can address (leftovers.py).
- The log's end is found. After a clean shutdown, only the end of the last segment is read. After a crash, only the
  offsets below the recovery point are known to be synced. So the segments from there on are scanned (recovery.py). The
  log ends where its valid batches end, and the rest is deleted.
- The leader epochs and the producer state are updated to match the log's end.

Damage to synced records never shortens the log. The damaged offsets are marked as a hole, which a repair can fill from
other replicas (damage/load_damage.py).

Loaders share no state, so each log can load on any thread. Kafka's counterpart: LogLoader.
"""

from __future__ import annotations

import logging
from functools import partial
from itertools import pairwise
from typing import NamedTuple

from protocol.errors import ApiError
from storage.batch_search import end_of_batches
from storage.damage.holes import BatchFault
from storage.damage.leftover_segments import LeftoverSearch
from storage.damage.load_damage import DamageSearch
from storage.damage.lost_segments import mark_lost
from storage.damage.unconfirmed_tail import UnconfirmedTail
from storage.damage.unreadable import TolerantReader, read_range
from storage.failures import DISK_FULL, UnrecoveredLogError
from storage.files import Files
from storage.leader_epochs import UNDEFINED_EPOCH, LeaderEpochs
from storage.leftovers import base_offsets_of, segment_files, tidy
from storage.log_config import LogConfig
from storage.log_setup import RandRange, draw_jitter_ms, topic_id_path
from storage.manifest import LogManifest
from storage.offset_index import ENTRY_BYTES, CorruptIndexError, OffsetIndex
from storage.open_segments import OpenSegments
from storage.producer_entry import ProducerStateEntry
from storage.producer_snapshot import SUFFIX as SNAPSHOT
from storage.producer_state import ProducerState
from storage.recovery import CHUNK_BYTES, SegmentScan, replay_batch, replay_segments
from storage.rewrite import (
    AFTER_FAILED_SYNC,
    CheckBudget,
    NoSpaceForCopyError,
    RewrittenData,
    clear_old_errors,
    withdraw_run_state,
)
from storage.segment import (
    INDEX,
    LOG,
    SUFFIXES,
    SWAP,
    TIME_INDEX,
    TRANSACTION_INDEX,
    Segment,
    file_name,
)
from storage.transaction_index import AbortedTransaction

logger = logging.getLogger(__name__)


class LoadedLog(NamedTuple):
    segments: list[Segment]
    log_start_offset: int
    log_end_offset: int
    recovery_point: int
    truncated_bytes: int
    """How many bytes recovery has cut off the end of the log, whole segments included."""
    has_cut_whole_batches: bool
    replay_offset: int | None
    unconfirmed_tail: UnconfirmedTail | None
    unchecked: RewrittenData | None
    """The data that recovery has rewritten, but has not yet verified on the disk.

    The log's first flush must verify this data: it syncs the data, and then reads it back (rewrite.py).
    """


class LogLoader:
    """Loads one log.

    The caller first reads `producer_state` and `leader_epochs` from the disk. `load` then updates both objects in
    place, so that they match the log.
    """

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
        manifest: LogManifest | None = None,
        rewrite_from: int = 0,
        check_budget: CheckBudget = AFTER_FAILED_SYNC,
    ) -> None:
        """Prepares to load a log.

        `is_new` means that the directory is still empty. `Log.open` explains the other arguments.
        """
        self._files = files
        self._directory = directory
        self._config = config
        self._open_segments = open_segments
        self._producer_state = producer_state
        self._leader_epochs = leader_epochs
        self._now_ms = now_ms
        self._clean_shutdown = clean_shutdown
        self._recovery_point = recovery_point
        self._rewrite_from = max(rewrite_from, recovery_point)
        self._rewritten = RewrittenData(files)
        self._check_budget = check_budget
        self._log_start_offset = log_start_offset
        self._synced = range(log_start_offset, recovery_point)
        self._randrange = randrange
        self._is_new = is_new
        self._truncated_bytes = 0
        self._has_cut_whole_batches = False
        self._rebuilt_state: ProducerState | None = None
        self._is_partition = manifest is not None
        self._manifest = manifest or LogManifest()
        self._damage = DamageSearch(files, directory, manifest, leader_epochs, is_compacted=config.is_compacted)
        self._replay_offsets = [self._manifest.replay_offset]
        self._unconfirmed: UnconfirmedTail | None = None

    def load(self) -> LoadedLog:
        try:
            return self._load()
        except NoSpaceForCopyError as error:
            if not self._is_partition:
                raise
            # The node starts without this log, so that its own commands can free the space.
            raise UnrecoveredLogError(self._directory, str(error.strerror)) from error

    def _load(self) -> LoadedLog:
        if self._check_budget.may_have_failed_sync and not (self._is_new or self._clean_shutdown):
            clear_old_errors(self._files, self._directory, self._list_unsynced_files())
        names = [] if self._is_new else self._tidy()
        segments = self._load_segments(names)
        log_end_offset = self._clean_end(segments) if self._clean_shutdown else None
        if self._clean_shutdown and names:
            log_end_offset = self._confirm_end(segments, log_end_offset)
        if self._producer_state.snapshots.offsets:
            self._producer_state.remove_stray_snapshots({segment.base_offset for segment in segments})
        if log_end_offset is None:
            log_end_offset = self._recover(segments)
            self._rewritten.check_or_copy(self._directory, self._check_budget)
            recovery_point = min(self._recovery_point, log_end_offset)
            self._sync_roll_at(recovery_point, segments)
        else:
            recovery_point = log_end_offset
        if log_end_offset < self._log_start_offset:
            self._delete_all(segments, log_end_offset)
        if not segments:
            log_end_offset = self._log_start_offset
            recovery_point = min(recovery_point, log_end_offset)
            segments.append(self._new_segment(log_end_offset))
        elif segments[-1].holes:
            if segments[-1].size:
                segments[-1].file().sync()
                segments[-1].seal(sync=True)
            segments.append(self._new_segment(log_end_offset))
            self._files.sync_dir(self._directory)
        log_start_offset = local_start_offset = max(self._log_start_offset, segments[0].base_offset)
        self._leader_epochs.truncate_from_end(log_end_offset)
        if self._config.is_tiered:
            log_start_offset = self._log_start_offset
        else:
            self._leader_epochs.truncate_from_start(log_start_offset)
        # The snapshot at the first local segment has the producers and open transactions of the remote part.
        has_remote_part = self._leader_epochs.begin_before(local_start_offset)
        producers_start = log_start_offset if has_remote_part else local_start_offset
        self._load_producers(segments, producers_start, log_end_offset, segments[-1].base_offset)
        gap_end = min(self._manifest.producers_gap_end, log_end_offset)
        self._producer_state.restore_gaps(gap_end, self._manifest.confirmed_producers)
        if segments[-1].indexes_changed:
            segments[-1].spill_indexes()
        # A node may load thousands of logs that are never used.
        segments[-1].close_file()
        replay_offset = min((each for each in self._replay_offsets if each is not None), default=None)
        tails = filter(None, (self._unconfirmed, self._manifest.unconfirmed_tail))
        tail = next((each for each in tails if each.next_offset == log_end_offset), None)
        offsets = log_start_offset, log_end_offset, recovery_point
        unchecked = None if self._rewritten.is_empty else self._rewritten
        return LoadedLog(
            segments, *offsets, self._truncated_bytes, self._has_cut_whole_batches, replay_offset, tail, unchecked
        )

    # files

    def _path(self, name: str) -> str:
        return f"{self._directory}/{name}"

    def _list_unsynced_files(self) -> list[str]:
        """Returns the names of the log's files that the previous process may have written without syncing them.

        These are the segments, indexes and producer snapshots from the recovery point on, and `partition.metadata`.
        Until they are synced, Linux writes them to the disk in the background. All other files are synced as soon as
        they are written.
        """
        names = self._files.list_dir(self._directory)
        # The segment that ends at the recovery point may have been rolled since the last flush.
        first = max((each for each in base_offsets_of(names) if each < self._recovery_point), default=0)
        unsynced = [
            file_name(base_offset, suffix)
            for base_offset, suffix in segment_files(names)
            if base_offset >= first and suffix in (*SUFFIXES, SNAPSHOT)
        ]
        return unsynced + [each for each in names if unsynced and self._path(each) == topic_id_path(self._directory)]

    def _tidy(self) -> list[str]:
        """Cleans up the log's folder, and returns the remaining file names.

        Before the cleanup, this checks whether any segment is lost, because the cleanup can remove the evidence.
        """
        names = self._files.list_dir(self._directory)
        if self._is_partition:
            clean_end = self._recovery_point if self._clean_shutdown else None
            names = LeftoverSearch(self._files, self._directory, self._manifest).run(names, clean_end)
        self._damage.inspect_files(names, self._synced, is_clean=self._clean_shutdown)
        has_swaps = any(name.endswith(SWAP) for name in names)
        names = tidy(self._files, self._directory, names)
        if has_swaps and self._is_partition:  # A swap from an earlier copy may have become a leftover segment.
            names = LeftoverSearch(self._files, self._directory, self._manifest).run(names, None)
        return names

    def _load_segments(self, names: list[str]) -> list[Segment]:
        """Returns the segments in order. A segment whose file is lost gets an empty placeholder. For segments that
        crash recovery will not scan, this also looks for damage and loads the indexes.
        """
        found: dict[int, set[str]] = {}
        for base_offset, suffix in segment_files(names):
            if suffix in SUFFIXES:
                found.setdefault(base_offset, set()).add(suffix)
        present = {each: self._load_segment(each) for each, suffixes in found.items() if LOG in suffixes}
        self._damage.mark_lost_segments(list(present.values()), self._synced, self._now_ms)
        for base_offset in self._damage.lost:
            found.setdefault(base_offset, set()).update((LOG, INDEX, TIME_INDEX))
        segments = []
        for base_offset, suffixes in sorted(found.items()):
            if LOG in suffixes:
                segments.append(present.get(base_offset) or self._segment(base_offset, 0))
            else:
                for suffix in suffixes:
                    logger.warning("%s: removing %020d%s, which has no segment", self._directory, base_offset, suffix)
                    self._files.remove(self._path(f"{base_offset:020d}{suffix}"))
        sealed = segments if self._clean_shutdown else segments[: self._first_to_scan(segments)]
        for segment, following in pairwise(segments[: len(sealed) + 1]):
            if self._damage.is_suspect(segment, found[segment.base_offset]):
                self._damage.find_holes(segment, following.base_offset, following.base_offset)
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
        """Rebuilds the segment's missing index files, and loads its aborted transactions.

        An existing offset index or time index is not read here, but on first use.
        """
        lacks_index = bool(segment.size) and not {INDEX, TIME_INDEX} <= suffixes
        # Most segments have no transaction index, so only other evidence shows that one is missing.
        lacks_aborted = lacks_index or segment.base_offset in self._manifest.with_aborts
        if TRANSACTION_INDEX in suffixes:
            try:
                segment.load_aborted()
                lacks_aborted = lacks_aborted and not segment.aborted
            except CorruptIndexError as e:
                logger.warning("rebuilding the index of aborted transactions of %r: %s", segment, e)
                lacks_aborted = True
        if lacks_aborted:
            self._rebuild_aborted(segment, segments)
            segment.indexes_changed = True
        if lacks_index:
            logger.warning("%r has a missing index file, rebuilding it", segment)
            segment.rebuild_indexes()
        if lacks_aborted or lacks_index:
            segment.seal(sync=True)
            self._files.sync_dir(self._directory)

    def _rebuild_aborted(self, segment: Segment, segments: list[Segment]) -> None:
        """Rebuilds the segment's transaction index, by replaying the log from the last producer snapshot before the
        segment.
        """
        state = self._rebuilt_state
        if state is None or state.map_end_offset != segment.base_offset:
            state = self._rebuilt_state = ProducerState(self._files, self._directory)
            state.snapshots.offsets = [offset for offset in state.snapshots.offsets if offset <= segment.base_offset]
            state.truncate_and_reload(-1, segment.base_offset, self._now_ms)
            self._replay_offsets.append(replay_segments(state, segments, segment.base_offset))
        aborted: list[AbortedTransaction] = []
        first_offset = min((segment.base_offset, *state.undecided().values()))
        try:
            for batch in segment.batches(0):
                if batch.is_transactional:
                    replay_batch(state, batch, aborted, self._now_ms)
                state.map_end_offset = batch.next_offset
        except ApiError:
            self._replay_offsets.append(first_offset)
        segment.aborted = aborted

    def _delete_all(self, segments: list[Segment], log_end_offset: int) -> None:
        logger.warning(
            "%s: deleting all segments, because they end at offset %d, before the log start offset %d",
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
        """Returns the end offset of a cleanly closed log, or None if the log's last batch is incomplete."""
        if not segments:
            return 0
        last = segments[-1]
        if last.size == 0:
            return last.base_offset
        next_offset, valid_bytes = _end_of(last, self._indexed_position(last))
        if valid_bytes != last.size:
            next_offset, valid_bytes = _end_of(last, 0)
        # An append to a block that cannot be read would fail after every start.
        reader = TolerantReader(last.file(), last.size)
        reader.pread(1, last.size - 1)
        last.release()
        if valid_bytes == last.size and not reader.is_unreadable(0, last.size):
            return next_offset
        logger.error("%r ends with an incomplete batch despite a clean shutdown, recovering the log", last)
        return None

    def _confirm_end(self, segments: list[Segment], found: int | None) -> int | None:
        """Returns the log end offset after a clean shutdown, or None if the log needs recovery.

        `found` is the end offset according to the segment files. The recovery point checkpoint has the end offset at
        the time of the shutdown. Normally the result is `found`.

        A checkpoint above `found` suggests that records were lost. But the checkpoint has no checksum, so it may itself
        be damaged. If the loss is confirmed, the lost offsets are marked as missing, and the result is the checkpointed
        offset. Any of these facts confirms the loss:

        - There is a producer snapshot at the checkpointed offset. A clean shutdown writes one at the log's end.
        - The last segment's file is gone.
        - The log has no segment at all.
        """
        expected = self._recovery_point
        is_confirmed = expected in self._producer_state.snapshots.offsets or not segments
        is_confirmed = is_confirmed or segments[-1].base_offset in self._damage.lost
        if not is_confirmed or found == expected or expected <= self._log_start_offset:
            return found
        if found is not None and found < expected:
            problem = f"the log ended at offset {expected} when the node stopped, but its last records are missing"
            self._damage.refuse_unless_repairable(problem)
        if not segments:
            earliest = self._leader_epochs.earliest
            start_offset = max(self._log_start_offset, 0 if earliest is None else earliest.start_offset)
            if start_offset >= expected:
                segments.append(self._new_segment(expected))
                return expected
            mark_lost(self._files, self._directory, start_offset, self._now_ms)
            segments.append(self._segment(start_offset, 0))
        self._damage.find_holes(segments[-1], expected, expected, is_short=True)
        return expected if segments[-1].holes else found

    def _indexed_position(self, segment: Segment) -> int:
        """Returns the file position of the segment's last indexed batch, according to the offset index.

        Returns 0 if the index is empty, or if its last entry is implausible.
        """
        file = self._files.open(segment.path(INDEX))
        size = file.size()
        if not size or size % ENTRY_BYTES:
            return 0
        relative_offset, position = OffsetIndex.ENTRY.unpack(read_range(file, ENTRY_BYTES, size - ENTRY_BYTES))
        if not 0 < position < segment.size:
            return 0
        header = read_range(segment.file(), 8, position)
        base_offset = int.from_bytes(header, "big")
        return position if segment.base_offset <= base_offset <= segment.base_offset + relative_offset else 0

    def _recover(self, segments: list[Segment]) -> int:
        """Scans the log from the recovery point on. Returns the log end offset."""
        if not segments:
            return 0
        first = self._first_to_scan(segments)
        self._rewrite_small_files(segments, first)
        last_snapshot = self._producer_state.snapshots.read_latest_after(segments[first].base_offset)
        next_offset = segments[first].base_offset
        self._load_producers(segments[:first], self._log_start_offset, next_offset, next_offset)
        buffer = bytearray(CHUNK_BYTES)
        for number in range(first, len(segments)):
            following = segments[number + 1].base_offset if number + 1 < len(segments) else None
            if following is not None and self._damage.is_gap_a_hole(segments[number]):
                self._damage.find_holes(segments[number], following, following, is_short=True)
            elif segments[number].base_offset < self._recovery_point:
                self._damage.find_holes(segments[number], following, self._recovery_point)
            scan = SegmentScan(
                segments[number],
                self._producer_state,
                self._leader_epochs,
                self._recovery_point,
                buffer,
                following,
                rewrite_from=self._rewrite_from,
                rewrite=partial(self._rewritten.rewrite_batches, segments[number]),
            )
            next_offset = scan.run()
            for hole in segments[number].holes:
                self._damage.refuse_unless_repairable(f"{segments[number].path()} has lost {hole}")
            buffer = scan.buffer
            self._replay_offsets.append(scan.replay_offset)
            self._extend_unconfirmed(scan, next_offset)
            is_unsealed = segments[number].is_marked_unsealed()
            if scan.problem is None:
                if following is not None or not self._config.is_compacted:
                    scan.check_gap(following)
                problem = _seam_problem(next_offset, following, is_unsealed=is_unsealed or bool(segments[number].holes))
                if problem is not None:
                    scan.cut(problem)
            if scan.problem is not None:
                self._truncate(segments, number, scan)
                break
            if following is not None:
                if next_offset < following:
                    self._producer_state.note_gap(following)
                if is_unsealed:
                    segments[number].awaits_seal = True  # Its batches may not be on disk even now.
                else:
                    segments[number].seal()
                self._snapshot_producers()
        if last_snapshot is not None:
            self._restore_activity(*last_snapshot, next_offset)
        if self._log_start_offset <= next_offset < self._recovery_point:
            logger.error(
                "%s ends at %d, before its recovery point %d: synced data is missing",
                self._directory,
                next_offset,
                self._recovery_point,
            )
        return next_offset

    def _rewrite_small_files(self, segments: list[Segment], first_scanned: int) -> None:
        """Rewrites some of the log's small files, such as indexes, during crash recovery.

        A sync of these files may have failed before the crash, so their contents may exist only in the page cache
        (rewrite.py).

        Files that the recovery scan rebuilds anyway are skipped.
        """
        if self._rewrite_from == 0:
            if any(each.size for each in segments):  # Otherwise no flush has tried to sync it.
                self._rewritten.rewrite_small_file(topic_id_path(self._directory))
        elif first_scanned and self._rewrite_from == segments[first_scanned].base_offset:
            # A segment that was rolled when it was already synced gets its indexes synced by the next flush.
            for suffix in (INDEX, TIME_INDEX, TRANSACTION_INDEX):
                self._rewritten.rewrite_small_file(segments[first_scanned - 1].path(suffix))
            self._rewritten.rewrite_small_file(self._producer_state.snapshots.path(self._rewrite_from))

    def _sync_roll_at(self, recovery_point: int, segments: list[Segment]) -> None:
        """Syncs the log's folder if the previous process may have died between a segment roll and the next flush.

        A roll closes one segment and creates a file for the next. Until the folder is synced, a power failure can
        remove the new file. The closed segment would then be the active segment again.

        This node is about to mark that segment as closed in the manifest (the saved list of segments). The folder must
        be synced first, so that a power failure cannot make the manifest wrong.

        The sync is needed if a segment begins at the recovery point, and the manifest does not list the previous
        segment as closed yet.
        """
        rolled = {each.base_offset for each, following in pairwise(segments) if following.base_offset == recovery_point}
        if self._is_partition and rolled - dict(self._manifest.sizes).keys():
            self._files.sync_dir(self._directory)

    def _extend_unconfirmed(self, scan: SegmentScan, next_offset: int) -> None:
        """Updates `_unconfirmed` after crash recovery has scanned one more segment.

        A batch's checksum covers neither its offset nor its leader epoch. Damage to these fields normally shows when
        the next batch does not fit. But the last scanned batch has no next batch yet. So the offsets or epochs of the
        last scanned batches may still be in doubt, and `_unconfirmed` describes those batches.
        """
        if self._unconfirmed is not None and self._unconfirmed.is_out_of_order:
            self._unconfirmed = self._unconfirmed._replace(next_offset=next_offset)
        elif (offset := scan.disorder_offset) is not None:
            self._unconfirmed = UnconfirmedTail(offset, offset, next_offset, UNDEFINED_EPOCH, 0, is_out_of_order=True)
        else:
            self._unconfirmed = scan.unreadable_end or scan.unconfirmed or self._unconfirmed

    def _first_to_scan(self, segments: list[Segment]) -> int:
        """Returns the position in `segments` of the segment that contains the recovery point. Earlier segments are
        sealed and synced.
        """
        following = segments[1:]
        return sum(segment.base_offset <= self._recovery_point for segment in following)

    def _truncate(self, segments: list[Segment], number: int, scan: SegmentScan) -> None:
        """Cuts the log off where the recovery scan stopped in `segments[number]`, and deletes all later segments."""
        segment = segments[number]
        lost_bytes = segment.size - scan.valid_bytes + sum(later.size for later in segments[number + 1 :])
        logger.warning(
            "%r: %s at position %d, truncating %d bytes", segment, scan.problem, scan.valid_bytes, lost_bytes
        )
        # A process that dies can leave only a part of one batch, at the very end.
        self._has_cut_whole_batches = scan.fault is not BatchFault.TORN or lost_bytes > self._config.max_message_bytes
        if self._has_cut_whole_batches and self._is_partition:
            # If the node were killed after the truncation, the next start would find no damage, and believe the file.
            withdraw_run_state(self._files, self._directory.rpartition("/")[0])
        for later in segments[number + 1 :]:
            later.mark_deleted()
            self._producer_state.snapshots.mark_for_deletion(later.base_offset)
        if number + 1 < len(segments):
            self._files.sync_dir(self._directory)
        del segments[number + 1 :]
        segment.cut_at(scan.valid_bytes)
        self._truncated_bytes += lost_bytes

    # producers

    def _load_producers(
        self, segments: list[Segment], log_start_offset: int, end_offset: int, active_offset: int
    ) -> None:
        """Rebuilds the producer state up to `end_offset`, from the latest snapshot and the batches after it.

        `active_offset` is the end offset of the last closed segment in `segments`. Compaction cannot have removed any
        batch at or after that offset.
        """
        state = self._producer_state
        state.truncate_and_reload(log_start_offset, end_offset, self._now_ms)
        if state.map_end_offset < end_offset:
            if self._config.is_compacted:
                state.note_replay(active_offset)
            self._replay_offsets.append(replay_segments(state, segments, end_offset))
        self._snapshot_producers()

    def _restore_activity(self, offset: int, entries: list[ProducerStateEntry], end_offset: int) -> None:
        """Restores the producers' last activity times after crash recovery.

        `entries` are the contents of the producer snapshot at `offset`, as it was before the recovery.
        """
        if offset > end_offset:
            self._files.sync_dir(self._directory)  # It is deleted, and must not return after a power failure.
        elif all(each is None for each in self._replay_offsets):
            self._producer_state.restore_activity(entries, offset, self._now_ms)

    def _snapshot_producers(self) -> None:
        """Writes a producer snapshot, unless the disk is full. The snapshot only makes the next start faster."""
        try:
            self._producer_state.take_snapshot(sync=False)
        except OSError as e:
            if e.errno not in DISK_FULL:
                raise


def _end_of(segment: Segment, position: int) -> tuple[int, int]:
    """Returns the offset and the file position after the segment's last whole batch, scanning from `position`."""
    return end_of_batches(segment.file(), position, segment.size, segment.base_offset)


def _seam_problem(next_offset: int, following: int | None, *, is_unsealed: bool) -> str | None:
    """Checks that two consecutive segments fit together, and returns a description of the problem, or None.

    The first segment's batches end at `next_offset`, and the second segment begins at `following`. An overlap is always
    a problem. A gap normally comes from compaction, and is fine.

    But `is_unsealed` means that the first segment may not have been synced since it was closed. A gap then shows that
    its unsynced batches were lost in a power failure. Such a gap must not stay in the log, because no replica would
    notice it.
    """
    if following is None or next_offset == following:
        return None
    if next_offset > following:
        return "previously truncated records have reappeared"
    return f"offsets {next_offset} to {following - 1} are missing" if is_unsealed else None
