"""Decides which offsets of a partition to upload, and applies the result to its backup. Does no I/O.

Only committed records are uploaded, so ordinary truncation never concerns the backup. But after an unclean election or
a power failure, the backup may have records that the leader lacks. Each new leader therefore checks the backup as it
would check a follower. The backup's last offset must have the same leader epoch in the leader's log. The backup drops
the offset ranges that differ from the log.

Compacted logs need care. Suppose that the backup has a record, and the log later gets a tombstone for its key. If
compaction removes the tombstone before it is uploaded, a restore would bring the record back. The same goes for an
abort marker. To miss no tombstone or marker, an upload of a compacted log must include every new record up to the log's
end. If compaction has already removed any of the new records, the whole log is uploaded again, from one snapshot of its
segments.

An upload skips damaged batches, and records their offsets as gaps. If the backup already has intact copies of those
batches, it keeps the copies and discards the upload.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.backup.messages import Outcome, Position, Span, SpanResult, Task, TaskResult
from storage.backup.points import Gap, PartitionBackup, Range

_START: Final = attrgetter("start_offset")
_END: Final = attrgetter("end_offset")
COMPACTED_SIZE_RATIO: Final = 2
"""A compacted log is uploaded again as a whole once its backup has grown to more than this multiple of the log's
size.
"""


class Plan(NamedTuple):
    target: PartitionBackup
    """The partition's backup as it should be after the planned upload. It already has the new start and end offsets.
    But it does not yet list the offset ranges that are still to be uploaded.
    """
    task: Task | None
    replaces_intact: bool = False
    """Whether the plan uploads the whole log again, to replace a backup that is still usable.

    If the new upload lacks batches that the existing backup has, the upload is discarded.
    """


class Applied(NamedTuple):
    backup: PartitionBackup
    is_at_cut: bool
    """Whether the upload has reached the offset at which the partition ends in the new backup point.

    If not, `backup` describes what is backed up so far, and the next upload continues from there.
    """
    is_log_damaged: bool = False
    """Whether an upload of the whole log was discarded because of damaged batches. That happens only if the existing
    backup has intact copies of those batches.
    """


def plan(
    old: PartitionBackup | None, position: Position, optional: Sequence[Span] = (), *, is_log_damaged: bool = False
) -> Plan:
    """Decides what to upload so that a partition's backup catches up with its log.

    `old` is the partition's current backup, if any. `position` has the log offsets that the leader has reported.

    `optional` holds offset ranges (spans) that the backup already has, and that should be uploaded again
    (rewriting.py). For a compacted log, an optional span whose `size` is -1 requests an upload of the whole log.
    """
    target = _target(old, position)
    start, end, ranges = target.start_offset, target.end_offset, target.ranges
    if old is None or old.needs_upload or not ranges:
        return _whole_log(target, position)
    if not optional and old.leader_epoch != position.leader_epoch:
        optional = _spans_with_gaps(target)  # This log may be another replica, or repaired.
    if position.is_compacted:
        if start < ranges[0].start_offset or any(span.is_repair and span.size < 0 for span in optional):
            return _whole_log(target, position)
        if not is_log_damaged and _needs_whole_log(target, position, optional):
            return _whole_log(target, position)._replace(replaces_intact=True)
        optional = [span for span in optional if span.size >= 0]
    spans = []
    if start < ranges[0].start_offset:
        spans.append(Span(start, ranges[0].start_offset))
    for span in optional:
        if span.end_offset > start:
            spans.append(replace(span, start_offset=max(span.start_offset, start)))
    if ranges[-1].end_offset < end:
        spans.append(Span(ranges[-1].end_offset, end, is_divisible=True, needs_all_records=position.is_compacted))
    # Only the leader that uploaded the last range is known to continue it. Any other log is compared first.
    if not 0 <= old.leader_epoch == position.leader_epoch or ranges[-1].end_offset > end:
        return Plan(target, Task(position.key, tuple(spans), ranges[-1].end_offset - 1, ranges[-1].last_epoch))
    return Plan(target, Task(position.key, tuple(spans)) if spans else None)


def without_new_remote_segments(old: PartitionBackup | None, position: Position) -> Position:
    """Returns a copy of `position` whose `tiered_end_offset` is no higher than in `old`, the partition's backup.

    The backup normally drops the records below `tiered_end_offset`, because they are in tiered storage. A restore finds
    those records through a backed-up list of the remote segments. Call this function when that list may lack the newest
    segments. With the lower offset, the backup keeps the records of the newest segments.

    This works only while each of those records is still in the backup or on the local disk. Otherwise `position` is
    returned unchanged.
    """
    tiered_end = 0 if old is None else old.tiered_end_offset
    uploaded_end = old.ranges[-1].end_offset if old is not None and old.ranges and not old.needs_upload else 0
    if 0 <= position.local_start_offset <= max(tiered_end, uploaded_end, position.log_start_offset):
        return replace(position, tiered_end_offset=min(tiered_end, position.tiered_end_offset))
    return position


def _whole_log(target: PartitionBackup, position: Position) -> Plan:
    target = replace(target, ranges=(), gaps=(), tiered_end_offset=max(position.tiered_end_offset, 0))
    whole = Span(target.start_offset, target.end_offset, is_divisible=not position.is_compacted)
    return Plan(target, Task(position.key, (whole,)) if whole.start_offset < whole.end_offset else None)


def _spans_with_gaps(backup: PartitionBackup) -> list[Span]:
    """Returns the offset spans that must be uploaded again to fill the backup's gaps.

    A gap can lie inside a backed-up offset range, or between two ranges. So each span reaches from the end of one range
    to the end of the next. Only the spans that overlap a gap are returned.
    """
    spans, start = [], backup.ranges[0].start_offset
    for each in backup.ranges if backup.gaps else ():
        if any(gap.start_offset < each.end_offset and start < gap.end_offset for gap in backup.gaps):
            spans.append(Span(start, each.end_offset, is_optional=True))
        start = each.end_offset
    return spans


def _target(old: PartitionBackup | None, position: Position) -> PartitionBackup:
    tiered_end = max(position.tiered_end_offset, 0)
    if old is not None and position.tiered_end_offset >= 0 and old.tiered_end_offset <= position.end_offset:
        # A new leader knows less until it has loaded the metadata of the remote segments.
        tiered_end = max(tiered_end, old.tiered_end_offset)
    ranges, gaps = ((), ()) if old is None else (old.ranges, old.gaps)
    start_offset = max(position.log_start_offset, tiered_end)
    return PartitionBackup(
        topic_id=position.key[0],
        partition=position.key[1],
        leader_epoch=position.leader_epoch,
        log_start_offset=position.log_start_offset,
        tiered_end_offset=tiered_end,
        end_offset=position.end_offset,
        ranges=ranges[bisect_right(ranges, start_offset, key=_END) :],
        gaps=gaps and tuple(each for each in gaps if each.end_offset > start_offset),
        chosen_epoch=-1 if old is None else old.chosen_epoch,
    )


def _needs_whole_log(target: PartitionBackup, position: Position, optional: Sequence[Span]) -> bool:
    return (
        any(span.size < 0 for span in optional)
        # The first range may begin before the log does.
        or sum(each.size for each in target.ranges if each.start_offset >= target.start_offset)
        > COMPACTED_SIZE_RATIO * position.compacted_bytes
    )


def apply(old: PartitionBackup | None, position: Position, planned: Plan, result: TaskResult) -> Applied:
    target, task, replaces_intact = planned
    assert task is not None
    ranges, gaps, is_at_cut = target.ranges, target.gaps, True
    if result.diverges_at >= 0:
        # Compaction may have removed records from the common part in favour of records that are now lost.
        kept = () if position.is_compacted else ranges[: bisect_right(ranges, result.diverges_at, key=_END)]
        return Applied(_unfinished(replace(target, tiered_end_offset=0), kept, gaps), is_at_cut=False)
    if replaces_intact and old is not None and _loses_batches(old, result.spans[0]):
        return Applied(old, is_at_cut=False, is_log_damaged=True)
    for span, uploaded in zip(task.spans, result.spans, strict=True):
        if span.is_optional and not _can_replace(target, span, uploaded):
            continue
        if uploaded.outcome is Outcome.DONE:
            ranges, gaps = _replace_span(ranges, span, uploaded.ranges), _replace_gaps(gaps, span, uploaded.gaps)
        elif uploaded.outcome is Outcome.COMPACTED:
            return Applied(_unfinished(target, (), ()), is_at_cut=False)
        else:
            is_at_cut = False
            if span.is_divisible:
                ranges, gaps = (*ranges, *uploaded.ranges), _replace_gaps(gaps, span, uploaded.gaps)
    if is_at_cut:
        return Applied(replace(target, ranges=ranges, gaps=gaps), is_at_cut=True)
    if old is not None and not ranges:
        return Applied(old, is_at_cut=False)
    return Applied(_unfinished(target, ranges, gaps), is_at_cut=False)


def _can_replace(backup: PartitionBackup, span: Span, uploaded: SpanResult) -> bool:
    if uploaded.outcome is not Outcome.DONE:
        return False
    if uploaded.gaps and span.is_repair:
        return True
    return not _loses_batches(backup, uploaded) and span.size in (-1, sum(each.size for each in uploaded.ranges))


def _loses_batches(backup: PartitionBackup, uploaded: SpanResult) -> bool:
    """Whether the new upload lacks batches that the existing backup has.

    An upload lacks batches if it has skipped them because they are damaged.
    """
    return any(
        new.start_offset < backup.end_offset
        and not any(
            old.start_offset <= new.start_offset and min(new.end_offset, backup.end_offset) <= old.end_offset
            for old in backup.gaps
        )
        for new in uploaded.gaps
    )


def _unfinished(target: PartitionBackup, ranges: tuple[Range, ...], gaps: tuple[Gap, ...]) -> PartitionBackup:
    """Returns a partly uploaded backup of a partition. The backup's leader epoch is set to -1, so that the backup is
    compared with the log again before the next upload.
    """
    kept = tuple(each for each in gaps if ranges and each.start_offset < ranges[-1].end_offset)
    return replace(target, leader_epoch=-1, ranges=ranges, gaps=kept)


def _replace_gaps(gaps: tuple[Gap, ...], span: Span, new: list[Gap]) -> tuple[Gap, ...]:
    if not gaps and not new:
        return ()
    start, end = span.start_offset, span.end_offset
    before = [Gap(each.start_offset, min(each.end_offset, start)) for each in gaps if each.start_offset < start]
    after = [Gap(max(each.start_offset, end), each.end_offset) for each in gaps if each.end_offset > end]
    joined: list[Gap] = []
    for each in (*before, *new, *after):
        is_adjacent = joined and joined[-1].end_offset == each.start_offset
        joined.append(Gap(joined.pop().start_offset, each.end_offset) if is_adjacent else each)
    return tuple(joined)


def _replace_span(ranges: tuple[Range, ...], span: Span, new: list[Range]) -> tuple[Range, ...]:
    first = bisect_right(ranges, span.start_offset, key=_END)
    return (*ranges[:first], *new, *ranges[bisect_left(ranges, span.end_offset, key=_START) :])
