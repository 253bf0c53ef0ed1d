"""Finds segments whose `.log` file was deleted, emptied or shortened by a person or another program.

The lost offsets would look like a gap that compaction has left, so consumers would skip them. A leader that has lost
its first or last segment would even make its followers delete their copies.

The loss is detected in two ways:

- The segment's time index still has entries. A node writes the entries only after the batches are on disk, and deletes
  the index before the batches. So these entries prove that the segment had records.
- If the time index is gone too, the running node or the saved list of segments (the manifest) may still list the
  segment. `mark_lost` then writes a new time index, so that later starts and `fsck` detect the loss from that index.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from itertools import pairwise
from struct import Struct
from typing import Final

from protocol.errors import ApiError
from storage.batch_search import batches_of, end_of_batches
from storage.damage.unreadable import read_range, read_whole_file
from storage.files import Files, ReadableFiles
from storage.leftovers import base_offsets_of, segment_files
from storage.segment import DELETED, INDEX, LOG, SWAP, TIME_INDEX, file_name
from storage.time_index import TimeIndex

INDEX_ENTRY: Final = Struct(">ii")
TIME_INDEX_ENTRY: Final = Struct(">qi")


def find_lost_segments(
    files: ReadableFiles, directory: str, names: Sequence[str], log_start_offset: int, *, is_clean: bool
) -> list[int]:
    """Returns the base offsets of the lost segments. A segment is lost if its time index has entries, but its `.log`
    file is missing or empty.

    `names` lists the files in the log's folder. List them before the log loader cleans up the folder.
    """
    if any(name.endswith(SWAP) for name in names):
        return []  # An interrupted swap leaves any subset of the old files.
    present = set(names)

    def is_lost(base_offset: int) -> bool:
        log = file_name(base_offset, LOG)
        index = file_name(base_offset, TIME_INDEX)
        # Apache Kafka renames the .log before its indexes, and pads them with zeros.
        is_explained = files.file_size(f"{directory}/{log}") > 0 if log in present else log + DELETED in present
        return not is_explained and index in present and any(read_whole_file(files, f"{directory}/{index}"))

    base_offsets = sorted({offset for offset, suffix in segment_files(names) if suffix in (LOG, TIME_INDEX)})
    candidates = [first for first, following in pairwise(base_offsets) if following > log_start_offset]
    if is_clean:
        candidates += base_offsets[-1:]  # A power failure can leave the last segment without its batches.
    return list(filter(is_lost, candidates))


def find_absent_segments(
    files: ReadableFiles, directory: str, sizes: Mapping[int, int], listed: Iterable[int], synced: range
) -> list[int]:
    """Finds segments that are in the manifest (the saved segment list), but whose file is missing or empty. Returns
    their base offsets.

    `listed` are the base offsets in the manifest. `sizes` maps the base offset of each existing file to its size.
    `synced` is the range of offsets that the log is known to have on disk.

    A missing segment is not reported in these cases:

    - The segment lies entirely before `synced`.
    - The segment lies entirely after `synced`, and no later segment has data.
    - The preceding segment's file covers the missing segment's base offset. The folder may have been copied from a
      broker that divides the log into different segments.
    """
    present = sorted(each for each, size in sizes.items() if size)
    absent = []
    end_of = cache(lambda base_offset: end_of_file(files, directory, base_offset))
    for base_offset in sorted(set(listed).difference(present)):
        after = bisect_right(present, base_offset)
        is_needed = (present[after] if after < len(present) else synced.stop) > max(synced.start, base_offset)
        # The folder may be a copy from a broker with other segments.
        if is_needed and not (after and (end_of(present[after - 1]) or 0) > base_offset):
            absent.append(base_offset)
    return absent


def end_of_file(files: ReadableFiles, directory: str, base_offset: int) -> int | None:
    """Returns the offset after a segment's last batch, or None if the file does not end with a whole batch."""
    file = files.open(f"{directory}/{file_name(base_offset, LOG)}")
    end_offset, valid_bytes = end_of_batches(file, 0, file.size(), base_offset)
    return end_offset if 0 < valid_bytes == file.size() else None


def mark_lost(files: Files, directory: str, base_offset: int, newest_ms: int) -> None:
    """Creates an empty placeholder for a lost segment.

    Retention treats the placeholder as if its newest record had the timestamp `newest_ms`.
    """
    index = TimeIndex(base_offset)
    path = f"{directory}/{file_name(base_offset, '')}"
    index.maybe_append(max(newest_ms, 1), base_offset)
    files.write_bytes(path + TIME_INDEX, index.encode(), sync=True)
    files.write_bytes(path + INDEX, b"", sync=True)
    files.sync_dir(directory)
    files.open(path + LOG, create=True).close()
    files.sync_dir(directory)


def find_shortened_segments(
    files: ReadableFiles,
    directory: str,
    names: Sequence[str],
    log_start_offset: int,
    synced_end: int | None = None,
    sizes: Iterable[tuple[int, int]] = (),
) -> list[int]:
    """Returns the base offsets of the closed segments that have lost their last batches.

    `sizes` has a (base offset, file size) pair for each segment in the saved list of segments (the manifest).

    Segments that extend beyond the offset `synced_end` are not checked. After a crash, set `synced_end` to the recovery
    point. A segment beyond the recovery point may have been truncated on purpose just before the crash. Its index may
    still have the old entries, which would make the segment look shortened.
    """
    if any(name.endswith(SWAP) for name in names):
        return []
    stored_sizes = dict(sizes)
    return [
        base_offset
        for base_offset, following in pairwise(base_offsets_of(names))
        if following > log_start_offset
        and (synced_end is None or following <= synced_end)
        and _is_shortened(files, directory, base_offset, following, stored_sizes.get(base_offset))
    ]


def find_outdated_segments(files: ReadableFiles, directory: str, names: Sequence[str], from_offset: int) -> list[int]:
    """Returns the base offsets of outdated segments in a log that was copied while compaction was running.

    For example, someone copies the log's folder with `cp` while the node runs:

    1. `cp` copies the `.log` file of segment A.
    2. Compaction merges A and the next segment, B, into a new A, and deletes B.
    3. `cp` reaches A's time index. It copies the index of the new A, or finds no index at that moment.

    In the copy, A is outdated and B's records are lost. The gap looks like ordinary compaction, but A's time index
    reveals the loss: the index is missing, or does not match the `.log` file.

    Only the segments from `from_offset` on are checked. Below the recovery point, this check is not needed: there, the
    saved list of segments (the manifest) already shows that B is missing.
    """
    present = set(names)
    ends = dict(pairwise(base_offsets_of(names)))
    outdated = find_shortened_segments(files, directory, names, from_offset)
    is_swapping = any(name.endswith(SWAP) for name in names)
    for base_offset, following in () if is_swapping else ends.items():
        time_index = file_name(base_offset, TIME_INDEX)
        has_vanished = file_name(base_offset, INDEX) in present and not {time_index, time_index + DELETED} & present
        if following > from_offset and has_vanished:
            outdated.append(base_offset)
    # A segment that ends within a batch is torn, and recovery cuts the log there.
    return [each for each in outdated if (end_of_file(files, directory, each) or ends[each]) < ends[each]]


def _is_shortened(
    files: ReadableFiles, directory: str, base_offset: int, following: int, stored_size: int | None
) -> bool:
    """Whether the segment file has lost its last batches.

    An index entry that points beyond the file's last batch suggests such a loss. But indexes have no checksum, and the
    entry may simply be damaged. So two separate values must both show the loss. The result is True in any of these
    cases:

    - In the last entry of the offset index, both the offset and the position lie beyond the last batch.
    - The file is smaller than `stored_size`, and its batches end before the offset `following`.
    - `stored_size` is None. In the last entry of the time index, both the timestamp and the offset lie beyond the
      file's batches.

    `stored_size` is the file's size as recorded earlier, if known. `following` is the next segment's base offset.
    """
    prefix = f"{directory}/{file_name(base_offset, '')}"
    path = prefix + LOG
    size = files.file_size(path)
    if not size:
        return False

    def is_missing(offset: int, search_from: int = 0) -> bool:
        return end_of_batches(files.open(path), search_from, size, base_offset)[0] <= offset < following

    relative_offset, position = read_last_entry(files, prefix + INDEX, INDEX_ENTRY)
    if position >= size and is_missing(base_offset + relative_offset):
        return True
    if stored_size is not None:
        return size < stored_size and is_missing(following - 1)
    # The offset index leaves out the last few kilobytes. They usually have the newest timestamp.
    timestamp, relative_offset = read_last_entry(files, prefix + TIME_INDEX, TIME_INDEX_ENTRY)
    if all(is_missing(base_offset + relative_offset, each) for each in (max(position, 0), 0)):
        with suppress(ApiError):  # Damaged bytes are evidence of their own.
            return all(batch.max_timestamp < timestamp for batch in batches_of(files.open(path), 0, size, path))
    return False


def read_last_entry(files: ReadableFiles, path: str, entry: Struct) -> tuple[int, ...]:
    """Returns the last entry of an index, or zeros if it has no usable one."""
    with suppress(FileNotFoundError):
        size = files.file_size(path)
        if size and not size % entry.size:
            fields = entry.unpack(read_range(files.open(path), entry.size, size - entry.size))
            if fields[-1] >= 0:
                return fields
    return 0, 0
