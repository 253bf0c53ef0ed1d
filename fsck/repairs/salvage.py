"""Decides which batches of a damaged log can be kept. Read-only.

A batch's CRC does not cover its offset, length, magic and leader epoch. But these four fields can be derived from the
neighbouring batches. So if only these fields are damaged, the batch is corrected and kept. Any other damaged batch is
discarded, and its offsets are reported as lost. Later batches keep their offsets, because gaps in the offsets are valid
in any log.
"""

from __future__ import annotations

import re
from array import array
from bisect import bisect_right
from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial
from itertools import islice, zip_longest
from typing import Final, NamedTuple

from fsck.checks.epochs import LEAP_MAX
from fsck.checks.findings import FindingKind, Findings
from fsck.checks.layout import find_segments
from fsck.checks.log import nothing
from fsck.checks.segment import has_entries, problem_with_records
from protocol.constants import NO_EPOCH
from protocol.records.batch import (
    ATTRIBUTES_POSITION,
    CURRENT_MAGIC,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    RecordBatch,
)
from protocol.records.crc import crc32c
from storage.damage.batch_chain import BatchChain, DamagedRange
from storage.damage.unreadable import read_range
from storage.files import File, ReadableFiles
from storage.leader_epochs import LeaderEpochs
from storage.leftovers import finished_among, leftovers_among
from storage.segment import LOG, SWAP, file_name

WHOLE_BATCH_BYTES_MAX: Final = 128 << 20
_EPOCH_POSITION: Final = 12
_MISNAMED: Final = re.compile(r"\d{1,19}\.log", re.ASCII)


class LostRange(NamedTuple):
    """Offsets whose records cannot be read any more."""

    first_offset: int
    last_offset: int | None
    """The last lost offset, or None if the end of the log is unknown."""


class SegmentPlan(NamedTuple):
    name: str
    """The segment file's name before the repair."""
    base_offset: int
    size: int
    pieces: Sequence[tuple[int, int]]
    """The byte ranges that the repair keeps from the segment file, as (start, end) pairs."""
    edits: Sequence[tuple[int, bytes]]
    """The corrections that the repair makes to the bytes that it keeps. Each is a pair: (position in the unrepaired
    segment file, correct bytes).
    """

    @property
    def new_name(self) -> str:
        return file_name(self.base_offset, LOG)

    @property
    def new_size(self) -> int:
        return sum(end - start for start, end in self.pieces)

    @property
    def is_changed(self) -> bool:
        return bool(self.edits) or self.new_size != self.size or self.name != self.new_name


class LogPlan(NamedTuple):
    segments: Sequence[SegmentPlan]
    removed: Sequence[tuple[str, int]]
    """The segment files from which the repair keeps nothing, as (file name, size)."""
    lost: Sequence[LostRange]
    kept_up_to: int
    """The offset after the last batch that the repair keeps."""
    end_offset: int
    """The log end offset that the log had before it was damaged. The repair must restore this offset, so that no offset
    is assigned twice.
    """
    overlapped: Sequence[LostRange]
    """The offsets that are lost because two segments overlap, and the repair drops one of these segments.

    Only batches that the kept segment lacks are listed. The repair does not copy these batches into the kept segment.
    Compaction may have removed them on purpose, so copying them could bring back deleted keys.
    """

    @property
    def dropped(self) -> list[LostRange]:
        return _merge_ranges(sorted([*self.lost, *self.overlapped], key=lambda each: each.first_offset))

    @property
    def is_changed(self) -> bool:
        is_shorter = self.kept_up_to < self.end_offset
        return bool(self.removed) or is_shorter or any(segment.is_changed for segment in self.segments)


class _Source(NamedTuple):
    """A segment file from which a repair tries to recover batches. `name` is empty if the file is missing."""

    first_offset: int
    name: str
    is_emptied: bool = False
    """Whether the segment file is empty, although the segment's index files show that it once had batches."""


class _EpochRun(NamedTuple):
    """Consecutive batches of one leader epoch."""

    epoch: int
    batches: int
    source: int
    position: int
    """The file position of the first batch in this run."""


def plan_salvage(
    files: ReadableFiles,
    directory: str,
    end_offset: int | None = None,
    *,
    is_end_exact: bool = False,
    start_offset: int = 0,
    incomplete: Collection[int] = (),
    epochs: LeaderEpochs | None = None,
) -> LogPlan:
    """Plans which batches of a damaged log to keep.

    - `end_offset`: an offset that the log is known to have reached, if any.
    - `is_end_exact`: whether the log ended exactly at `end_offset`.
    - `start_offset`: the log start offset, which is used only if the log has no files left.
    - `incomplete`: the base offsets of missing or truncated segments.
    - `epochs`: the log's leader epochs. Pass them only if they are known to be right, because any batch that
      contradicts them is corrected.
    """
    return _Salvage(
        files, directory, end_offset, incomplete, epochs, is_end_exact=is_end_exact, start_offset=start_offset
    ).run()


class _Salvage:
    def __init__(
        self,
        files: ReadableFiles,
        directory: str,
        end_offset: int | None,
        incomplete: Collection[int],
        epochs: LeaderEpochs | None,
        *,
        is_end_exact: bool,
        start_offset: int,
    ) -> None:
        self._files = files
        self._directory = directory
        self._end_offset = end_offset
        self._exact_end = end_offset if is_end_exact else None
        sources = _find_sources(files, directory)
        absent = set(incomplete).difference(each.first_offset for each in sources)
        self._sources = sorted([*sources, *(_Source(each, "") for each in absent)], key=lambda each: each.first_offset)
        self._incomplete = incomplete
        self._epochs = epochs
        self._next_offset = self._sources[0].first_offset if self._sources else min(start_offset, end_offset or 0)
        """The offset that the next batch is expected to have. Every earlier offset has already been either kept or
        recorded as lost.
        """
        self._kept_up_to = self._next_offset
        self._lost: list[LostRange] = []
        self._broken: list[DamagedRange] = []
        """The damaged byte ranges found since the last valid batch. The offsets that belong to these bytes are unknown
        until the next valid batch is found.
        """
        self._pieces: list[tuple[int, int]] = []
        self._first_offset: int | None = None
        """The offset of the first batch that the repair keeps from the current segment file."""
        self._edits: list[list[tuple[int, bytes]]] = [[] for _ in self._sources]
        self._runs: list[_EpochRun] = []
        self._kept_bounds = array("Q")
        """The offset ranges of the non-empty batches that the repair keeps, as a flat list: start, end, start, end, and
        so on.
        """
        self._misplaced: list[range] = []
        """The offset ranges of the batches that have a correct CRC, but are dropped because their offsets do not fit
        their position in the log.
        """

    def run(self) -> LogPlan:
        plans: list[SegmentPlan | None] = []
        removed = []
        for number, source in enumerate(self._sources):
            following = self._sources[number + 1].first_offset if number + 1 < len(self._sources) else self._exact_end
            if not source.name:
                self._lose(source.first_offset, self._known_end(following))
                plans.append(None)
                continue
            size = self._files.file_size(f"{self._directory}/{source.name}")
            plan = self._read(number, source, size, following)
            if plan is None:
                removed.append((source.name, size))
            plans.append(plan)
        self._repair_epochs()
        if self._end_offset is not None:
            self._lose(self._next_offset, self._end_offset)
        segments = [plan for plan in plans if plan is not None]
        end_offset = max(self._next_offset, self._kept_up_to)
        overlapped = self._find_overlapped(end_offset)
        return LogPlan(segments, removed, _merge_ranges(self._lost), self._kept_up_to, end_offset, overlapped)

    def _find_overlapped(self, end_offset: int) -> list[LostRange]:
        if any(each.name.endswith(SWAP) for each in self._sources):
            return []  # An interrupted compaction explains the overlap.
        return [
            LostRange(each.start, each.stop - 1)
            for each in self._misplaced
            if each.stop <= end_offset and bisect_right(self._kept_bounds, each.start) % 2 == 0
        ]

    def _read(self, number: int, source: _Source, size: int, following: int | None) -> SegmentPlan | None:
        """Scans one segment file, and returns the plan for repairing it. Returns None if the repair keeps nothing of
        the file.
        """
        if size == 0:
            is_end = number + 1 == len(self._sources) and source.first_offset >= self._next_offset
            if source.is_emptied or source.first_offset in self._incomplete:
                self._lose(source.first_offset, self._known_end(following))
            return SegmentPlan(source.name, source.first_offset, 0, [], []) if is_end else None
        self._pieces, self._first_offset = [], None
        file = self._files.open(f"{self._directory}/{source.name}")
        starts_at = max(source.first_offset, self._kept_up_to)
        for found in BatchChain(file, size, self._next_offset, following):
            if isinstance(found, DamagedRange):
                self._broken.append(found)
                continue
            problem = problem_with_records(found)
            if problem is not None and problem[0] is FindingKind.DAMAGE:
                end = found.position + found.size
                self._broken.append(DamagedRange(found.position, end, found.base_offset, problem[1]))
                continue
            self._settle(number, file, found.base_offset)
            self._keep(number, found)
        self._settle(number, file, self._known_end(following))
        if source.first_offset in self._incomplete:
            self._lose(self._next_offset, following)
        if self._first_offset is None:
            return None
        base_offset = min(starts_at, self._first_offset)
        return SegmentPlan(source.name, base_offset, size, self._pieces, self._edits[number])

    def _known_end(self, following: int | None) -> int | None:
        """Returns the offset at which the current segment file should end, or None if that is unknown.

        Normally this is `following`, the first offset of the next file. For the last file, it is the `end_offset` that
        was passed to `plan_salvage`. But the log may extend beyond `end_offset`. So once the scan has reached
        `end_offset`, the end of the last file is unknown.
        """
        if following is None and self._end_offset is not None and self._end_offset > self._next_offset:
            return self._end_offset
        return following

    def _keep(self, number: int, batch: RecordBatch) -> None:
        end = batch.position + batch.size
        if self._pieces and self._pieces[-1][1] == batch.position:
            self._pieces[-1] = (self._pieces[-1][0], end)
        else:
            self._pieces.append((batch.position, end))
        if self._first_offset is None:
            self._first_offset = batch.base_offset
        self._next_offset = self._kept_up_to = batch.next_offset
        if batch.records_count:
            if self._kept_bounds and self._kept_bounds[-1] == batch.base_offset:
                self._kept_bounds[-1] = batch.next_offset
            else:
                self._kept_bounds.extend((batch.base_offset, batch.next_offset))
        epoch = batch.partition_leader_epoch
        recorded = None if self._epochs is None else self._epochs.epoch_for_offset(batch.base_offset)
        if recorded is not None and epoch not in (recorded, NO_EPOCH):
            epoch = recorded
            self._edits[number].append((batch.position + _EPOCH_POSITION, epoch.to_bytes(4, "big")))
        if self._runs and self._runs[-1].epoch == epoch:
            self._runs[-1] = self._runs[-1]._replace(batches=self._runs[-1].batches + 1)
        elif epoch != NO_EPOCH:
            self._runs.append(_EpochRun(epoch, 1, number, batch.position))

    # damaged parts

    def _settle(self, number: int, file: File, following: int | None) -> None:
        """Recovers or discards the damaged byte ranges that were found since the last valid batch.

        If the damage is limited to the header of a single batch, that batch is corrected and kept. Otherwise the
        offsets in the damaged ranges are recorded as lost.
        """
        broken, self._broken = self._broken, []
        if not broken:
            return
        may_be_new = True
        if len(broken) == 1:
            has_copy = partial(self._is_in_other_file, number)
            batch, may_be_new = _restore_batch(file, broken[0], self._next_offset, following, has_copy)
            if batch is not None:
                head = bytes(batch.buffer[: _EPOCH_POSITION + 5])
                self._edits[number].append((batch.position, head))
                self._keep(number, batch)
                return
        for each in broken:
            batch = _read_intact_batch(file, each)
            if batch is not None and batch.records_count and batch.base_offset >= self._sources[number].first_offset:
                self._misplaced.append(range(batch.base_offset, batch.next_offset))
        if following is not None or may_be_new:
            self._lose(self._next_offset, following)

    def _is_in_other_file(self, number: int, batch: RecordBatch) -> bool:
        """Whether another segment file has the same batch at the same offset.

        The repair calls this for a batch whose offset does not follow from the preceding batch in its file. Either the
        offset is damaged, or two segment files overlap. A copy of the batch in another file shows that the files
        overlap.
        """
        for source in reversed(self._sources):
            if source.name and source is not self._sources[number] and source.first_offset <= batch.base_offset:
                path = f"{self._directory}/{source.name}"
                batches = _valid_batches(self._files.open(path), self._files.file_size(path))
                if any((each.base_offset, each.crc) == (batch.base_offset, batch.crc) for each in batches):
                    return True
        return False

    def _lose(self, first_offset: int, following: int | None) -> None:
        first_offset = max(first_offset, self._next_offset)
        if following is None:
            self._lost.append(LostRange(first_offset, None))
        elif first_offset < following:
            self._lost.append(LostRange(first_offset, following - 1))
            self._next_offset = following

    # leader epochs

    def _repair_epochs(self) -> None:
        """Plans to correct each batch whose leader epoch is out of order with its two neighbours.

        For example, in the epochs 3, 9, 3, the 9 becomes 3. Epochs never decrease in a log, so the 9 must be a
        corrupted value.
        """
        before = NO_EPOCH
        for run, following in zip_longest(self._runs, self._runs[1:]):
            after = None if following is None else following.epoch
            leaps = run.epoch > after if after is not None else NO_EPOCH < before < run.epoch - LEAP_MAX
            if run.batches == 1 and (run.epoch < before or leaps):
                epoch = before if before != NO_EPOCH or after is None else after
                self._edits[run.source].append((run.position + _EPOCH_POSITION, epoch.to_bytes(4, "big", signed=True)))
            else:
                before = max(before, run.epoch)


def _read_intact_batch(file: File, broken: DamagedRange) -> RecordBatch | None:
    """Reads a damaged byte range as one batch, with its length and magic fields corrected.

    Returns the batch if its CRC matches, and otherwise None.
    """
    size = broken.end - broken.position
    if not HEADER_BYTES <= size <= WHOLE_BATCH_BYTES_MAX:
        return None
    data = bytearray(read_range(file, size, broken.position))
    data[8:LOG_OVERHEAD_BYTES] = (size - LOG_OVERHEAD_BYTES).to_bytes(4, "big")
    data[16] = CURRENT_MAGIC
    batch = RecordBatch(memoryview(data), broken.position)
    if crc32c(memoryview(data)[ATTRIBUTES_POSITION:]) != batch.crc or problem_with_records(batch) is not None:
        return None
    return batch


def _restore_batch(
    file: File, broken: DamagedRange, first_offset: int, following: int | None, has_copy: Callable[[RecordBatch], bool]
) -> tuple[RecordBatch | None, bool]:
    """Tries to recover a batch from a damaged byte range. This works if the damage is limited to the header fields that
    the batch's CRC does not cover. `first_offset` is the offset at which the byte range should begin.

    Returns a pair:

    - The corrected batch, or None if no batch can be recovered.
    - Whether dropping the byte range may lose records. This is False only if no batch is recovered and the range just
      repeats earlier offsets. Such a range holds an intact batch that begins before `first_offset`.
    """
    batch = _read_intact_batch(file, broken)
    if batch is None:
        return None, True
    if first_offset <= batch.base_offset and (
        batch.base_offset == first_offset if following is None else batch.next_offset <= following
    ):
        return batch, True
    if following is not None and following - first_offset == batch.last_offset_delta + 1 and not has_copy(batch):
        data = first_offset.to_bytes(8, "big") + bytes(batch.buffer[8:])
        return RecordBatch(memoryview(data), broken.position), True
    return None, batch.base_offset >= first_offset


def _merge_ranges(lost: Sequence[LostRange]) -> list[LostRange]:
    joined: list[LostRange] = []
    for each in lost:
        if joined and (last := joined[-1].last_offset) is not None and last + 1 >= each.first_offset:
            if each.last_offset is None or each.last_offset > last:
                joined[-1] = LostRange(joined[-1].first_offset, each.last_offset)
        else:
            joined.append(each)
    return joined


# finding the files


def _find_sources(files: ReadableFiles, directory: str) -> list[_Source]:
    """Returns the segment files ordered by the offsets that they contain, regardless of the files' names."""
    if not files.is_dir(directory):
        return []
    names = files.list_dir(directory)
    damaged = damaged_swaps(files, directory, names)
    if damaged:
        # Neither the swap files nor the segments that they replace are certainly complete, but together they are.
        names = [name for name in names if not name.endswith(SWAP)]
    segments = find_segments(files, directory, names, Findings(nothing))
    found = []
    for segment, following in zip_longest(segments, segments[1:]):
        name = segment.names.get(LOG, "")
        begins = _begins_at(files, directory, name) if name else None
        end = 2**63 if following is None else following.base_offset
        is_right = begins is None or segment.base_offset <= begins < end
        is_emptied = (
            bool(name) and not files.file_size(f"{directory}/{name}") and has_entries(files, directory, segment)
        )
        offset = segment.base_offset if is_right or begins is None else begins
        found.append(_Source(offset, name, is_emptied))
    for name in [*damaged, *filter(_MISNAMED.fullmatch, names)]:
        begins = None if files.is_dir(f"{directory}/{name}") else _begins_at(files, directory, name)
        if begins is not None:
            found.append(_Source(begins, name))
    return sorted(found, key=lambda source: source.first_offset)


def damaged_swaps(files: ReadableFiles, directory: str, names: Sequence[str]) -> list[str]:
    """Checks the `.swap` segments, which a compaction has finished writing but has not yet renamed.

    If any of these segments is damaged, returns the names of all of them. Otherwise returns an empty list.
    """
    swaps = [name for name in finished_among(leftovers_among(files, directory, names)) if name.endswith(LOG + SWAP)]
    return swaps if any(_is_damaged(files, f"{directory}/{name}", int(name[:20])) for name in swaps) else []


def _is_damaged(files: ReadableFiles, path: str, base_offset: int) -> bool:
    return any(
        isinstance(found, DamagedRange)
        for found in BatchChain(files.open(path), files.file_size(path), base_offset, None)
    )


def _begins_at(files: ReadableFiles, directory: str, name: str) -> int | None:
    """Returns the offset at which a segment file begins, or None if it has no valid batch.

    Normally this is the first batch's base offset. But that field may be damaged, so the next two batches are read too.
    If the three base offsets are out of order, one of them is wrong. The result is then their median, which is only an
    estimate. For example, the base offsets 9000, 110 and 120 give 120, and not the damaged 9000.
    """
    path = f"{directory}/{name}"
    offsets = [each.base_offset for each in islice(_valid_batches(files.open(path), files.file_size(path)), 3)]
    return sorted(offsets)[len(offsets) // 2] if offsets != sorted(offsets) else offsets[0] if offsets else None


def _valid_batches(file: File, size: int) -> Iterator[RecordBatch]:
    for found in BatchChain(file, size, 0, None):
        if isinstance(found, RecordBatch):
            yield found
