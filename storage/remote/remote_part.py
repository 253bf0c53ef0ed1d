"""Works out which part of a tiered log can be read from remote storage, without doing I/O.

A replica's files say where its log starts and which leader epochs it has, and `__remote_log_metadata` says which
segments exist. Either one may be incomplete:

- If the replica's files lack leader epochs, the epochs are taken from the remote segments.
- If the metadata lists no segment for the log's first offsets, that does not prove that they were deleted. The log
  start offset advances only over offsets that are known to be deleted.

Apache Kafka has no counterpart: it trusts the replica's files.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from storage.remote.partition_state import Lineage
from storage.remote.segment_metadata import RemoteSegment


class RemotePart(NamedTuple):
    epochs: list[tuple[int, int]]
    """The log's (leader epoch, start offset) pairs. Epochs that the replica's files lack are filled in from the remote
    segments."""
    start_offset: int
    """The log start offset: the replica's stored value, advanced past any records that are known to be deleted."""
    readable_from: int
    """The lowest offset from which the log can be read without a gap: completely uploaded remote segments cover all
    offsets from here up to the local log. If this offset is above `start_offset`, the offsets in between are missing.
    """
    unreferenced: list[RemoteSegment]
    """The remote segments whose records are not part of this log, usually because an unclean election has discarded
    those records.
    """


def inspect_remote_part(
    finished: Sequence[RemoteSegment], lineage: Lineage, start_offset: int, local_start: int, deleted_end: int
) -> RemotePart:
    """Works out a log's leader epochs and readable range from its completely uploaded remote segments.

    `finished` must be sorted by end offset. `lineage` holds the leader epochs that the replica knows, and must not be
    empty. `deleted_end` is the offset up to which a leader has deleted remote segments.
    """
    epochs, readable_from = _trace_back(finished, lineage, start_offset, local_start)
    # The epochs are cut off whenever the start moves, so their beginning is a second record of it.
    epochs_start = lineage.epochs[0][1]
    known_deleted_end = min(max(deleted_end, epochs_start), readable_from)
    for segment in finished:
        first_offset = max(segment.start_offset, start_offset)
        is_of_other_log = epochs_start <= first_offset and lineage.common_end(segment) <= first_offset
        if segment.end_offset >= start_offset and not is_of_other_log:
            known_deleted_end = min(known_deleted_end, first_offset)
    completed = Lineage(epochs, lineage.end_offset)
    unreferenced = [
        each
        for each in finished
        # A later epoch is that of a leader that this replica does not know yet.
        if each.last_epoch <= epochs[-1][0] and not completed.includes(each) and not _is_deleted(each, completed)
    ]
    return RemotePart(epochs, max(known_deleted_end, start_offset), readable_from, unreferenced)


def _is_deleted(segment: RemoteSegment, lineage: Lineage) -> bool:
    """Whether the remote segment ends before the log's first leader epoch begins.

    Such a segment is due for deletion.
    """
    first_epoch, first_offset = lineage.epochs[0]
    return segment.end_offset < first_offset and segment.last_epoch <= first_epoch


def _trace_back(
    finished: Sequence[RemoteSegment], lineage: Lineage, start_offset: int, local_start: int
) -> tuple[list[tuple[int, int]], int]:
    """Finds how far back the remote segments extend the local log, and which leader epochs they add.

    The search goes backwards from `local_start`, one remote segment at a time. It stops at the first gap, or at
    `start_offset`.

    Returns (epochs, the lowest offset reached). The epochs are (leader epoch, start offset) pairs. They combine the
    epochs in `lineage` with the epochs of the segments that were found.
    """
    longest = max((each.end_offset - each.start_offset for each in finished), default=0)
    backwards = list(reversed(lineage.epochs_between(local_start, lineage.end_offset + 1)))
    offset = local_start
    while offset > start_offset:
        first = bisect_left(finished, offset - 1, key=attrgetter("end_offset"))
        last = bisect_left(finished, offset + longest, key=attrgetter("end_offset"))
        candidates = [each for each in finished[first:last] if each.start_offset < offset]
        segment = _predecessor(candidates, lineage, offset, backwards[-1][0])
        if segment is None:
            break
        for epoch, epoch_start in reversed([each for each in segment.leader_epochs if each[1] < offset]):
            if epoch == backwards[-1][0]:
                backwards.pop()
            backwards.append((epoch, epoch_start))
        offset = segment.start_offset
    if offset == local_start:
        return list(lineage.epochs), offset
    # Below a gap, the replica's own epochs are all that is known.
    earlier = [each for each in lineage.epochs if each[1] < offset and each[0] <= backwards[-1][0]]
    if earlier and earlier[-1][0] == backwards[-1][0]:
        backwards.pop()
    return [*earlier, *reversed(backwards)], max(offset, start_offset)


def _predecessor(candidates: list[RemoteSegment], lineage: Lineage, offset: int, epoch: int) -> RemoteSegment | None:
    """Returns the remote segment among `candidates` that contains a log's record at `offset - 1`, or None.

    `lineage` has that log's leader epochs, and `epoch` is its leader epoch at `offset`.
    """
    possible = [each for each in candidates if each.epoch_at(offset - 1) <= epoch]
    is_epoch_known = lineage.epochs[0][1] < offset
    for segment in possible:
        if is_epoch_known and segment.epoch_at(offset - 1) == lineage.epoch_at(offset - 1):
            return segment
    # One leader writes one history, so a record of that epoch proves all earlier ones.
    for segment in possible:
        if segment.epoch_at(min(offset, segment.end_offset)) == epoch:
            return segment
    # A local segment was deleted only after its copy, so the only history that is there is the log's.
    if not is_epoch_known and len({each.epoch_at(offset - 1) for each in possible}) == 1:
        return possible[0]
    return None
