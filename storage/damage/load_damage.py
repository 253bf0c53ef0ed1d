"""Finds a log's holes (damaged or missing offset ranges) while the log is being loaded.

Reading every batch would make a start too slow. So a segment is read in only two cases:

- Its file size, its indexes or the manifest (the saved segment list) suggest damage.
- Crash recovery reads the segment anyway.

The scrubber finds the remaining damage later.
"""

from __future__ import annotations

from collections.abc import Sequence

from storage.damage.holes import Defect, Evidence
from storage.damage.lost_segments import (
    find_absent_segments,
    find_lost_segments,
    find_outdated_segments,
    find_shortened_segments,
    mark_lost,
)
from storage.damage.verification import SegmentVerification
from storage.failures import CorruptLogError, repair_advice
from storage.files import Files
from storage.leader_epochs import LeaderEpochs
from storage.manifest import LogManifest
from storage.segment import INDEX, LOG, TIME_INDEX, Segment, file_name


class DamageSearch:
    """Checks one log for damage while `LogLoader` loads it.

    `lost` collects the base offsets of segments whose files are gone.
    """

    def __init__(
        self, files: Files, directory: str, manifest: LogManifest | None, epochs: LeaderEpochs, *, is_compacted: bool
    ) -> None:
        """Prepares the damage checks for one log.

        `manifest` is None for a log that cannot be repaired, such as the metadata log. Damage then raises
        CorruptLogError instead of being recorded as a hole (a damaged offset range).
        """
        self._files = files
        self._directory = directory
        self._manifest = manifest
        self._epochs = epochs
        self._is_compacted = is_compacted
        self.lost: list[int] = []
        self._shortened: list[int] = []
        self._outdated: list[int] = []

    def refuse_unless_repairable(self, problem: str) -> None:
        """Raises CorruptLogError for a log that other replicas cannot repair, such as the metadata log."""
        if self._manifest is None:
            raise CorruptLogError(self._directory, f"{problem}. {repair_advice(self._directory)}")

    def inspect_files(self, names: Sequence[str], synced: range, *, is_clean: bool) -> None:
        """Finds the segments whose `.log` file is missing or has lost its end.

        `names` lists the files in the log's folder. The list must be taken before the loader cleans up the folder.
        """
        self.lost = find_lost_segments(self._files, self._directory, names, synced.start, is_clean=is_clean)
        for each in self.lost:
            name = file_name(each, LOG)
            self.refuse_unless_repairable(f"{name} is missing or empty, though its time index has entries")
        manifest = self._manifest or LogManifest()
        if is_clean or manifest.topic_id is not None:
            end = None if is_clean else synced.stop
            self._shortened = find_shortened_segments(
                self._files, self._directory, names, synced.start, end, manifest.sizes
            )
        for each in self._shortened:
            self.refuse_unless_repairable(
                f"{file_name(each, LOG)} is truncated: its index points past the end of the file"
            )
        if self._is_compacted and not is_clean:  # In other logs, readers and the scrubber notice any gap.
            from_offset = max(synced.start, synced.stop)
            self._outdated = find_outdated_segments(self._files, self._directory, names, from_offset)
            self._outdated += manifest.without_end

    def is_gap_a_hole(self, segment: Segment) -> bool:
        """Whether crash recovery should treat missing offsets at the end of this closed segment as damage.

        Usually it should not, because a crash is expected to lose unsynced records. But a crash does not explain a
        segment file that is missing or is an outdated copy. The result is True in these two cases.
        """
        base_offset = segment.base_offset
        return base_offset in self.lost or (base_offset in self._outdated and not segment.is_marked_unsealed())

    def mark_lost_segments(self, segments: Sequence[Segment], synced: range, now_ms: int) -> None:
        """Completes the list of lost segments (`self.lost`), and creates an empty placeholder file for each of them.

        `inspect_files` has already found some lost segments. This method finds the rest by comparing the manifest (the
        saved segment list) with the files on disk.
        """
        sizes = {each.base_offset: each.size for each in segments}
        manifest = self._manifest or LogManifest()
        listed = set(manifest.segments)
        if manifest.lost_start is not None and sizes:
            # Once one of these is put back, the later ones are missing in the middle of the log.
            first = min(sizes)
            listed.update(each for each in manifest.lost_start.segments if each > first)
        listed.difference_update(self.lost)
        absent = find_absent_segments(self._files, self._directory, sizes, listed, synced) if listed else []
        for base_offset in sorted([*absent, *(each for each in self.lost if not self._is_marked(each))]):
            later = [each for each in segments if each.size and each.base_offset > base_offset]
            newest_ms = min(later, key=lambda each: each.base_offset).modified_ms() if later else now_ms
            mark_lost(self._files, self._directory, base_offset, newest_ms)
        self.lost += absent

    def _is_marked(self, base_offset: int) -> bool:
        """Whether an earlier run of the node has created an empty placeholder for the lost segment at `base_offset`."""
        log, index = (f"{self._directory}/{file_name(base_offset, suffix)}" for suffix in (LOG, INDEX))
        return self._files.exists(log) and self._files.exists(index) and not self._files.file_size(index)

    def is_suspect(self, segment: Segment, suffixes: set[str]) -> bool:
        """Whether the segment may be damaged, so that loading must read all of it.

        `suffixes` are the extensions of the segment's existing files, such as `.index`.
        """
        known = () if self._manifest is None else self._manifest.with_holes
        return segment.base_offset in (*self.lost, *self._shortened, *known) or not {INDEX, TIME_INDEX} <= suffixes

    def find_holes(self, segment: Segment, end_offset: int | None, synced_end: int, *, is_short: bool = False) -> None:
        """Scans the segment for damage, and stores the damaged ranges in `segment.holes`.

        - `end_offset` is the offset at which the segment should end. It is None if unknown, as for the last segment
          after a crash.
        - `synced_end` is the end offset of the synced records. Damage that begins there or later is ignored. Such
          damage may just be an interrupted write, which recovery truncates.
        - `is_short` says that the segment is known to have lost its last records. The missing offsets before
          `end_offset` then count as damage. Normally they do not, because compaction may have removed those records.
        """
        if self._manifest is None:
            return
        size = segment.size
        base_offset = segment.base_offset
        check = SegmentVerification(
            segment.file(), size, base_offset, end_offset, self._epochs, is_compacted=self._is_compacted
        ).run()
        for gap in check.doubts if end_offset is None and not check.holes else ():
            # Nothing follows that could confirm an offset beyond the synced ones.
            if gap.start_offset < synced_end < gap.end_offset and gap.evidence is Evidence.GAP:
                segment.set_holes([Defect(Evidence.DAMAGED_BYTES, gap.start_offset, synced_end, gap.position, size)])
                return
        holes = check.holes
        end_offset = end_offset or synced_end
        if holes and holes[-1].end_position == size:
            holes[-1] = holes[-1]._replace(end_offset=max(end_offset, check.next_offset))
        elif check.next_offset < end_offset:
            was_short = base_offset in self._manifest.without_end
            if is_short or was_short or base_offset in (*self.lost, *self._shortened):
                evidence = Evidence.SHORTENED_SEGMENT if size else Evidence.LOST_SEGMENT
                holes.append(Defect(evidence, check.next_offset, end_offset, size, size))
        segment.set_holes(each for each in holes if each.start_offset < synced_end)
