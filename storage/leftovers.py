"""Cleans up after interrupted operations in a log's directory, and finishes interrupted segment swaps.

    NNN.*.deleted      a file awaiting removal
    NNN.*.cleaned      unfinished output of the cleaner or of a split; discarded
    NNN.*.swap         a finished segment that is about to replace the old segments in its offset range

These files are handled as in Kafka, so the cleanup also works after Kafka's own cleaner was killed at any point. The
one difference: a `.swap` segment is discarded if the old segment of the same name is intact and ends at a higher offset
(`find_short_swaps`). Only regular files with such names count; other files are left alone. Kafka's counterpart:
LogLoader.removeTempFilesAndCollectSwapFiles.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Final

from protocol.errors import ApiError
from storage.batch_search import batches_of
from storage.damage.batch_chain import BatchChain, DamagedRange
from storage.damage.unreadable import read_range
from storage.failures import CorruptLogError, repair_advice
from storage.files import File, Files, ReadableFiles
from storage.offset_index import RELATIVE_OFFSET_MAX
from storage.segment import CLEANED, INDEX, LOG, SWAP, file_name

_OFFSET_MAX: Final = 2**63 - 1
_SEGMENT_FILE: Final = re.compile(r"(\d{20})(\.[a-z]+)", re.ASCII)
_LEFTOVER: Final = re.compile(r"\d{20}\.[a-z]+\.(deleted|cleaned|swap)", re.ASCII)
_KAFKAS: Final = re.compile(r".*\.(log|index|timeindex|txnindex|snapshot|cleaned|swap)", re.DOTALL)

logger = logging.getLogger(__name__)

COPIED_BYTES: Final = 1 << 20


def segment_files(names: Iterable[str]) -> Iterator[tuple[int, str]]:
    """Yields (base offset, suffix) for each segment file in `names`."""
    for name in names:
        match = _SEGMENT_FILE.fullmatch(name)
        if match and int(match[1]) <= _OFFSET_MAX:
            yield int(match[1]), match[2]


def base_offsets_of(names: Iterable[str]) -> list[int]:
    """Returns the sorted base offsets of the segments whose .log files are in `names`."""
    return sorted(base_offset for base_offset, suffix in segment_files(names) if suffix == LOG)


def foreign_among(names: Iterable[str]) -> list[str]:
    """Returns the file names that would make Apache Kafka fail to start, such as `notes.log`. These names have an
    extension that Kafka uses, such as `.log` or `.index`, but do not begin with an offset."""
    return [name for name in names if _KAFKAS.fullmatch(name) and not re.match(r"\d{20}\.", name, re.ASCII)]


def leftovers_among(files: ReadableFiles, directory: str, names: Iterable[str]) -> list[str]:
    return [name for name in names if _LEFTOVER.fullmatch(name) and not files.is_dir(f"{directory}/{name}")]


def finished_among(leftovers: Sequence[str]) -> list[str]:
    """Returns the `.swap` files among `leftovers` that were completely written, and so will replace old segments.

    The caller discards all other leftover files.
    """
    cleaned_from = min((int(name[:20]) for name in leftovers if name.endswith(CLEANED)), default=_OFFSET_MAX)
    # A swap at or after a .cleaned file is not whole, or belongs to a split that is not.
    return [name for name in leftovers if name.endswith(SWAP) and int(name[:20]) < cleaned_from]


def find_short_swaps(files: ReadableFiles, directory: str, finished: Sequence[str]) -> list[str]:
    """Finds the `.swap` segments that would lose records if they were swapped in. Returns their files, which the caller
    must discard.

    Such a `.swap` segment ends at a lower offset than the intact segment that it would replace. There are two possible
    causes, and in both cases the `.swap` segment is safe to discard:

    - Someone copied a running node's files, and later copied them again into the same folder. The `.swap` file is left
      over from the first copy. Between the two copies, compaction merged newer records into the intact segment.
    - Compaction removed the last records of the segment, and a crash interrupted the swap. The intact segment still has
      all its records.
    """
    short = {name[:20] for name in finished if name.endswith(LOG + SWAP) and _is_short(files, directory, name)}
    return [name for name in finished if name[:20] in short]


def _is_short(files: ReadableFiles, directory: str, swap: str) -> bool:
    path = f"{directory}/{swap.removesuffix(SWAP)}"
    if not files.exists(path):
        return False
    base_offset = int(swap[:20])
    segment = BatchChain(files.open(path), files.file_size(path), base_offset, None)
    if any(isinstance(found, DamagedRange) for found in segment):
        return False
    is_being_split = segment.next_offset - 1 - base_offset > RELATIVE_OFFSET_MAX
    return not is_being_split and _end_of_swap(files, directory, swap) < segment.next_offset


def _discard_swaps(files: Files, directory: str, swaps: Sequence[str]) -> None:
    # The .log goes last, because a start would put the other files in place without it.
    for name in sorted(swaps, key=lambda name: name.endswith(LOG + SWAP)):
        if name.endswith(LOG + SWAP):
            logger.info("%s: discarding %s, because the segment of that name has later records", directory, name)
            # The swap may have removed the segment's transaction index. Without the offset index, all are rebuilt.
            with suppress(FileNotFoundError):
                files.remove(f"{directory}/{name[:20]}{INDEX}")
            files.sync_dir(directory)
        files.remove(f"{directory}/{name}")


def tidy(files: Files, directory: str, names: list[str]) -> list[str]:
    """Deletes or renames the `.deleted`, `.cleaned` and `.swap` files in a log's folder.

    `names` is the folder's listing. Returns the listing after the cleanup.
    """
    leftovers = leftovers_among(files, directory, names)
    if leftovers:
        finished = finished_among(leftovers)
        swaps = [name for name in leftovers if name.endswith(SWAP)]
        # The .cleaned file marks a swap as unfinished, so it must be removed after the swap file.
        unfinished = [name for name in swaps if name not in finished]
        for name in unfinished:
            files.remove(f"{directory}/{name}")
        if unfinished:
            files.sync_dir(directory)
        for name in leftovers:
            if name not in swaps:
                files.remove(f"{directory}/{name}")
        short = find_short_swaps(files, directory, finished)
        _discard_swaps(files, directory, short)
        if finished := [name for name in finished if name not in short]:
            _finish_swap(files, directory, finished)
        names = files.list_dir(directory)
    return _split_overflowing(files, directory, names)


def remove_cleaned(files: Files, directory: str) -> None:
    """Removes the `.cleaned` files that an unfinished compaction pass has left in an open log's folder.

    These files must be gone before the next pass swaps in its segments. At startup, a `.cleaned` file marks all `.swap`
    files with the same or a higher base offset as unfinished. So after a crash during the swap, a leftover `.cleaned`
    file could make the node discard finished `.swap` files.
    """
    with suppress(FileNotFoundError):  # The log has been deleted, or is on its way to another name.
        for name in leftovers_among(files, directory, files.list_dir(directory)):
            if name.endswith(CLEANED):
                files.remove(f"{directory}/{name}")


def _split_overflowing(files: Files, directory: str, names: list[str]) -> list[str]:
    has_split = False
    for swapped in split_overflowing(files, directory, base_offsets_of(names)):
        # Segments are split one at a time, because a swap replaces everything from its first offset to its last.
        _finish_swap(files, directory, swapped)
        has_split = True
    return files.list_dir(directory) if has_split else names


def _finish_swap(files: Files, directory: str, swapped: Sequence[str]) -> None:
    for name in replaced_by(files, directory, swapped, files.list_dir(directory)):
        files.remove(f"{directory}/{name}")
    # The .log comes first: until it has its final name, the files under final names are taken for the old ones.
    for name in sorted(swapped, key=lambda name: (not name.endswith(LOG + SWAP), name)):
        files.rename(f"{directory}/{name}", f"{directory}/{name.removesuffix(SWAP)}")
    logger.info("%s: finished the replacement of segments by %s", directory, ", ".join(swapped))


def replaced_by(files: ReadableFiles, directory: str, swapped: Sequence[str], names: Iterable[str]) -> list[str]:
    """Returns the old segment files that the `.swap` segments will replace.

    `swapped` lists the `.swap` files, and `names` lists the files to consider. An old segment is replaced if its base
    offset lies within the offset range of a `.swap` segment. Raises CorruptLogError if a `.swap` segment is damaged.
    """
    ranges = [
        range(int(name[:20]), _end_of_swap(files, directory, name)) for name in swapped if name.endswith(LOG + SWAP)
    ]
    found = []
    for name in names:
        match = _SEGMENT_FILE.match(name)
        if match and not name.endswith(SWAP) and any(int(match[1]) in each for each in ranges):
            found.append(name)
    return found


def _end_of_swap(files: ReadableFiles, directory: str, name: str) -> int:
    end_offset = int(name[:20])
    file = files.open(f"{directory}/{name}")
    try:
        for batch in batches_of(file, 0, file.size(), name):
            end_offset = batch.next_offset
    except ApiError as error:
        # The file was synced before it got this name, so no crash has damaged it.
        message = f"{error}: this replacement segment is damaged. {repair_advice(directory)}"
        raise CorruptLogError(directory, message) from None
    return end_offset


def split_overflowing(files: Files, directory: str, base_offsets: Sequence[int]) -> Iterator[list[str]]:
    """Splits each segment whose offset range exceeds the index limit of 2^31.

    Yields the names of the new, smaller segment files (the pieces). The caller must swap the pieces in before it
    continues the iteration. `base_offsets` are the base offsets of all segments, in order.

    Compaction by Apache Kafka before 1.1 could merge offsets that far apart into one segment (KAFKA-6264). Appends
    never create such segments, because the log rolls to a new segment first. So a segment is checked only if the next
    segment's base offset is more than 2^31 higher.

    The pieces are written as .cleaned files, and then renamed to .swap files, last piece first. So a crash at any point
    leaves either the old segment or all pieces; see log_loader.py. Kafka's counterpart:
    LocalLog.splitOverflowedSegment.
    """
    for base_offset, following in pairwise(base_offsets):
        if following - base_offset > RELATIVE_OFFSET_MAX + 1:
            swaps = _split(files, directory, base_offset)
            if swaps:
                yield swaps


def _split(files: Files, directory: str, base_offset: int) -> list[str]:
    path = f"{directory}/{file_name(base_offset, LOG)}"
    source = files.open(path)
    try:
        pieces = _pieces(source, base_offset, path)
    except ApiError as error:
        logger.warning("skipping the offset overflow check of a damaged segment: %s", error)  # recovery will cut it off
        return []
    if len(pieces) == 1:
        return []
    logger.warning("%s: offset overflow, splitting it into %d segments", path, len(pieces))
    for piece_offset, start, end in pieces:
        copy_range(files, source, f"{directory}/{file_name(piece_offset, LOG)}{CLEANED}", start, end)
    swaps = []
    for piece_offset, _, _ in reversed(pieces):
        name = file_name(piece_offset, LOG)
        files.rename(f"{directory}/{name}{CLEANED}", f"{directory}/{name}{SWAP}")
        swaps.append(name + SWAP)
    files.sync_dir(directory)
    return swaps


def _pieces(source: File, base_offset: int, path: str) -> list[tuple[int, int, int]]:
    """Divides a segment file into pieces, so that each piece's relative offsets fit in an index entry.

    Returns the base offset, the start position and the end position of each piece.
    """
    size = source.size()
    pieces = []
    start = 0
    for batch in batches_of(source, 0, size, path):
        if batch.last_offset - base_offset > RELATIVE_OFFSET_MAX:
            if batch.position > start:
                pieces.append((base_offset, start, batch.position))
            base_offset, start = batch.base_offset, batch.position
    pieces.append((base_offset, start, size))
    return pieces


def copy_range(files: Files, source: File, path: str, start: int, end: int, *, first: int = 0) -> None:
    """Copies the bytes of `source` between `start` and `end` into a new file, and syncs the new file.

    `first` is a position in `source`. The bytes from roughly that position to `end` are copied before the rest. This
    helps if those bytes exist only in the page cache, because reading the rest could evict them.
    """
    target = files.open(path, exclusive=True)
    for position in sorted(range(start, end, COPIED_BYTES), key=lambda each: each + COPIED_BYTES <= first):
        target.pwritev([read_range(source, min(COPIED_BYTES, end - position), position)], position - start)
    target.sync()
