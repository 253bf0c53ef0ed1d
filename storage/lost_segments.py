"""Finds segments whose `.log` file was deleted or emptied from outside.

Their offsets would look like a gap that compaction has left, so consumers would skip them. A leader that has lost its
first or last segment would even make its followers delete their copies.
The evidence is the time index: it gets its entries after the batches are on disk, and is deleted before them.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from storage.files import ReadableFiles
from storage.leftovers import segment_files
from storage.segment import DELETED, LOG, SWAP, TIME_INDEX, file_name


def find_lost_segments(
    files: ReadableFiles, directory: str, names: Sequence[str], log_start_offset: int, *, is_clean: bool
) -> list[int]:
    """Returns their base offsets. `names` is the directory's content before any cleanup."""
    if any(name.endswith(SWAP) for name in names):
        return []  # An interrupted swap leaves any subset of the old files.
    present = set(names)

    def is_lost(base_offset: int) -> bool:
        log, index = file_name(base_offset, LOG), file_name(base_offset, TIME_INDEX)
        # Apache Kafka renames the .log before its indexes, and pads them with zeros.
        is_explained = files.file_size(f"{directory}/{log}") > 0 if log in present else log + DELETED in present
        return not is_explained and index in present and any(files.read_bytes(f"{directory}/{index}"))

    base_offsets = sorted({offset for offset, suffix in segment_files(names) if suffix in (LOG, TIME_INDEX)})
    candidates = [first for first, following in pairwise(base_offsets) if following > log_start_offset]
    if is_clean:
        candidates += base_offsets[-1:]  # A power failure can leave the last segment without its batches.
    return list(filter(is_lost, candidates))
