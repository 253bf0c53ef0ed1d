"""Lets the only replica of a partition continue without its first or last segments.

Two things cause such a loss. People delete the oldest segments to free space, or they miss the newest segments when
they copy a running node's files. With a single replica, no repair can bring these offsets back. Waiting for a repair
would block clients: all new consumers if the first segments are lost, and all producers if the last ones are. So the
log accepts the loss:

    first segments    the log starts after them, as if retention had deleted them
    last segments     an empty batch takes their offsets, so that none is assigned twice

An operator may later find the lost file of a last segment, and copy it back into the log's folder. That must not
overwrite any new records. So only the empty batch is stored under the lost file's name, and new records go to the next
segment. This protection ends when compaction merges the empty batch's segment with other segments.

A loss is accepted only for files that are missing or truncated. Damaged or unreadable bytes might still be recovered,
so reads keep stopping at them. `broker/repair/single_replicas.py` decides which logs may accept a loss. Everything here
blocks on the disk.
"""

from __future__ import annotations

from itertools import pairwise

from protocol.records.batch import ATTRIBUTES_POSITION, HEADER_BYTES, RecordBatch
from protocol.records.builder import build_empty_batch
from protocol.records.crc import crc32c
from storage.damage.holes import BatchFault, Defect, Evidence
from storage.damage.state import LostStart
from storage.log import Log
from storage.offset_index import RELATIVE_OFFSET_MAX
from storage.segment import Segment


def count_lost_first_segments(log: Log) -> int:
    """Returns how many segments at the start of the log are placeholders for lost files."""
    count = 0
    for segment, _ in pairwise(log.segments):
        if segment.size or not segment.holes:
            break
        count += 1
    return count


def accept_lost_start(log: Log, now_ms: int) -> None:
    """Advances the log start offset past any lost segments at the start of the log.

    The log remembers these segments, in case an operator puts their files back.
    """
    if count := count_lost_first_segments(log):
        start_offset = log.log_start_offset
        earlier = log.damage.find_lost_start(log.local_start_offset)
        if earlier is None or start_offset > log.local_start_offset:  # A trim has passed the earlier loss.
            earlier = LostStart(start_offset, ())
        segments = (*earlier.segments, *(each.base_offset for each in log.segments[:count]))
        log.drop_lost_segments(count, now_ms)
        log.damage.note_lost_start(earlier._replace(segments=segments), log.local_start_offset)
        if log.advance_log_start_offset(log.local_start_offset):
            log.damage.accept(Defect(Evidence.LOST_START, start_offset, log.log_start_offset))


def find_lost_end(log: Log, high_watermark: int) -> range:
    """Returns the offsets that are missing because the log's last segment files were lost, or an empty range. Call this
    right after loading the log.

    First, this function decides whether files were lost. It ignores the checkpointed `high_watermark` for that
    decision, because an ordinary power failure can also leave the high watermark beyond the log's end.

    If files were lost, the range begins after the surviving batches. It ends at the highest offset that the log is
    known to have reached, according to the log's other files and `high_watermark`.
    """
    start_offset = log.log_end_offset
    holes = [(each, hole) for each in log.segments for hole in each.holes]
    for segment, hole in reversed(holes):
        if hole.end_offset < start_offset:
            break
        if hole.is_disk_fault and not _is_incomplete_batch(segment, hole):
            return range(0)
        start_offset = hole.start_offset
    lacks_synced_records = start_offset < log.log_end_offset or log.missing is not None
    if not (lacks_synced_records or log.damage.has_lost_active_segment):
        return range(0)
    ends = (log.damage.recorded_end, high_watermark)
    # A batch cannot span more offsets than this. A checkpoint has no checksum, so it may name any number.
    limit = start_offset + RELATIVE_OFFSET_MAX
    end_offset = max((log.log_end_offset, *(each for each in ends if each <= limit)))
    return range(start_offset, end_offset) if end_offset <= limit else range(0)


def _is_incomplete_batch(segment: Segment, hole: Defect) -> bool:
    """Whether the damaged range `hole` is just a batch that is cut off by the end of the file. This happens when a file
    is copied during a write.

    A complete batch can also seem cut off, if damage has increased its length field. The checksum of such a batch still
    matches the bytes up to the file's end. So this function returns False if the checksum matches.
    """
    if hole.fault is not BatchFault.TORN:
        return False
    data = memoryview(segment.file().pread(hole.end_position - hole.position, hole.position))
    if len(data) < HEADER_BYTES:
        return True
    batch = RecordBatch(data, hole.position)
    return batch.base_offset == hole.start_offset and crc32c(data[ATTRIBUTES_POSITION:]) != batch.crc


def accept_lost_end(log: Log, lost: range, now_ms: int) -> None:
    """Lets a log continue after its last segment files were lost.

    `lost` is the offset range that `find_lost_end` has returned. The log is truncated to the start of that range, and
    the producer state is rebuilt from the surviving batches. An empty batch then takes up the lost offsets, so that new
    records get later ones.

    Unlike other truncations, this one does not lower the offsets in the checkpoint files first. Those offsets are the
    evidence of the loss. If the node crashes halfway, they let the next start detect the same loss again.
    """
    assert lost.start <= log.log_end_offset <= lost.stop, (lost, log)
    log_start_offset = log.log_start_offset
    if not log.truncate_to(lost.start, now_ms) and log.damage.has_lost_active_segment:
        log.roll(now_ms)
    # A node has to start even if its disk takes no more records.
    log.space.allowance = max(log.space.allowance, HEADER_BYTES)
    log.append_as_follower(build_empty_batch(lost.start, lost.stop - 1), leader_epoch=0, now_ms=now_ms)
    log.roll(now_ms)
    log.flush(now_ms)
    log.advance_high_watermark(log_start_offset)
    log.advance_log_start_offset(log_start_offset)  # The truncation may have lowered it.
    log.damage.clear_missing()
    log.damage.accept(Defect(Evidence.LOST_END, lost.start, lost.stop))
