"""Finds the records of a local log that are missing from its copy in tiered storage.

Before local retention deletes such records, this module saves them in a stray log: a folder that the broker keeps but
does not serve. The functions here block on the disk.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from hashlib import blake2b
from itertools import groupby
from typing import Final

from protocol.errors import DecodeError
from protocol.ids import Uuid
from protocol.records.batch import RecordBatch, iter_batches
from storage.damage.range_reader import hash_record
from storage.directory_names import DirectoryKind, marked_name
from storage.failures import DiskFullError
from storage.log import Log
from storage.readable_log import floor_of
from storage.segment import LOG, file_name

READ_BYTES: Final = 1 << 20
RANGES_MAX: Final = 20


def merge_ranges(ranges: Iterable[range]) -> list[range]:
    """Sorts offset ranges, and merges those that overlap or touch.

    The result has at most RANGES_MAX ranges. If there would be more, the last range is extended to cover all the
    remaining ranges, and the offsets between them.
    """
    merged: list[range] = []
    for each in sorted(filter(None, ranges), key=lambda each: each.start):
        if merged and (each.start <= merged[-1].stop or len(merged) == RANGES_MAX):
            merged[-1] = range(merged[-1].start, max(merged[-1].stop, each.stop))
        else:
            merged.append(each)
    return merged


def find_other_records(log: Log, offsets: range, others: Sequence[RecordBatch]) -> list[range]:
    """Compares the local log with the batches `others`, and returns the ranges within `offsets` where they differ.

    An offset differs if the two sides have different records there, or if only one side has a record.
    """
    own = list(_read_batches(log, [offsets]))
    offsets = range(max(offsets.start, log.local_start_offset), offsets.stop)
    equal = {(each.base_offset, each.crc) for each in own} & {(each.base_offset, each.crc) for each in others}

    def hash_records(batches: Iterable[RecordBatch]) -> set[tuple[int, int]]:
        return {
            (record.offset, hash_record(record, is_control=batch.is_control))
            for batch in batches
            if (batch.base_offset, batch.crc) not in equal
            for record in batch.records()
            if record.offset in offsets
        }

    return merge_ranges(range(offset, offset + 1) for offset, _ in hash_records(own) ^ hash_records(others))


def save_as_stray(log: Log, ranges: Sequence[range], *, are_strays_logs: bool) -> str | None:
    """Saves a copy of the log's batches in `ranges` as a stray log, which the broker keeps but does not serve. Returns
    the copy's folder, or None if `ranges` contain no batches.

    The folder's name is derived from the batches, so a repeated call finds the folder and writes nothing. Raises
    DiskFullError.
    """
    files, digest, size = log.files, blake2b(digest_size=16), 0
    for batch in _read_batches(log, ranges):
        digest.update(batch.buffer)
        size += batch.size
    if not size:
        return None
    unique_id = Uuid(digest.digest())
    unfinished, path = (
        f"{log.log_dir}/{marked_name(log.topic_partition, kind, unique_id, are_strays_logs=are_strays_logs)}"
        for kind in (DirectoryKind.DELETE, DirectoryKind.STRAY)
    )
    if not files.exists(path):
        _check_space(log, size)
        try:
            _write_segments(log, ranges, unfinished)
            files.rename(unfinished, path)
        finally:
            files.remove_tree(unfinished)
    files.sync_dir(log.log_dir)
    return path


def _check_space(log: Log, size: int) -> None:
    """Raises DiskFullError if saving `size` bytes of records as a stray log would take more than half of the free
    space.

    The disk's reserved space counts as free here, so that the records can be saved even on a nearly full disk. If they
    could not be saved, the disk would stay full, because local retention deletes a segment only after its records are
    saved.
    """
    total, free = log.space.measure()
    if total > 0 and size > free // 2:
        raise DiskFullError(log.log_dir, f"saving the records needs {size} bytes, more than half of the free space")


def _write_segments(log: Log, ranges: Sequence[range], directory: str) -> None:
    """Writes the log's batches in `ranges` to segment files in `directory`, and syncs them.

    Each source segment gets its own file, so that no file becomes too large for an index.
    """
    files, segments = log.files, log.segments
    files.make_dirs(directory)
    for number, batches in groupby(_read_batches(log, ranges), lambda each: floor_of(segments, each.base_offset)):
        with closing(files.open(f"{directory}/{file_name(segments[number].base_offset, LOG)}", create=True)) as file:
            position = 0
            for batch in batches:
                position += file.pwritev([batch.buffer], position)
            file.sync()
    files.sync_dir(directory)


def _read_batches(log: Log, ranges: Sequence[range]) -> Iterator[RecordBatch]:
    """Yields the log's batches that overlap `ranges`, each only once. `ranges` must be ascending.

    Raises DecodeError for a damaged batch.
    """
    offset = 0
    for offsets in ranges:
        while (offset := max(offset, offsets.start, log.local_start_offset)) < offsets.stop:
            data = log.read(offset, READ_BYTES, max_offset=log.log_end_offset).read()
            batches = [each for each in iter_batches(data, partial_tail=True) if each.base_offset < offsets.stop]
            if not all(each.is_valid_crc() and each.next_offset > offset for each in batches):
                raise DecodeError(f"a local batch from offset {offset} on is damaged")
            yield from batches
            offset = batches[-1].next_offset if batches else offsets.stop
