"""Moves stale segment files out of a log's folder. Such files are left over if the folder was copied more than once.

Suppose that an operator copies a log with `rsync`. Retention or compaction then removes some segments, and the operator
runs `rsync` again without `--delete`. The copy still has the removed segments. These stale segments would bring deleted
records back, or overlap a compacted segment.

A clean shutdown saves a list of the log's segments, called the manifest. A segment counts as stale in only two cases:

- The folder has a complete copy of every segment in the manifest, and this segment is not in the manifest.
- Compaction has already merged this segment into the previous segment.

A stale `.log` file is never deleted. It is moved to the parent of the log's folder, where Apache Kafka ignores plain
files.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import suppress
from itertools import count, pairwise
from typing import Final

from protocol.errors import ApiError, DecodeError
from protocol.extensions.files import LEFTOVER_PREFIX
from protocol.records.batch import RecordBatch
from storage.batch_search import end_of_batches
from storage.damage.batch_chain import BatchChain
from storage.damage.holes import Defect
from storage.damage.lost_segments import INDEX_ENTRY, TIME_INDEX_ENTRY, read_last_entry
from storage.files import Files
from storage.leftovers import copy_range, leftovers_among, segment_files
from storage.manifest import LogManifest
from storage.segment import CLEANED, INDEX, LOG, SUFFIXES, SWAP, TIME_INDEX, TRANSACTION_INDEX, file_name

logger = logging.getLogger(__name__)

_FOLDER_CHARACTERS_MAX: Final = 200
"""The maximum number of characters that a file name takes from the name of a log's folder.

When a stale segment file is moved out of a log's folder, the folder's name is added to the file's name. The result must
fit in 255 characters.
"""


class LeftoverSearch:
    """Finds stale segments in one log's folder, before the log is loaded.

    For example, an operator copies the folder with `rsync`, and later updates the copy without `--delete`. The copy
    then still has the segments that retention or compaction has meanwhile removed from the original.
    """

    def __init__(self, files: Files, directory: str, manifest: LogManifest) -> None:
        self._files = files
        self._directory = directory
        self._manifest = manifest

    def run(self, names: list[str], clean_end: int | None) -> list[str]:
        """Moves stale segments out of the log's folder. Returns the names of the remaining files.

        `clean_end` is the log's end offset if the node stopped cleanly, and otherwise None.
        """
        if clean_end is not None and (omitted := self._find_omitted(names, clean_end)):
            self._set_aside(omitted, "it was not part of the log at the last shutdown")
            names = self._files.list_dir(self._directory)
        return self._files.list_dir(self._directory) if self._set_covered_aside(names) else names

    def _find_omitted(self, names: Sequence[str], clean_end: int) -> list[str]:
        """Returns the files that did not belong to the log at its clean shutdown, according to the manifest (the saved
        segment list).
        """
        manifest = self._manifest
        if manifest.epochs_checksum is None:
            return []  # The log was still open when this manifest was written.
        closed = dict(manifest.sizes)
        active = max(set(manifest.segments).difference(closed), default=clean_end)
        known = {*closed, active}
        omitted = [each for each in leftovers_among(self._files, self._directory, names) if each.endswith(SWAP)]
        for base_offset, suffix in segment_files(names):
            if base_offset in known:
                is_omitted = suffix == TRANSACTION_INDEX and base_offset not in manifest.with_aborts
            elif (base_offset, suffix) == (clean_end, LOG):
                is_omitted = self._size(clean_end) > 0  # An empty file there only rolls the log.
            else:
                has_returned = manifest.lost_start is not None and base_offset in manifest.lost_start.segments
                is_omitted = suffix in SUFFIXES and not has_returned
            if is_omitted:
                omitted.append(file_name(base_offset, suffix))
        return omitted if omitted and self._is_whole(closed, active, clean_end) else []

    def _is_whole(self, closed: dict[int, int], active: int, clean_end: int) -> bool:
        """Whether the folder has all segments in the manifest (the saved segment list), at their recorded sizes.

        False means that the folder and the manifest were copied at different times, or from different brokers. An
        unlisted segment may then hold the only copy of some records, so the caller must leave it in place.
        """
        return (
            all(self._size(base_offset) == size for base_offset, size in closed.items())
            and self._files.exists(self._path(active))
            and self._read_end(active) == clean_end
        )

    def _set_covered_aside(self, names: Sequence[str]) -> bool:
        """Moves away each segment that compaction has already merged into the previous segment. Returns whether any
        segment was moved.
        """
        bases = sorted({base_offset for base_offset, suffix in segment_files(names) if suffix in (LOG, TIME_INDEX)})
        sizes = dict(self._manifest.sizes)
        neighbours = set(pairwise(self._manifest.segments))
        has_changed = False
        previous = min(bases, default=0)
        for base_offset in bases[1:]:
            is_as_listed = (previous, base_offset) in neighbours and sizes.get(previous) == self._size(previous)
            end_offset = None if is_as_listed else self._find_covered_end(previous, base_offset)
            if end_offset is None:
                previous = base_offset
                continue
            reason = f"{file_name(previous, LOG)} covers its offsets"
            if self._keep_uncovered(base_offset, end_offset):
                previous = end_offset
            self._set_aside([name for each in SUFFIXES if (name := file_name(base_offset, each)) in names], reason)
            has_changed = True
        return has_changed

    def _find_covered_end(self, previous: int, base_offset: int) -> int | None:
        """Checks whether a segment is stale, because compaction has already merged it into the segment before it.

        `base_offset` identifies the segment to check, and `previous` is the base offset of the segment before it.
        Returns the end offset of the earlier segment if the later one is stale, and otherwise None.

        An overlap of the two segments is not enough proof. They also overlap if a bit of an offset has flipped, or if a
        crash has undone a truncation.
        """
        newest_ms, newest_delta = read_last_entry(self._files, self._path(previous, TIME_INDEX), TIME_INDEX_ENTRY)
        if not newest_ms or self._read_end(previous) <= base_offset:
            return None  # Without a time index it was never sealed, so compaction has not written it.
        first: RecordBatch | None = None
        is_offset_confirmed = previous + newest_delta >= base_offset
        end_offset = previous
        for found in self._scan(previous).with_holes():
            if isinstance(found, Defect):
                return None
            if found.next_offset > base_offset:
                is_offset_confirmed |= first is not None or found.base_offset == end_offset
                first = first or found
            end_offset = found.next_offset
        assert first is not None
        for other in self._scan(base_offset) if self._size(base_offset) else ():
            if isinstance(other, RecordBatch) and other.next_offset > first.base_offset:
                if other.base_offset < first.next_offset:
                    return end_offset if _is_compacted_from(first, other) else None
                break
        return end_offset if is_offset_confirmed else None

    def _keep_uncovered(self, base_offset: int, end_offset: int) -> bool:
        """Saves the part of a stale segment that the previous segment does not cover.

        The previous segment ends at `end_offset`. The stale segment's batches from there on are copied into a new
        segment. Returns whether a new segment was written.
        """
        size = self._size(base_offset)
        start = 0
        for found in self._scan(base_offset) if size else ():
            if isinstance(found, RecordBatch) and found.base_offset < end_offset:
                start = found.position + found.size
        path = self._path(end_offset)
        if start == size or self._files.exists(path):
            return False
        with suppress(FileNotFoundError):
            self._files.remove(path + CLEANED)
        copy_range(self._files, self._files.open(self._path(base_offset)), path + CLEANED, start, size)
        self._files.rename(path + CLEANED, path)
        self._files.sync_dir(self._directory)
        return True

    def _set_aside(self, names: Sequence[str], reason: str) -> None:
        """Removes the files in `names` from the log's folder. The `.log` files are moved to the parent folder. All
        other files, such as indexes, are deleted.

        The indexes must not stay behind, because an index without a `.log` file would look like a lost segment.
        """
        files = self._files
        log_dir, _, folder = self._directory.rpartition("/")
        for name in sorted(names, key=lambda each: LOG in each):
            path = f"{self._directory}/{name}"
            if LOG not in name:
                files.remove(path)
                continue
            stem = f"{log_dir}/{LEFTOVER_PREFIX}{folder[-_FOLDER_CHARACTERS_MAX:]}-{name}"
            candidates = (f"{stem}.{number}" if number else stem for number in count())
            kept = next(each for each in candidates if not files.exists(each))
            logger.warning("moving %s to %s, because %s", path, kept, reason)
            files.rename(path, kept)
        files.sync_dir(log_dir)
        files.sync_dir(self._directory)

    def _path(self, base_offset: int, suffix: str = LOG) -> str:
        return f"{self._directory}/{file_name(base_offset, suffix)}"

    def _size(self, base_offset: int) -> int:
        with suppress(FileNotFoundError):
            return self._files.file_size(self._path(base_offset))
        return 0

    def _scan(self, base_offset: int) -> BatchChain:
        return BatchChain(self._files.open(self._path(base_offset)), self._size(base_offset), base_offset, None)

    def _read_end(self, base_offset: int) -> int:
        """Returns the offset after a segment's last whole batch. If the offset index is intact, this reads a few
        kilobytes.
        """
        size = self._size(base_offset)
        if not size:
            return base_offset
        file = self._files.open(self._path(base_offset))
        _, position = read_last_entry(self._files, self._path(base_offset, INDEX), INDEX_ENTRY)
        end_offset, valid_bytes = end_of_batches(file, position, size, base_offset)
        return end_offset if position < valid_bytes == size else end_of_batches(file, 0, size, base_offset)[0]


def _is_compacted_from(batch: RecordBatch, original: RecordBatch) -> bool:
    """Whether `batch` could be the result of compacting `original`: it is the same batch, perhaps with fewer
    records.
    """

    def list_records(of: RecordBatch) -> set[tuple[object, ...]]:
        return {(each.offset, each.timestamp, each.key, each.value) for each in of.records()}

    with suppress(ApiError, DecodeError):
        is_same_epoch = batch.partition_leader_epoch == original.partition_leader_epoch
        return is_same_epoch and list_records(batch) <= list_records(original)
    return False
