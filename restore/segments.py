"""Turns the downloaded files of a partition into segments. Every step can be repeated after a crash.

The download divides a log into files by size alone. But retention deletes only whole segments. So a file that spans
more than `segment.ms` is split further by this module, wherever a broker would have rolled a new segment. Each range of
lost offsets becomes a segment with one empty batch, so that consumers and followers can move past the gap.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from protocol.records.batch import RecordBatch
from protocol.records.builder import build_batch
from restore.epochs import EpochBounds
from storage.batch_search import batches_of
from storage.files import File, Files
from storage.log_config import UNLIMITED, LogConfig
from storage.segment import LOG, file_name

_DOWNLOAD: Final = ".download"
_COPY_BYTES: Final = 1 << 20
_SEGMENTS_PER_RETENTION_MAX: Final = 1000
"""The maximum number of segments per `retention.ms` when a restore splits a log by time.

A restore normally starts a new segment every `segment.ms`. Without this limit, a tiny `segment.ms` would give a huge
number of segments. The original log may have had far fewer, because compaction merges small segments.
"""


class Hole(NamedTuple):
    """An empty byte range in a downloaded file.

    The batches that were meant to fill it turned out to be damaged in the backup.
    """

    position: int
    size: int


class _Piece(NamedTuple):
    base_offset: int
    position: int
    end: int


def download_name(base_offset: int) -> str:
    return file_name(base_offset, _DOWNLOAD)


def downloaded_size(files: Files, directory: str) -> int:
    return sum(files.file_size(f"{directory}/{name}") for name in files.list_dir(directory) if name.endswith(_DOWNLOAD))


def write_segments(
    files: Files,
    directory: str,
    end_offset: int,
    config: LogConfig,
    holes: Mapping[str, Sequence[Hole]],
    missing: Sequence[range],
    epochs: EpochBounds,
) -> None:
    """Divides a partition's downloaded files into segments, and removes files left over from an earlier restore
    attempt.

    `holes` maps each downloaded file's path to the byte ranges that stayed empty because of damage in the backup.
    Raises ApiError for a damaged file.
    """
    span_ms = UNLIMITED
    if config.deletes_old_segments:
        span_ms = max(config.longest_segment_ms, config.retention_ms // _SEGMENTS_PER_RETENTION_MAX)
    for name in files.list_dir(directory):
        path, (stem, dot, suffix) = f"{directory}/{name}", name.partition(".")
        if dot + suffix == _DOWNLOAD:
            _divide(files, path, int(stem), span_ms, holes.get(path, ()), missing, epochs)
        elif dot + suffix != LOG or int(stem) >= end_offset:
            files.remove(path)


def _divide(
    files: Files,
    path: str,
    base_offset: int,
    span_ms: int,
    holes: Sequence[Hole],
    missing: Sequence[range],
    epochs: EpochBounds,
) -> None:
    directory, size = path.rpartition("/")[0], files.file_size(path)
    file = files.open(path)
    try:
        batches = epochs.correct(file, _batches_between(file, size, holes, path))
        pieces = list(_pieces(batches, base_offset, span_ms, missing))
        is_whole = [(each.position, each.end) for each in pieces] == [(0, size)]
        if not is_whole:
            for piece in pieces:
                _copy(files, file, piece, f"{directory}/{file_name(piece.base_offset, LOG)}")
    finally:
        file.close()
    if is_whole:
        files.rename(path, f"{directory}/{file_name(pieces[0].base_offset, LOG)}")
    else:
        files.sync_dir(directory)
        files.remove(path)


def _batches_between(file: File, size: int, holes: Sequence[Hole], path: str) -> Iterator[RecordBatch]:
    position = 0
    for hole in (*sorted(holes), Hole(size, 0)):
        yield from batches_of(file, position, hole.position, path)
        position = hole.position + hole.size


def _pieces(
    batches: Iterator[RecordBatch], base_offset: int, span_ms: int, missing: Sequence[range]
) -> Iterator[_Piece]:
    gaps = [each for each in reversed(missing) if each.stop > base_offset]
    start = end = -1
    first_ms = -1
    for batch in batches:
        follows_gap = False
        while gaps and gaps[-1].start < batch.base_offset:
            follows_gap = bool(gaps.pop())
        if start < 0:
            # A log starts at its first segment, also where compaction has left no batch there.
            base_offset = batch.base_offset if follows_gap else min(base_offset, batch.base_offset)
            start = batch.position
        elif follows_gap or batch.position != end or (first_ms >= 0 and batch.max_timestamp - first_ms > span_ms):
            yield _Piece(base_offset, start, end)
            base_offset, start, first_ms = batch.base_offset, batch.position, -1
        if first_ms < 0:
            first_ms = batch.max_timestamp
        end = batch.position + batch.size
    if start >= 0:
        yield _Piece(base_offset, start, end)
    elif not any(base_offset in each for each in gaps):
        yield _Piece(base_offset, 0, 0)


def _copy(files: Files, source: File, piece: _Piece, path: str) -> None:
    target = files.open(path, create=True)
    try:
        for position in range(piece.position, piece.end, _COPY_BYTES):
            data = source.pread(min(_COPY_BYTES, piece.end - position), position)
            target.pwritev([data], position - piece.position)
        target.sync()
    finally:
        target.close()


def fill_missing_offsets(files: Files, directory: str, missing: Sequence[range], point_time_ms: int) -> int:
    """Writes one segment for each range of lost offsets, and returns the total bytes written.

    Each segment holds a single empty batch. That batch gets the timestamp of the next batch in the log, so that
    retention deletes the two batches together.
    """
    size = 0
    paths = segment_paths(files, directory) if missing else {}
    for gap in missing:
        following = min((offset for offset in paths if offset >= gap.stop), default=None)
        timestamp = point_time_ms if following is None else _first_timestamp(files, paths[following], point_time_ms)
        batch = build_batch([], base_offset=gap.start, last_offset=gap.stop - 1, max_timestamp=timestamp)
        files.write_bytes(f"{directory}/{file_name(gap.start, LOG)}", batch, sync=True)
        size += len(batch)
    return size


def _first_timestamp(files: Files, path: str, default: int) -> int:
    file = files.open(path)
    try:
        first = next(batches_of(file, 0, files.file_size(path), path), None)
    finally:
        file.close()
    return default if first is None else first.max_timestamp


def segment_paths(files: Files, directory: str) -> dict[int, str]:
    """Returns the paths of a folder's `.log` files by base offset, in ascending order."""
    names = sorted(name for name in files.list_dir(directory) if name.endswith(LOG))
    return {int(name.removesuffix(LOG)): f"{directory}/{name}" for name in names}
