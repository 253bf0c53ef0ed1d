"""Uploads offset ranges of many logs to the backup store, in as few objects as possible.

For each object, a thread finds the byte ranges in the segment files, and opens those files. The node's I/O process then
reads and uploads the bytes. If retention, compaction or truncation changes a log meanwhile, that log's upload stays
unfinished, and the other logs continue. An offset range that the backup coordinator has requested is called a *span*.

An object holds data from about 2,000 segment files at most (`FILES_MAX`). So if 10,000 of a broker's partitions get new
records within a backup interval, the broker writes about five objects, even for very little data.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from broker.backup.jobs import GuardedJob, RangeSource, UploadedObject, UploadedRange, UploadRanges
from broker.backup.log_snapshot import LogSnapshot, Piece
from broker.backup.messages import Outcome, Span, SpanResult, Task, TaskResult, Uploaded
from broker.backup.store import BackupStore
from broker.environment.environment import Environment
from broker.environment.time_slicing import TimeSlicer
from protocol.errors import ApiError
from protocol.ids import Uuid
from storage.backup.data_objects import OBJECT_BYTES_MAX, RANGE_BYTES_MAX
from storage.backup.points import DATA, FIRST_NUMBER, PartitionKey, Range, object_key
from storage.files import File
from storage.remote.errors import StoreError, StoreFullError

FILES_MAX: Final = 2000
"""Once an object for the backup store has data from this many segment files, the uploader starts a new object."""
SCARCE_FILES_MAX: Final = 32
RANGES_AT_ONCE: Final = 64
"""How many offset ranges the uploader's thread looks up in the segment files between two pauses.

The pauses are needed because the thread competes with the event loop for the GIL. While the thread runs, each system
call of the event loop is followed by a wait for the GIL.
"""
FIRST_OBJECT_S: Final = 15.0
"""The target duration of one object's upload during the first backup. Objects are sized accordingly.

`barnabas init` waits for signs of progress, and it sees progress only when an object is finished.
"""
BACKLOG_BYTES: Final = 1 << 30
"""A broker ends an upload after this many bytes, even if more data is waiting. The backup coordinator keeps the
uploaded part, and starts another upload for the rest.

That way, a failure during a long first backup loses little work. Only the offset ranges that are marked
`Span.is_divisible` can be split between uploads.
"""


@dataclass(slots=True, eq=False)
class _SpanUpload:
    snapshot: LogSnapshot
    span: Span
    result: SpanResult
    open_ranges: int = 0
    """How many parts of this offset range (span) have been looked up in the segment files, but not yet uploaded."""
    is_planned: bool = False
    has_lost_segments: bool = False


@dataclass(slots=True, eq=False)
class _PlannedRange:
    upload: _SpanUpload
    start_offset: int
    end_offset: int
    size: int = 0
    pieces: list[Piece] = field(default_factory=list)


class Uploader:
    def __init__(self, store: BackupStore, environment: Environment) -> None:
        self._store = store
        self._environment = environment
        self.uploaded_bytes = 0
        self._first_object_bytes = RANGE_BYTES_MAX // 2

    async def upload(
        self, backup_id: Uuid, number: int, snapshots: Mapping[PartitionKey, LogSnapshot], tasks: Sequence[Task]
    ) -> Uploaded:
        """Uploads the offset ranges that `tasks` request, reading them from the log snapshots. The new objects in the
        store belong to the backup point with the given `number`.
        """
        uploaded, uploads = Uploaded(), []
        slicer = TimeSlicer(self._environment.clock)
        for task in tasks:
            snapshot = snapshots[task.key]
            result = TaskResult(task.key, [SpanResult() for _ in task.spans])
            if task.last_offset >= 0:
                result.diverges_at = snapshot.divergence(task.last_offset, task.last_epoch)
            if snapshot.is_valid:
                uploaded.tasks.append(result)
                if result.diverges_at < 0:
                    uploads += [_SpanUpload(snapshot, *each) for each in zip(task.spans, result.spans, strict=True)]
            await slicer.pause()
        problems: list[str] = []
        objects = _objects(_ranges(uploads, problems), lambda: self._choose_object_bytes(number))
        reader = self._environment.executor.lane("backup")
        try:
            while uploads and (ranges := await reader.run(next, objects, None)) is not None:
                if ranges:
                    key = object_key(DATA, number, self._environment.random.uuid())
                    await self._upload_object(backup_id, key, ranges, uploaded)
        except StoreError as error:
            uploaded.error, uploaded.is_store_full = str(error), isinstance(error, StoreFullError)
        for each in uploads:
            if each.is_planned and not each.open_ranges and each.result.outcome is Outcome.UNFINISHED:
                each.result.outcome = Outcome.DONE
        uploaded.tasks = [each for each in uploaded.tasks if snapshots[each.key].is_valid]
        uploaded.problem = problems[0] if problems else ""
        return uploaded

    def _choose_object_bytes(self, number: int) -> int:
        return min(self._first_object_bytes, OBJECT_BYTES_MAX) if number == FIRST_NUMBER else OBJECT_BYTES_MAX

    async def _upload_object(self, backup_id: Uuid, key: str, ranges: list[_PlannedRange], uploaded: Uploaded) -> None:
        files: list[File] = []
        sources = []
        slicer = TimeSlicer(self._environment.clock)
        for each in ranges:
            parts = tuple((len(files) + index, piece.position, piece.size) for index, piece in enumerate(each.pieces))
            files += [piece.file for piece in each.pieces]
            sources.append(RangeSource(each.start_offset, each.end_offset, parts))
            await slicer.pause()
        begun_s = self._environment.clock.monotonic()
        stored: UploadedObject = await self._store.run(GuardedJob(backup_id, UploadRanges(key, sources)), files)
        bytes_per_second = stored.size / max(self._environment.clock.monotonic() - begun_s, 0.001)
        self._first_object_bytes = max(int(bytes_per_second * FIRST_OBJECT_S), RANGE_BYTES_MAX // 2)
        uploaded.object_sizes[key] = stored.size
        self.uploaded_bytes += stored.size
        for each, result in zip(ranges, stored.ranges, strict=True):
            _add_result(each, key, result)
            await slicer.pause()


def _add_result(planned: _PlannedRange, key: str, uploaded: UploadedRange) -> None:
    """Notes that one part of a span has been uploaded. A span is an offset range that the backup coordinator has
    requested, and a large span is uploaded in several parts.

    Normally each part adds one `Range` to the span's result. If a part has no intact batch, the previous `Range` is
    extended to cover the part's offsets instead. If there is no previous `Range`, the next `Range` will cover those
    offsets.
    """
    upload, end_offset = planned.upload, planned.end_offset
    ranges, last_epoch = upload.result.ranges, upload.snapshot.epoch_at(end_offset - 1)
    upload.open_ranges -= 1
    for gap in uploaded.gaps:
        upload.snapshot.log.suspect(gap.start_offset)
    upload.result.gaps = sorted({*upload.result.gaps, *uploaded.gaps}, key=lambda each: each.start_offset)
    if upload.span.needs_all_records and not (uploaded.has_all_records or upload.has_lost_segments):
        upload.result.outcome = Outcome.COMPACTED
    if uploaded.entry is not None:
        start_offset = ranges[-1].end_offset if ranges else upload.span.start_offset
        ranges.append(Range(start_offset, end_offset, last_epoch, key, *uploaded.entry))
    elif ranges:
        ranges[-1] = replace(ranges[-1], end_offset=end_offset, last_epoch=last_epoch)


def _objects(ranges: Iterator[_PlannedRange], choose_bytes: Callable[[], int]) -> Iterator[list[_PlannedRange]]:
    """Divides the offset ranges among the objects to upload, and yields one list of ranges per object.

    It also yields empty lists in between, so that the caller can pause.
    """
    planned: list[_PlannedRange] = []
    size = files = 0
    for each in ranges:
        planned.append(each)
        size, files = size + each.size, files + len(each.pieces)
        if size >= choose_bytes() or files >= _files_max(each.upload):
            yield planned
            planned, size, files = [], 0, 0
        elif not len(planned) % RANGES_AT_ONCE:
            yield []
    if planned:
        yield planned


def _files_max(upload: _SpanUpload) -> int:
    return SCARCE_FILES_MAX if upload.snapshot.log.are_files_scarce else FILES_MAX


def _ranges(uploads: Sequence[_SpanUpload], problems: list[str]) -> Iterator[_PlannedRange]:
    total = 0
    for upload in uploads:
        try:
            for each in _ranges_of(upload):
                if upload.span.is_divisible and total >= BACKLOG_BYTES:
                    break
                total += each.size
                upload.open_ranges += 1
                yield each
            else:
                upload.is_planned = True
        except (OSError, ApiError) as error:
            problems.append(f"{upload.snapshot.log.topic_partition} cannot be read: {error}")


def _ranges_of(upload: _SpanUpload) -> Iterator[_PlannedRange]:
    """Splits a requested offset range (span) into consecutive smaller ranges for uploading, and yields them. Yields
    nothing if the span has no batch.
    """
    span = upload.span
    current = _PlannedRange(upload, span.start_offset, span.start_offset)
    pieces: Iterable[Piece] = upload.snapshot.pieces(span.start_offset, span.end_offset)
    upload.result.gaps = upload.snapshot.lost_ranges(span.start_offset, span.end_offset)
    upload.has_lost_segments = bool(upload.result.gaps)
    if span.size >= 0:
        pieces = list(pieces)
        if sum(each.size for each in pieces) < span.size:
            upload.result.outcome = Outcome.COMPACTED
            return
    for piece in pieces:
        if current.pieces and (current.size + piece.size > RANGE_BYTES_MAX or len(current.pieces) >= SCARCE_FILES_MAX):
            yield current
            current = _PlannedRange(upload, current.end_offset, current.end_offset)
        current.pieces.append(piece)
        current.size += piece.size
        current.end_offset = piece.end_offset
    if current.pieces:
        current.end_offset = span.end_offset
        yield current
    elif span.needs_all_records and not upload.has_lost_segments:
        upload.result.outcome = Outcome.COMPACTED
