"""Checks one segment: its batches, and its offset index and time index."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

from fsck.checks.findings import FindingKind, Findings
from fsck.checks.indexes import OffsetIndexCheck, TimeIndexCheck, WrongEntries
from fsck.checks.layout import SegmentFiles
from fsck.checks.remedies import REBUILD_INDEX, SCRUB_OR_REPAIR
from protocol.errors import DecodeError
from protocol.records.batch import CURRENT_MAGIC, RecordBatch
from protocol.records.compression import DecompressionLimitError
from protocol.records.walk import decode_records, walk_records
from storage.damage.batch_chain import BatchChain
from storage.damage.holes import Defect
from storage.damage.unreadable import read_whole_file
from storage.files import ReadableFiles
from storage.offset_index import RELATIVE_OFFSET_MAX, CorruptIndexError, OffsetIndex
from storage.segment import INDEX, LOG, TIME_INDEX
from storage.time_index import TimeIndex

PROGRESS_BYTES: Final = 16 << 20

DECOMPRESSED_BYTES_MAX: Final = 128 << 20


class BatchVisitor(Protocol):
    """The callbacks to which a segment check passes valid batches and damaged ranges."""

    def on_batch(self, path: str, batch: RecordBatch) -> None:
        """Called for each valid batch in order."""
        ...

    def on_break(self, path: str, broken: Defect, following: RecordBatch | None) -> None:
        """Called for each damaged byte range of a segment file. `following` is the first valid batch after the range,
        if any.
        """
        ...


def has_entries(files: ReadableFiles, directory: str, segment: SegmentFiles) -> bool:
    """Whether the segment's offset index or time index has any entry, which shows that the segment once had batches.

    An index that contains only zeros counts as empty, because Apache Kafka pads indexes with zeros.
    """
    paths = [f"{directory}/{segment.names[suffix]}" for suffix in (INDEX, TIME_INDEX) if suffix in segment.names]
    return any(read_whole_file(files, path).strip(b"\0") for path in paths)


class SegmentCheck:
    def __init__(
        self,
        files: ReadableFiles,
        directory: str,
        segment: SegmentFiles,
        end_offset: int | None,
        findings: Findings,
        *,
        is_scanned: bool,
        is_completed: bool,
    ) -> None:
        """Prepares the check of one segment.

        `end_offset` is the next segment's base offset or the log end offset, if known.

        The two flags say what the node's next start will do to this segment's indexes:

        - `is_scanned`: the node will scan the segment and rebuild the indexes.
        - `is_completed`: the node will add any entries that are missing at the end of the indexes.
        """
        self._files = files
        self._directory = directory
        self._segment = segment
        self._end_offset = end_offset
        self._findings = findings
        self._path = f"{directory}/{segment.names[LOG]}"
        self._offsets: OffsetIndexCheck | None = None
        self._times: TimeIndexCheck | None = None
        self._is_completed = is_completed
        self._size = files.file_size(self._path)
        if self._size and not is_scanned:
            self._load_indexes()
        elif not is_scanned and has_entries(files, directory, segment):
            problem = "it is empty, though its indexes are not"
            findings.add(FindingKind.DAMAGE, self._path, problem, SCRUB_OR_REPAIR, offset=segment.base_offset)

    def run(
        self, reader: BatchVisitor, epoch_at: Callable[[int], int | None], on_progress: Callable[[int], None]
    ) -> int:
        """Checks the segment, and returns the offset after its last valid batch.

        This check finds the same damaged ranges as a node's scrubber. `epoch_at` returns an offset's leader epoch
        according to the leader epoch checkpoint.
        """
        file = self._files.open(self._path)
        chain = BatchChain(file, self._size, self._segment.base_offset, self._end_offset)
        offsets, times = self._offsets, self._times
        told = 0
        broken: Defect | None = None
        for found in chain.with_holes(epoch_at=epoch_at, may_overlap=True):
            if isinstance(found, Defect):
                broken, times = found, None
                if offsets is not None:
                    offsets.skip(found.end_position)
                continue
            if broken is not None:
                reader.on_break(self._path, broken, found)
                broken = None
            if offsets is not None and found.position >= offsets.due:
                offsets.add(found)
            if times is not None:
                times.add(found)
            problem = problem_with_records(found)
            if problem is not None:
                self._report_records(found, *problem)
            reader.on_batch(self._path, found)
            if found.position - told >= PROGRESS_BYTES:
                on_progress(found.position - told)
                told = found.position
        if broken is not None:
            reader.on_break(self._path, broken, None)
        if offsets is not None:
            offsets.finish()
            self._report_wrong(INDEX, offsets.wrong)
        if times is not None:
            times.finish()
            if times.is_old and self._is_completed:
                missing = "the newest timestamps are missing; the next start adds them"
                self._findings.add(FindingKind.REPAIR, self._index_path(TIME_INDEX), missing)
            elif times.is_torn and self._is_completed:
                self._report_made_anew(TIME_INDEX, "its first entry is torn")
            else:
                self._report_wrong(TIME_INDEX, times.wrong)
        self._check_length(chain.next_offset)
        on_progress(self._size - told)
        return chain.next_offset

    def _report_records(self, batch: RecordBatch, kind: FindingKind, problem: str) -> None:
        remedy = SCRUB_OR_REPAIR if kind is FindingKind.DAMAGE else ""
        self._findings.add(kind, self._path, problem, remedy, position=batch.position, offset=batch.base_offset)

    def _check_length(self, next_offset: int) -> None:
        """Reports a segment whose last offset is so far from its base offset that an index cannot store the difference.

        Compaction in old Kafka versions produced such segments.
        """
        if next_offset - 1 - self._segment.base_offset <= RELATIVE_OFFSET_MAX:
            return
        problem = f"its last offset, {next_offset - 1}, is too far from its first"
        self._findings.add(FindingKind.REPAIR, self._path, f"{problem}; the next start makes several segments of it")

    # indexes

    def _load_indexes(self) -> None:
        base_offset = self._segment.base_offset
        data = self._read(INDEX)
        if data is not None:
            try:
                self._offsets = OffsetIndexCheck(OffsetIndex.decode(base_offset, data, self._size))
            except CorruptIndexError as error:
                self._report_made_anew(INDEX, str(error))
        data = self._read(TIME_INDEX)
        if data is not None:
            if self._is_completed and not any(data):
                # A power failure may leave zeros. Like an empty index, they make a lookup start at the beginning.
                data = b""
            try:
                self._times = TimeIndexCheck(TimeIndex.decode(base_offset, data))
            except CorruptIndexError as error:
                self._report_made_anew(TIME_INDEX, str(error))

    def _read(self, suffix: str) -> bytes | None:
        name = self._segment.names.get(suffix)
        if name is None:
            self._report_made_anew(suffix, "it is missing")
            return None
        return read_whole_file(self._files, f"{self._directory}/{name}")

    def _index_path(self, suffix: str) -> str:
        return f"{self._directory}/{self._segment.name_of(suffix)}"

    def _report_made_anew(self, suffix: str, problem: str) -> None:
        self._findings.add(FindingKind.REPAIR, self._index_path(suffix), f"{problem}; a node reads the batches instead")

    def _report_wrong(self, suffix: str, wrong: WrongEntries) -> None:
        if wrong.count:
            path = self._index_path(suffix)
            self._findings.add(
                FindingKind.DAMAGE, path, str(wrong), REBUILD_INDEX, position=wrong.position, offset=wrong.offset
            )


def problem_with_records(batch: RecordBatch) -> tuple[FindingKind, str] | None:
    """Checks that a batch's records can be decoded, and agree with the batch's header. Returns the kind and description
    of the problem, or None.

    The batch must have a valid CRC. Some offsets in the batch's range may have no record, because compaction removes
    records. The check is fastest if no record was removed, because the C extension can then do the check.
    """
    count, offsets_count = batch.records_count, batch.last_offset_delta + 1
    if not 0 <= count <= offsets_count:
        return FindingKind.DAMAGE, f"a batch of {count} records for {offsets_count} offsets"
    try:
        if batch.magic < CURRENT_MAGIC:
            for _ in batch.records(DECOMPRESSED_BYTES_MAX):
                pass
            return None
        payload = batch.payload(DECOMPRESSED_BYTES_MAX)
        if count == offsets_count:
            walk_records(payload, count, batch.base_timestamp)
            return None
        deltas = [record[0] for record in decode_records(payload, count)]
    except DecompressionLimitError as error:
        return FindingKind.NOTE, f"the records of a batch were not looked at: {error}"
    except DecodeError as error:
        return FindingKind.DAMAGE, f"a batch cannot be read: {error}"
    if any(map(int.__ge__, deltas, deltas[1:], strict=False)) or (
        deltas and not 0 <= deltas[0] <= deltas[-1] < offsets_count
    ):
        return FindingKind.DAMAGE, "the offsets of the records in a batch do not ascend within it"
    return None
