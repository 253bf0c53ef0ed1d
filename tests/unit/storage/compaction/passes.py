"""Passes over logs in memory, and the installation of their replacement segments."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

import msgspec

from storage.compaction.compact import compact
from storage.compaction.job import CompactionJob, CompactionResult, SourceSegment
from storage.compaction.throttle import Throttle
from storage.log import Log
from storage.segment_replacement import SegmentReplacement, load_cleaned
from tests.unit.storage.logs import NOW


def job_of(log: Log, **changes: Any) -> CompactionJob:
    """Describe a pass over all segments below the one with the last stable offset, or the active one."""
    segments = [each for each in log.segments if each.base_offset <= log.last_stable_offset]
    for segment in segments[:-1]:
        segment.seal(sync=True)
    end_offset = segments[-1].base_offset
    job = CompactionJob(
        directory=log.directory,
        segments=[
            SourceSegment(each.base_offset, following.base_offset, each.size, log.files.modified_ms(each.path()))
            for each, following in pairwise(segments)
        ],
        first_dirty_offset=0,
        end_offset=end_offset,
        later_aborted=log.aborted_transactions(end_offset, end_offset),
        live_producers={
            entry.producer_id: (entry.producer_epoch, entry.last_data_offset)
            for entry in log.producer_state.producers.values()
        },
        now_ms=NOW,
        delete_retention_ms=log.config.delete_retention_ms,
        segment_bytes=log.config.segment_bytes,
        offset_index_entries_max=log.config.offset_index_entries_max,
        time_index_entries_max=log.config.time_index_entries_max,
        index_interval_bytes=log.config.index_interval_bytes,
        max_message_bytes=log.config.max_message_bytes,
        max_decompressed_bytes=1 << 20,
        map_bytes=1 << 16,
        map_load_factor=0.9,
        io_buffer_bytes=512,
        max_bytes_per_second=float("inf"),
    )
    return msgspec.structs.replace(job, **changes)


def unhurried(bytes_per_second: float = float("inf")) -> Throttle:
    return Throttle(bytes_per_second, lambda: 0.0, lambda seconds: None)


def replacements(log: Log, job: CompactionJob) -> Iterator[SegmentReplacement | CompactionResult]:
    """Do the pass, and begin each replacement that comes of it."""
    sources = {each.base_offset: each for each in log.segments}
    for report in compact(log.files, job, unhurried()):
        if isinstance(report, CompactionResult):
            yield report
        elif report is not None:
            new = load_cleaned(log, report.base_offset, report.size)
            replacement = SegmentReplacement.begin(log, [sources[each] for each in report.replaced], new)
            assert replacement is not None
            yield replacement


def run(log: Log, job: CompactionJob) -> CompactionResult:
    """Run the pass, and install all its results in the log."""
    for step in replacements(log, job):
        if isinstance(step, CompactionResult):
            return step
        step.finish(job.now_ms)
    raise AssertionError("the pass has no end")
