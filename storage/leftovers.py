"""Cleans up after interrupted operations in a log's directory, and finishes interrupted segment swaps.

    NNN.*.deleted      a file awaiting removal
    NNN.*.cleaned      unfinished output of the cleaner or of a split; discarded
    NNN.*.swap         finished, and about to replace all segments from its first offset to its last

They are handled as in Kafka, whose cleaner may have been killed at any point. Only regular files with such names count;
other files are left alone. Kafka's counterpart: LogLoader.removeTempFilesAndCollectSwapFiles.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from protocol.errors import ApiError
from storage.batch_search import batches_of
from storage.failures import CorruptLogError
from storage.files import Files, ReadableFiles
from storage.overflow import split_overflowing
from storage.segment import CLEANED, LOG, SWAP

_OFFSET_MAX: Final = 2**63 - 1
_SEGMENT_FILE: Final = re.compile(r"(\d{20})(\.[a-z]+)", re.ASCII)
_LEFTOVER: Final = re.compile(r"\d{20}\.[a-z]+\.(deleted|cleaned|swap)", re.ASCII)
_KAFKAS: Final = re.compile(r".*\.(log|index|timeindex|txnindex|snapshot|cleaned|swap)", re.DOTALL)

logger = logging.getLogger(__name__)


def segment_files(names: Iterable[str]) -> Iterator[tuple[int, str]]:
    """Yields (base offset, suffix) for each name that is the name of a segment's file."""
    for name in names:
        match = _SEGMENT_FILE.fullmatch(name)
        if match and int(match[1]) <= _OFFSET_MAX:
            yield int(match[1]), match[2]


def base_offsets_of(names: Iterable[str]) -> list[int]:
    """Returns the base offsets of the segments whose .log files are among the names, in order."""
    return sorted(base_offset for base_offset, suffix in segment_files(names) if suffix == LOG)


def foreign_among(names: Iterable[str]) -> list[str]:
    """Returns the names that stop Apache Kafka from starting: they have a log file's extension but do not begin with an
    offset."""
    return [name for name in names if _KAFKAS.fullmatch(name) and not re.match(r"\d{20}\.", name, re.ASCII)]


def leftovers_among(files: ReadableFiles, directory: str, names: Iterable[str]) -> list[str]:
    return [name for name in names if _LEFTOVER.fullmatch(name) and not files.is_dir(f"{directory}/{name}")]


def finished_among(leftovers: Sequence[str]) -> list[str]:
    """Returns the finished files, which will replace others. The other leftovers are discarded."""
    cleaned_from = min((int(name[:20]) for name in leftovers if name.endswith(CLEANED)), default=_OFFSET_MAX)
    # A swap at or after a .cleaned file is not whole, or belongs to a split that is not.
    return [name for name in leftovers if name.endswith(SWAP) and int(name[:20]) < cleaned_from]


def tidy(files: Files, directory: str) -> list[str]:
    """Removes or renames the leftovers. Returns the remaining names."""
    names = files.list_dir(directory)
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
        if finished:
            _finish_swap(files, directory, finished)
        names = files.list_dir(directory)
    return _split_overflowing(files, directory, names)


def remove_cleaned(files: Files, directory: str) -> None:
    """Removes what an unfinished pass of compaction has left in the directory of a log that is in use. A .cleaned file
    says that later .swap files are not finished, so none may be there when the next pass swaps its segments in."""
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
    """Returns the names that the finished files replace: all from their first offset to their last.

    Raises CorruptLogError if a finished file is damaged.
    """
    first_offset, end_offset = _OFFSET_MAX, -1
    for name in swapped:
        if name.endswith(LOG + SWAP):
            first_offset = min(first_offset, int(name[:20]))
            end_offset = max(end_offset, _end_of_swap(files, directory, name))
    found = []
    for name in names:
        match = _SEGMENT_FILE.match(name)
        if match and not name.endswith(SWAP) and first_offset <= int(match[1]) < end_offset:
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
        message = f"{error}: it was to replace segments, and is damaged. Remove it if they are all there still"
        raise CorruptLogError(directory, message) from None
    return end_offset
