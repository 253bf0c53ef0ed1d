"""The read-only part of a log: lookups by offset, time and epoch. Safe on any thread, even while another thread changes
the log.

Reading during a change is safe for these reasons:

- The list `segments` is replaced, never mutated, and a reader reads each changing value only once.
- Segment and index data stays valid while a reader uses it (segment.py), and a slice keeps its file open
  (log_slice.py).
- If retention or compaction has removed a segment's file, the reader retries with the current segments.

A result may be slightly stale, but never wrong. A read never goes beyond the caller's `max_offset`, or beyond the
offset at which the log ended when the read began. Kafka's counterpart: the reading half of UnifiedLog and LocalLog;
KIP-74.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence
from contextlib import suppress
from operator import attrgetter
from typing import Final

from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.ids import OffsetAndEpoch, TopicPartition
from protocol.native import native as _native
from protocol.records.batch import HEADER_BYTES
from protocol.records.compression import DEFAULT_MAX_DECOMPRESSED_BYTES
from protocol.records.record import NO_TIMESTAMP
from protocol.wire import Buffer
from storage import transaction_index
from storage.batch_search import end_of_batches
from storage.damage.batch_chain import CHUNK_BYTES
from storage.damage.holes import BatchFault, Defect, Evidence, HoleError
from storage.damage.state import DamageState
from storage.damage.verification import SegmentVerification
from storage.failures import storage_error
from storage.files import BytesReader, File, Files
from storage.leader_epochs import LeaderEpochs
from storage.log_config import LogConfig
from storage.log_slice import LogSlice
from storage.offset_index import RELATIVE_OFFSET_MAX
from storage.open_segments import OpenSegments
from storage.segment import Segment
from storage.time_lookup import TimestampAndOffset, first_at_or_after, first_with_largest, largest_from
from storage.transaction_index import AbortedTransaction

_BASE_OFFSET: Final = attrgetter("base_offset")


class RemoteOffsetError(ApiError):
    """The offset is in remote storage only. The error code is KAFKA_STORAGE_ERROR, because OFFSET_OUT_OF_RANGE would
    make a consumer skip records.
    """

    def __init__(self, offset: int) -> None:
        super().__init__(ErrorCode.KAFKA_STORAGE_ERROR, f"offset {offset} is in tiered storage only")


class ReadableLog:
    """Looks up records in a log by offset, time and epoch. The lookups are safe on any thread.

    This is the base class of `Log`.
    """

    topic_partition: TopicPartition
    log_dir: str
    segments: list[Segment]
    config: LogConfig
    log_start_offset: int
    log_end_offset: int
    leader_epochs: LeaderEpochs
    first_dirty_offset: int | None
    files: Files
    directory: str
    damage: DamageState
    _last_check = (-1, 0)
    """A pair: the offset that `check_last_read` last checked, and how many calls in a row saw that offset."""
    last_read_offset: int | None = None
    """The offset at which the latest read began, or None. Reads at the log's end do not count.

    A consumer that is stuck at a damaged batch keeps reading the same offset. To find such damage, `check_last_read`
    checks the batches at this offset.
    """
    on_suspicion: Callable[[TopicPartition, int], None] | None = None
    _open_segments: OpenSegments
    _with_aborts: tuple[object, object, Sequence[Segment]] = (None, None, ())
    """A cache for `_find_segments_with_aborts`. The first two items are the cache key (the segment list and
    `aborts_version`), and the third is the result.
    """

    @property
    def holes(self) -> list[Defect]:
        return [hole for segment in self.segments for hole in segment.holes]

    @property
    def missing(self) -> Defect | None:
        return self.damage.missing

    @property
    def may_have_gaps(self) -> bool:
        """Whether offset gaps are normal in this log, because it is compacted or was compacted in the past."""
        return self.config.is_compacted or self.first_dirty_offset is not None

    def suspect(self, offset: int) -> None:
        """Requests a verification of the segment that contains `offset`, because the segment may be damaged."""
        if self.on_suspicion is not None:
            segments = self.segments
            self.on_suspicion(self.topic_partition, segments[floor_of(segments, offset)].base_offset)

    def note_missing(self, evidence: Evidence, start_offset: int, end_offset: int) -> None:
        self.damage.note_missing(Defect(evidence, start_offset, end_offset), self.local_start_offset)

    def _note_gap(self, start_offset: int, end_offset: int) -> None:
        is_compacted = self.config.is_compacted or start_offset < (self.first_dirty_offset or 0)
        if not is_compacted and end_offset not in self.damage.shared_gaps:
            self.note_missing(Evidence.GAP, start_offset, end_offset)
            self.suspect(start_offset)

    @property
    def are_files_scarce(self) -> bool:
        return self._open_segments.is_scarce

    def read(
        self,
        start_offset: int,
        max_bytes: int,
        *,
        max_offset: int,
        min_one_batch: bool = True,
        wait: bool = True,
    ) -> LogSlice:
        """Returns a slice of the log, starting with the batch that contains `start_offset`. The slice is limited to
        `max_bytes`, and ends before `max_offset`.

        The slice begins with a whole batch, but may end within one. If the first batch is larger than `max_bytes`, the
        slice is empty, unless `min_one_batch` is set. If `wait` is False, BlockingIOError is raised if the lookup would
        have to read from the disk. Raises RemoteOffsetError, HoleError, or ApiError with OFFSET_OUT_OF_RANGE.
        """
        while True:
            segments = self.segments
            try:
                return self._read(segments, start_offset, max_bytes, max_offset, min_one_batch, wait)
            except OSError as e:
                self._check_replaced(segments, e)

    def _read(
        self,
        segments: Sequence[Segment],
        start_offset: int,
        max_bytes: int,
        max_offset: int,
        min_one_batch: bool,
        wait: bool,
    ) -> LogSlice:
        end_offset = self.log_end_offset
        # Retention, on another thread, may have changed one before the other was read.
        log_start_offset = max(self.log_start_offset, segments[0].base_offset)
        if not log_start_offset <= start_offset <= end_offset:
            if self.is_remote(start_offset):
                raise RemoteOffsetError(start_offset)
            message = f"offset {start_offset} is not within [{log_start_offset}, {end_offset}]"
            raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE, message)
        max_offset = min(max_offset, end_offset)
        number = floor_of(segments, start_offset)
        if start_offset >= max_offset:
            return self._empty_slice(start_offset, segments, number)
        if self.last_read_offset is None or start_offset not in segments[number].positions:
            self.last_read_offset = start_offset
        for each in range(number, len(segments)):
            following = segments[each + 1].base_offset if each + 1 < len(segments) else end_offset + 1
            end = None if max_offset >= following else max_offset
            if each > number and segments is self.segments:
                self._note_gap(start_offset, segments[each].base_offset)
            try:
                found = self._read_segment(segments, each, start_offset, max_bytes, end, min_one_batch, wait)
            except ApiError as error:
                if isinstance(error, HoleError):
                    raise
                self.suspect(segments[each].base_offset)
                raise HoleError(error.message) from None
            if found is not None:
                return found
        return self._empty_slice(max_offset, segments, len(segments) - 1)

    def _check_replaced(self, segments: Sequence[Segment], error: OSError) -> None:
        """Decides whether a failed read can be retried. Returns normally if so, and otherwise raises an error.

        A read can be retried if its file was not found and the log's segment list is no longer `segments`. Retention or
        compaction has then deleted or replaced the segment during the read.
        """
        if isinstance(error, BlockingIOError):
            raise error
        if isinstance(error, FileNotFoundError) and self.segments is not segments:
            return
        # Without the folder, the whole directory is probably gone.
        if type(error) is FileNotFoundError and self.on_suspicion is not None and self.files.is_dir(self.directory):
            for segment in segments:
                if not self.files.exists(segment.path()):
                    self.suspect(segment.base_offset)
            raise HoleError(f"{error.filename}, which is missing")
        raise storage_error(self.log_dir, error, f"reading {self.topic_partition}") from error

    def locate_recent(self, start_offset: int, max_bytes: int, max_offset: int) -> tuple[File, int, int] | None:
        """A fast path of `read` for readers of the latest appends. Returns the file, position and size of the records.

        Returns None unless the file positions at which the records begin and end are already known without reading the
        file. The first batch is never empty (`Segment.positions`).
        """
        segment = self.segments[-1]
        # The dictionary is taken once, because a truncation begins a new one.
        positions = segment.positions
        position, end = positions.get(start_offset), positions.get(max_offset)
        if position is None or end is None or not 0 < end - position <= max_bytes or not segment.is_open:
            return None
        if start_offset < self.log_start_offset or max_offset > self.log_end_offset:
            return None
        return segment.file(), position, end - position

    def read_recent(
        self, start_offset: int, max_bytes: int, max_offset: int, copied_max: int
    ) -> tuple[File, int, int, Buffer | None] | None:
        """A fast path of `read` for the active segment. It needs the C extension.

        Returns the file, position and size of the records, and their bytes if the size is at most `copied_max`. Returns
        None if `start_offset` is in another segment, if its batch may have no further record, or if the read would
        block.
        """
        segment = self.segments[-1]
        file, positions = segment.warm_file(), segment.positions
        if file is None or start_offset < self.log_start_offset or start_offset < segment.base_offset:
            return None
        end = segment.size if max_offset == self.log_end_offset else positions.get(max_offset, 0)
        position = positions.get(start_offset)
        if position is None:
            self.last_read_offset = start_offset
            try:
                position = (
                    0 if start_offset == segment.base_offset else segment.offset_index.lookup(start_offset, False)
                )
            except OSError:
                return None
        while position < end:
            size = end - position if end - position < max_bytes else max_bytes  # min() takes longer.
            try:
                data = file.pread_nowait(size if size <= copied_max else HEADER_BYTES, position)
            except OSError:
                return None  # `read` will report it.
            skipped = -1 if data is None else _native.skip_batches(data, start_offset, size)
            if skipped <= 0:
                return None if skipped else (file, position, size, data if size <= copied_max else None)
            position += skipped
        return None

    def _read_segment(
        self,
        segments: Sequence[Segment],
        number: int,
        start_offset: int,
        max_bytes: int,
        max_offset: int | None,
        min_one_batch: bool,
        wait: bool,
    ) -> LogSlice | None:
        """Does the work of `read` in `segments[number]`. Returns None if that segment has no batch at or after
        `start_offset`.

        If `max_offset` is None, the read may extend to the segment's end.
        """
        segment = segments[number]
        place = segment.find(start_offset, wait=wait)
        if wait and segment.take_index_damage():
            self.suspect(segment.base_offset)
        if place is None:
            return None
        if place.last_offset > segment.base_offset + RELATIVE_OFFSET_MAX and not segment.hole_at(place.base_offset):
            # After a damaged index entry, any bytes may pass for a message of an old format.
            raise ApiError(ErrorCode.CORRUPT_MESSAGE, f"{segment.path()} at position {place.position}: no valid offset")
        end = segment.size if max_offset is None else segment.position_of(max_offset, wait=wait)
        for hole in segment.holes:
            if start_offset < hole.end_offset:
                if place.position == hole.position:
                    raise HoleError(hole)
                end = min(end, hole.position)
                break
        size = end - place.position
        if size > max_bytes:
            size = max_bytes
            if size < place.size:
                size = place.size if min_one_batch else 0
        if size <= 0:
            return self._empty_slice(start_offset, segments, number)
        return LogSlice(
            segment.file(),
            place.position,
            size,
            first_offset=place.base_offset,
            first_batch_size=place.size,
            segments=segments,
            number=number,
            directory=self.log_dir,
            suspect=None if self.on_suspicion is None else self.suspect,
        )

    def _empty_slice(self, offset: int, segments: Sequence[Segment], number: int) -> LogSlice:
        return LogSlice(None, 0, 0, first_offset=offset, segments=segments, number=number, directory=self.log_dir)

    def start_of_gap(self, offset: int) -> int:
        """Returns where an offset gap begins, given an `offset` inside the gap or directly after it.

        Returns `offset` itself if there is no such gap in the active segment.

        For example, one batch ends with offset 9, and the next begins at 20. For any `offset` from 10 to 20, the result
        is 10. This may block on the disk.
        """
        segment = self.segments[-1]
        with suppress(OSError, ApiError):
            if segment.base_offset < offset < self.log_end_offset and (place := segment.find(offset)) is not None:
                position = segment.offset_index.lookup(offset - 1)
                start, end = end_of_batches(segment.file(), position, place.position, segment.base_offset)
                if end == place.position and self.log_start_offset <= start < place.base_offset:
                    return start
        return offset

    def check_batches(self, found: LogSlice, data: Buffer) -> None:
        """Verifies the result of a log read, and raises HoleError if a batch is damaged. `data` holds the bytes of the
        slice `found`.

        This is for readers inside the node, such as a coordinator that loads its state. They need every batch, and so
        must stop at a damaged one.
        """
        segment = found.segments[found.number]
        is_whole = found.position + len(data) >= segment.size
        end_offset = self.log_end_offset if is_whole else None
        check = SegmentVerification(BytesReader(data), len(data), segment.base_offset, end_offset, self.leader_epochs)
        for hole in check.run().holes:
            # A slice may end within a batch.
            if is_whole or hole.position == 0 or hole.fault is not BatchFault.TORN:
                self.suspect(segment.base_offset)
                raise HoleError(hole)

    def check_last_read(self) -> None:
        """Looks for damage at the offset of the log's latest read (`last_read_offset`). This blocks on the disk.

        The method requests a verification of the whole segment in two cases:

        - The batches at that offset are damaged.
        - This is the second call in a row that checks the same offset. This method checks only the first batches there,
          but a consumer may be stuck because of damage later in its fetch response.
        """
        if (offset := self.last_read_offset) is not None:
            with suppress(OSError, ApiError, StorageError):  # The readers get these errors too.
                found = self.read(offset, CHUNK_BYTES, max_offset=self.log_end_offset)
                self.check_batches(found, found.read())
            count = self._last_check[1] + 1 if self._last_check[0] == offset else 1
            if count == 2:
                self.suspect(offset)  # A reader may discard a whole response, of which only the beginning was checked.
            self._last_check = offset, count
            self.last_read_offset = None

    def aborted_transactions(self, start_offset: int, upper_bound_offset: int) -> list[AbortedTransaction]:
        """Returns the aborted transactions with records in [start_offset, upper_bound_offset), in the order of their
        markers."""
        return _collect_aborted(self._find_segments_with_aborts(self.segments), start_offset, upper_bound_offset)

    def _find_segments_with_aborts(self, segments: Sequence[Segment]) -> Sequence[Segment]:
        """Returns the segments that have aborted transactions, from a cache if possible.

        An aborted transaction is indexed in the segment that holds its abort marker. That segment can come long after
        the transaction's records. A read must therefore search all later segments. With this list, the read skips
        segments without aborted transactions.
        """
        version = self._open_segments.aborts_version
        known_segments, known_version, found = self._with_aborts
        if known_segments is not segments or known_version is not version:
            found = [each for each in segments if each.aborted]
            self._with_aborts = segments, version, found
        return found

    def aborted_in(self, log_slice: LogSlice, start_offset: int, *, wait: bool = True) -> list[AbortedTransaction]:
        """Returns the aborted transactions that have records between `start_offset` and the end of the slice.

        The lookup uses the segments from the time when the slice was read, not the log's current segments. Compaction
        may have removed aborted records since then, along with their index entries, but the slice still contains those
        records.

        If `wait` is False, raises BlockingIOError instead of waiting for the disk.
        """
        segments, number = log_slice.segments, log_slice.number
        with_aborts = self._find_segments_with_aborts(segments)
        if not with_aborts or with_aborts[-1].base_offset < segments[number].base_offset:
            return []
        try:
            bound = segments[number].offset_index.upper_bound_offset(log_slice.position + log_slice.size, wait)
        except OSError as e:
            self._check_replaced(segments, e)
            bound = None
        if bound is None:
            bound = segments[number + 1].base_offset if number + 1 < len(segments) else self.log_end_offset
        return _collect_aborted(with_aborts, start_offset, bound)

    def offset_for_timestamp(
        self, timestamp: int, *, max_decompressed_bytes: int = DEFAULT_MAX_DECOMPRESSED_BYTES
    ) -> TimestampAndOffset | None:
        """Finds the first record at or after the log start whose timestamp is `timestamp` or later."""
        while True:
            segments = self.segments
            try:
                found = first_at_or_after(segments, timestamp, self.log_start_offset, max_decompressed_bytes)
            except OSError as e:
                self._check_replaced(segments, e)
                continue
            if found is not None and segments[floor_of(segments, found.offset)].take_index_damage():
                self.suspect(found.offset)
            return found

    def offset_of_max_timestamp(
        self, *, max_decompressed_bytes: int = DEFAULT_MAX_DECOMPRESSED_BYTES
    ) -> TimestampAndOffset | None:
        """Finds the first record that has the largest timestamp of the log."""
        while True:
            segments = self.segments
            try:
                return first_with_largest(segments, self.log_start_offset, max_decompressed_bytes)
            except OSError as e:
                self._check_replaced(segments, e)

    def largest_timestamp(self, max_decompressed_bytes: int) -> int:
        """Returns the largest timestamp of the local records from the log start offset on."""
        while True:
            segments = self.segments
            try:
                return largest_from(segments, self.log_start_offset, max_decompressed_bytes)
            except OSError as e:
                self._check_replaced(segments, e)

    @property
    def local_start_offset(self) -> int:
        """The first offset that can be read from the local disk. It lies above the log start offset only in a tiered
        log.
        """
        return max(self.log_start_offset, self.segments[0].base_offset)

    def is_in_older_segment(self, offset: int, end_offset: int) -> bool:
        """Whether a later segment begins after `offset`, and at or before `end_offset`."""
        segments = self.segments
        return offset < segments[floor_of(segments, end_offset)].base_offset

    def is_remote(self, offset: int) -> bool:
        return self.config.is_tiered and self.log_start_offset <= offset < self.segments[0].base_offset

    def earliest_offset(self, *, is_local: bool = True) -> TimestampAndOffset:
        """Returns the log's first offset, with its leader epoch if known.

        This is the local start offset if `is_local`, and otherwise the log start offset.
        """
        offset = self.local_start_offset if is_local else self.log_start_offset
        return TimestampAndOffset(NO_TIMESTAMP, offset, self.leader_epochs.epoch_for_offset(offset))

    def end_offset_for_epoch(self, epoch: int) -> OffsetAndEpoch:
        """Returns the largest leader epoch not above `epoch`, with its end offset; (-1, -1) if unknown."""
        return self.leader_epochs.end_offset_for(epoch, self.log_end_offset)


def floor_of(segments: Sequence[Segment], offset: int) -> int:
    """Returns the index of the last segment whose base offset is at most `offset`, or 0 if there is none."""
    if segments[-1].base_offset <= offset:
        return len(segments) - 1
    return max(bisect_right(segments, offset, key=_BASE_OFFSET) - 1, 0)


def _collect_aborted(
    segments: Sequence[Segment], start_offset: int, upper_bound_offset: int
) -> list[AbortedTransaction]:
    found: list[AbortedTransaction] = []
    for number in range(floor_of(segments, start_offset) if segments else 0, len(segments)):
        entries, complete = transaction_index.collect(segments[number].aborted, start_offset, upper_bound_offset)
        found += entries
        if complete:
            break
    return found
