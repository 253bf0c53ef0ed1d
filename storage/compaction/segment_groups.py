"""Groups adjacent segments to be merged, so that a shrinking log does not end up as a thousand small files.

A group must fit in one segment at its current size: its bytes, its index entries, and its offsets relative to the
first. Kafka's counterpart: Cleaner.groupSegmentsBySize.
"""

from __future__ import annotations

from storage import offset_index, time_index
from storage.compaction.job import CompactionJob, SourceSegment
from storage.files import Files
from storage.offset_index import RELATIVE_OFFSET_MAX
from storage.segment import INDEX, TIME_INDEX, file_name


def group_segments(files: Files, job: CompactionJob, segments: list[SourceSegment]) -> list[list[SourceSegment]]:
    groups: list[list[SourceSegment]] = []
    size = offset_entries = time_entries = 0
    for segment in segments:
        more_offset_entries = _size(files, job, segment, INDEX) // offset_index.ENTRY_BYTES
        more_time_entries = _size(files, job, segment, TIME_INDEX) // time_index.ENTRY_BYTES
        size += segment.size
        offset_entries += more_offset_entries
        time_entries += more_time_entries
        if (
            groups
            and size <= job.segment_bytes
            and offset_entries <= job.offset_index_entries_max
            and time_entries <= job.time_index_entries_max
            and (not segment.size or segment.end_offset - 1 - groups[-1][0].base_offset <= RELATIVE_OFFSET_MAX)
        ):
            groups[-1].append(segment)
        else:
            groups.append([segment])
            size, offset_entries, time_entries = segment.size, more_offset_entries, more_time_entries
    return groups


def _size(files: Files, job: CompactionJob, segment: SourceSegment, suffix: str) -> int:
    try:
        return files.file_size(f"{job.directory}/{file_name(segment.base_offset, suffix)}")
    except FileNotFoundError:
        return 0
