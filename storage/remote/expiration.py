"""Selects the segments to delete from tiered storage. The functions here do no I/O.

Retention works in two steps. It first advances the log start offset, and then deletes the segments below that offset.
So the log never offers a reader an offset whose segment is already gone.

Kafka's counterpart is RemoteLogManager.RLMExpirationTask. Kafka differs in two ways: it counts the overlapping part of
two segments twice toward retention.bytes, and it keeps failed uploads until retention reaches them.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from typing import NamedTuple

from storage.log_config import LogConfig
from storage.remote.partition_state import Lineage, RemotePartition
from storage.remote.segment_metadata import RemoteSegment


class LocalPart(NamedTuple):
    """The part of a log that is not known to be in remote storage: its start offset and size."""

    start_offset: int
    size: int


def retained_start(
    partition: RemotePartition, lineage: Lineage, config: LogConfig, start_offset: int, local: LocalPart, now_ms: int
) -> Generator[None, None, int]:
    """Applies retention to a tiered log, and returns the new log start offset.

    This is a generator, which yields wherever the caller may pause it.
    """
    # Remote segments may also exist after a gap. They are part of `local`, and must not count twice.
    lineage = lineage._replace(end_offset=local.start_offset)
    first = next(_log_segments(partition.ending_from(start_offset), lineage, start_offset), None)
    if first is None or not config.deletes_old_segments:
        return start_offset
    is_too_large = 0 <= config.retention_bytes <= partition.finished_bytes + local.size - first[1]
    if not is_too_large and not _is_too_old(first[0], config, now_ms):
        return start_offset
    segments = partition.finished.copy()
    excess_bytes = -1
    if is_too_large:
        excess_bytes = local.size - config.retention_bytes
        for _, size in _log_segments(segments, lineage, start_offset):
            excess_bytes += size
            yield
    for segment, size in _log_segments(segments, lineage, start_offset):
        if excess_bytes < size and not _is_too_old(segment, config, now_ms):
            break
        excess_bytes -= size
        start_offset = segment.end_offset + 1
        yield
    return start_offset


def expired_unreferenced(
    segments: Iterable[RemoteSegment], lineage: Lineage, config: LogConfig, now_ms: int
) -> Iterator[RemoteSegment]:
    """Yields the remote segments that are older than retention.ms and share no records with the log. An unclean
    election can leave such segments.

    Normally a segment is deleted when the log start offset passes its end. But after an unclean election, the log may
    end far below such a segment, and the log start offset may never pass the segment. So these segments expire by age
    alone.
    """
    for segment in segments:
        is_needed = lineage.common_end(segment) > segment.start_offset
        if config.deletes_old_segments and not is_needed and _is_too_old(segment, config, now_ms):
            yield segment


def _is_too_old(segment: RemoteSegment, config: LogConfig, now_ms: int) -> bool:
    return 0 <= config.retention_ms < now_ms - segment.max_timestamp_ms


def _log_segments(
    segments: Iterable[RemoteSegment], lineage: Lineage, offset: int
) -> Iterator[tuple[RemoteSegment, int]]:
    """Yields the log's remote segments from `offset` on, each with a size in bytes.

    If a segment overlaps an earlier one, the size leaves out the overlapping part.
    """
    covered = 0
    for segment in segments:
        end_offset = segment.end_offset + 1
        if end_offset > max(offset, covered) and lineage.includes(segment):
            new_offsets = end_offset - max(segment.start_offset, covered)
            yield segment, segment.size * new_offsets // (end_offset - segment.start_offset)
            covered = end_offset


def obsolete_segments(partition: RemotePartition, lineage: Lineage, start_offset: int) -> Iterator[RemoteSegment]:
    """Yields the remote segments that are completely uploaded and lie below the log start offset, oldest first.

    A segment is skipped if its last leader epoch is higher than the log's epoch at `start_offset`. Epochs never
    decrease within a log, so such a segment cannot belong to this log. Another replica's log may still need the
    segment.
    """
    if not lineage.epochs:
        return
    first_epoch = lineage.epochs_between(start_offset, start_offset + 1)[0][0]
    for segment in partition.finished:
        if segment.end_offset >= start_offset:
            return
        if segment.last_epoch <= first_epoch:
            yield segment


def failed_copies(
    partition: RemotePartition, lineage: Lineage, start_offset: int, started_before_ms: int
) -> Iterator[RemoteSegment]:
    """Yields the unfinished uploads that can be deleted from remote storage. Only uploads that began before
    `started_before_ms` are considered.

    An upload that seems to have failed may still finish later. Brokers would then rely on the uploaded segment, and
    delete their local copies. So an upload is yielded only if the log does not need its records: they are in other
    remote segments, or they lie below `start_offset`.
    """
    if not lineage.epochs:
        return
    for segment in partition.copying.values():
        if segment.event_timestamp_ms < started_before_ms and segment.last_epoch <= lineage.epochs[-1][0]:
            needed_end = lineage.common_end(segment)
            if partition.copied_end(max(segment.start_offset, start_offset), lineage, needed_end) >= needed_end:
                yield segment
