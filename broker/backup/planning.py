"""Decides which offsets of a partition to upload, and applies the result to its backup. Pure.

Only committed records are uploaded, so ordinary truncation never concerns the backup. After an unclean election or a
power failure it may have records that the leader lacks. Each new leader therefore compares the epoch of the backup's
last offset with its own log, as it does for a follower, and the backup drops the ranges that differ.

A compacted log must not mix old ranges with newer ones that compaction has thinned out: without its tombstone or abort
marker, an old record would come back. So a part of such a log is uploaded only if it reaches the end and still has all
its records. Otherwise the whole log is uploaded, from one list of segments.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.backup.messages import Outcome, Position, Span, Task, TaskResult
from storage.backup.points import PartitionBackup, Range

_START: Final = attrgetter("start_offset")
_END: Final = attrgetter("end_offset")
COMPACTED_SIZE_RATIO: Final = 2
"""A compacted log is uploaded again once its backup is this many times larger."""


class Plan(NamedTuple):
    target: PartitionBackup
    """The backup at the cut, with only the ranges that it has already."""
    task: Task | None


class Applied(NamedTuple):
    backup: PartitionBackup
    is_at_cut: bool
    """If not, `backup` is only the basis of the next plan."""


def plan(old: PartitionBackup | None, position: Position, optional: Sequence[Span] = ()) -> Plan:
    """`optional` are spans that consolidation wants uploaded again."""
    target = _target(old, position)
    start, end, ranges = target.start_offset, target.end_offset, target.ranges
    if old is None or not ranges or _needs_whole_log(target, position, optional):
        target = replace(target, ranges=(), tiered_end_offset=max(position.tiered_end_offset, 0))
        whole = Span(target.start_offset, end, is_divisible=not position.is_compacted)
        return Plan(target, Task(position.key, (whole,)) if whole.start_offset < end else None)
    spans = []
    if start < ranges[0].start_offset:
        spans.append(Span(start, ranges[0].start_offset))
    for span in optional:
        if span.end_offset > start:
            spans.append(replace(span, start_offset=max(span.start_offset, start)))
    if ranges[-1].end_offset < end:
        spans.append(Span(ranges[-1].end_offset, end, is_divisible=True, needs_all_records=position.is_compacted))
    if not 0 <= old.leader_epoch == position.leader_epoch or ranges[-1].end_offset > end:
        return Plan(target, Task(position.key, tuple(spans), ranges[-1].end_offset - 1, ranges[-1].last_epoch))
    return Plan(target, Task(position.key, tuple(spans)) if spans else None)


def _target(old: PartitionBackup | None, position: Position) -> PartitionBackup:
    tiered_end = max(position.tiered_end_offset, 0)
    if old is not None and position.tiered_end_offset >= 0 and old.tiered_end_offset <= position.end_offset:
        # A new leader knows less until it has loaded the metadata of the remote segments.
        tiered_end = max(tiered_end, old.tiered_end_offset)
    ranges = () if old is None else old.ranges
    return PartitionBackup(
        topic_id=position.key[0],
        partition=position.key[1],
        leader_epoch=position.leader_epoch,
        log_start_offset=position.log_start_offset,
        tiered_end_offset=tiered_end,
        end_offset=position.end_offset,
        ranges=ranges[bisect_right(ranges, max(position.log_start_offset, tiered_end), key=_END) :],
    )


def _needs_whole_log(target: PartitionBackup, position: Position, optional: Sequence[Span]) -> bool:
    if not position.is_compacted:
        return False
    return (
        target.start_offset < target.ranges[0].start_offset
        or any(not span.needs_all_records for span in optional)
        # The first range may begin before the log does.
        or sum(each.size for each in target.ranges if each.start_offset >= target.start_offset)
        > COMPACTED_SIZE_RATIO * position.compacted_bytes
    )


def apply(old: PartitionBackup | None, position: Position, planned: Plan, result: TaskResult) -> Applied:
    target, task = planned
    assert task is not None
    ranges, is_at_cut = target.ranges, True
    if result.diverges_at >= 0:
        # Compaction may have removed records from the common part in favour of records that are now lost.
        kept = () if position.is_compacted else ranges[: bisect_right(ranges, result.diverges_at, key=_END)]
        return Applied(_unfinished(replace(target, tiered_end_offset=0), kept), is_at_cut=False)
    for span, uploaded in zip(task.spans, result.spans, strict=True):
        if uploaded.outcome is Outcome.DONE:
            ranges = _replace_span(ranges, span, uploaded.ranges)
        elif span.is_optional:
            continue
        elif uploaded.outcome is Outcome.COMPACTED:
            return Applied(_unfinished(target, ()), is_at_cut=False)
        else:
            is_at_cut = False
            if span.is_divisible:
                ranges += tuple(uploaded.ranges)
    if is_at_cut:
        return Applied(replace(target, ranges=ranges), is_at_cut=True)
    if old is not None and not ranges:
        return Applied(old, is_at_cut=False)
    return Applied(_unfinished(target, ranges), is_at_cut=False)


def _unfinished(target: PartitionBackup, ranges: tuple[Range, ...]) -> PartitionBackup:
    """The epoch of -1 makes the next plan compare the backup with the log again."""
    return replace(target, leader_epoch=-1, ranges=ranges)


def _replace_span(ranges: tuple[Range, ...], span: Span, new: list[Range]) -> tuple[Range, ...]:
    first = bisect_right(ranges, span.start_offset, key=_END)
    return (*ranges[:first], *new, *ranges[bisect_left(ranges, span.end_offset, key=_START) :])
