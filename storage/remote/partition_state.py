"""Every partition's remote segments, according to the records in `__remote_log_metadata`.

After leader changes, segments may overlap. After an unclean election they may also hold different records at the same
offsets. An offset and a leader epoch together identify a record and all records before it. So a log's leader epochs
(its *lineage*) tell which segments belong to that log.

Counterpart: RemoteLogMetadataCache, RemoteLogManager.isRemoteSegmentWithinLeaderEpochs.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Container, Iterator, Sequence
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from protocol.ids import Uuid
from storage.remote.segment_metadata import RemoteSegment, SegmentEvent, SegmentState, SegmentUpdate

_END_OFFSET: Final = attrgetter("end_offset")
_FIRST_OFFSET: Final = attrgetter("start_offset")
_EPOCH: Final = itemgetter(0)
_START_OFFSET: Final = itemgetter(1)
_TRANSITIONS: Final = frozenset(
    {
        (SegmentState.COPY_STARTED, SegmentState.COPY_FINISHED),
        (SegmentState.COPY_STARTED, SegmentState.DELETE_STARTED),
        (SegmentState.COPY_FINISHED, SegmentState.DELETE_STARTED),
        (SegmentState.DELETE_STARTED, SegmentState.DELETE_FINISHED),
    }
)

PartitionKey = tuple[Uuid, int]
"""Topic id and partition."""


class Lineage(NamedTuple):
    """A log's history: its leader epochs with their start offsets, and its end offset.

    Old-format records before the first epoch count as part of that epoch.
    """

    epochs: Sequence[tuple[int, int]]
    end_offset: int

    def epoch_at(self, offset: int) -> int | None:
        if not self.epochs or offset >= self.end_offset:
            return None
        return self.epochs[max(bisect_right(self.epochs, offset, key=_START_OFFSET) - 1, 0)][0]

    def epochs_between(self, start_offset: int, end_offset: int) -> tuple[tuple[int, int], ...]:
        """Returns the (leader epoch, start offset) pairs that cover the offsets from `start_offset` up to but excluding
        `end_offset`.
        """
        first = max(bisect_right(self.epochs, start_offset, key=_START_OFFSET) - 1, 0)
        later = [(epoch, offset) for epoch, offset in self.epochs[first + 1 :] if offset < end_offset]
        return ((self.epochs[first][0], start_offset), *later)

    def includes(self, segment: RemoteSegment) -> bool:
        """Whether all records of the remote segment belong to this log's history."""
        return self.epoch_at(segment.end_offset) == segment.last_epoch

    def common_end(self, segment: RemoteSegment) -> int:
        """Returns the offset up to which the remote segment has the same records as this log (exclusive).

        If they share no record, the result is the segment's start offset.
        """
        segment_end = segment.end_offset + 1
        for epoch, start_offset in reversed(segment.leader_epochs):
            slot = bisect_left(self.epochs, epoch, key=_EPOCH)
            if slot < len(self.epochs) and self.epochs[slot][0] == epoch:
                log_end = self.epochs[slot + 1][1] if slot + 1 < len(self.epochs) else self.end_offset
                if min(segment_end, log_end) > start_offset:
                    return min(segment_end, log_end)
            segment_end = start_offset
        return segment.start_offset


class RemotePartition:
    """One partition's segments in remote storage, including those that are still being uploaded or deleted."""

    __slots__ = (
        "_longest",
        "_with_aborts",
        "by_id",
        "copying",
        "deleting",
        "deleting_bytes",
        "finished",
        "finished_bytes",
    )

    def __init__(self) -> None:
        self.by_id: dict[Uuid, RemoteSegment] = {}
        self.copying: dict[Uuid, RemoteSegment] = {}
        self.deleting: dict[Uuid, RemoteSegment] = {}
        self.deleting_bytes = 0
        self.finished: list[RemoteSegment] = []
        """The remote segments that are completely uploaded, and so can be read. They are sorted by end offset."""
        self.finished_bytes = 0
        self._with_aborts: list[RemoteSegment] = []
        """The completely uploaded segments that may have abort markers, sorted by start offset."""
        self._longest = 0
        """An upper bound on the number of offsets in any completely uploaded segment. A search by offset uses it to
        stop early.
        """

    def apply(self, event: SegmentEvent) -> bool:
        """Applies a segment's metadata event.

        Returns False if the event changes nothing, because it is a duplicate, arrives too late, or is an invalid state
        transition.
        """
        known = self.by_id.get(event.id)
        if not isinstance(event, SegmentUpdate):
            if known is not None or event.state is not SegmentState.COPY_STARTED:
                return False
            self._add(event)
            return True
        if known is None or (known.state, event.state) not in _TRANSITIONS:
            return False
        self._remove(known)
        if event.state is not SegmentState.DELETE_FINISHED:
            # A broker that took the copy for a failed one has not seen its custom metadata.
            custom = known.custom_metadata if event.custom_metadata is None else event.custom_metadata
            self._add(
                replace(
                    known,
                    state=event.state,
                    event_timestamp_ms=event.event_timestamp_ms,
                    custom_metadata=custom,
                    was_finished=known.was_finished or event.state is SegmentState.COPY_FINISHED,
                )
            )
        return True

    def _add(self, segment: RemoteSegment) -> None:
        self.by_id[segment.id] = segment
        if segment.state is SegmentState.COPY_FINISHED:
            insort(self.finished, segment, key=_END_OFFSET)
            self.finished_bytes += segment.size
            self._longest = max(self._longest, segment.end_offset - segment.start_offset)
            if not segment.is_txn_index_empty:
                insort(self._with_aborts, segment, key=_FIRST_OFFSET)
        elif segment.state is SegmentState.COPY_STARTED:
            self.copying[segment.id] = segment
        else:
            self.deleting[segment.id] = segment
            self.deleting_bytes += segment.size

    def _remove(self, segment: RemoteSegment) -> None:
        del self.by_id[segment.id]
        if segment.state is SegmentState.COPY_FINISHED:
            _remove_sorted(self.finished, segment, _END_OFFSET)
            self.finished_bytes -= segment.size
            if not segment.is_txn_index_empty:
                _remove_sorted(self._with_aborts, segment, _FIRST_OFFSET)
        elif segment.state is SegmentState.COPY_STARTED:
            del self.copying[segment.id]
        else:
            del self.deleting[segment.id]
            self.deleting_bytes -= segment.size

    def ending_from(self, offset: int) -> Iterator[RemoteSegment]:
        """Yields the completely uploaded segments that end at or after `offset`.

        Do not call `apply` on this partition during the iteration.
        """
        finished = self.finished
        for index in range(bisect_left(finished, offset, key=_END_OFFSET), len(finished)):
            yield finished[index]

    def with_aborts(self, start_offset: int, end_offset: int) -> list[RemoteSegment]:
        """Returns the remote segments that may have abort markers between the two offsets, sorted by start offset.

        The result may also include segments that end before `start_offset`.
        """
        segments = self._with_aborts
        first = bisect_left(segments, start_offset - self._longest, key=_FIRST_OFFSET)
        return segments[first : bisect_left(segments, end_offset, key=_FIRST_OFFSET)]

    def copies(self, offset: int, lineage: Lineage) -> Iterator[RemoteSegment]:
        """Yields the completely uploaded remote segments that contain a log's record at `offset`. `lineage` has that
        log's leader epochs.

        A segment qualifies if it has the same leader epoch at `offset` as the log. It may still differ from the log at
        later offsets; `Lineage.common_end` says where.
        """
        epoch = lineage.epoch_at(offset)
        for segment in self.ending_from(offset):
            if segment.end_offset - self._longest > offset:
                break
            if segment.start_offset <= offset and segment.epoch_at(offset) == epoch:
                yield segment

    def drop_replaced_copies(self, is_damaged: Callable[[RemoteSegment], object]) -> None:
        """Forgets each damaged remote segment that another upload has replaced.

        A segment counts as replaced if its first record and its last record can each be found in another segment.
        """
        for segment in self.finished.copy():
            lineage = Lineage(segment.leader_epochs, segment.end_offset + 1)
            ends = segment.start_offset, segment.end_offset
            if all(len(list(self.copies(each, lineage))) > 1 for each in ends) and is_damaged(segment):
                self._remove(segment)

    def find(self, offset: int, lineage: Lineage) -> RemoteSegment | None:
        return next(self.copies(offset, lineage), None)

    def copied_end(self, offset: int, lineage: Lineage, limit: int, skipped: Container[Uuid] = ()) -> int:
        """Searches forward from `offset`, and returns the first offset that is not in any remote segment. The search
        ends early once it has passed the offset `limit`.

        A remote segment counts only if all of these hold:

        - Its upload is complete.
        - Its id is not in `skipped`.
        - All of its records belong to this log, according to the log's leader epochs (`lineage`).

        The last rule exists because a new follower starts its local log at the end of a remote segment. If the segment
        ended with records that the log does not have, the follower would continue from the wrong history.
        """
        for segment in self.ending_from(offset):
            if offset > limit or segment.end_offset - self._longest > offset:
                break
            is_next = segment.start_offset <= offset <= segment.end_offset
            if is_next and lineage.includes(segment) and segment.id not in skipped:
                offset = segment.end_offset + 1
        return offset


def _remove_sorted(segments: list[RemoteSegment], segment: RemoteSegment, key: Callable[[RemoteSegment], int]) -> None:
    index = bisect_left(segments, key(segment), key=key)
    while segments[index] is not segment:
        index += 1
    del segments[index]


class RemoteLogState:
    def __init__(self) -> None:
        self.partitions: dict[PartitionKey, RemotePartition] = {}
        """The remote segments of each partition that has any."""
        self.deleted_ends: dict[PartitionKey, int] = {}
        """For each partition, the end offset of the last completely uploaded segment that a leader has deleted from
        remote storage.

        The log start offset is at least this high.
        """

    def partition(self, topic_id: Uuid, partition: int) -> RemotePartition:
        """Returns the partition's current state. The result may go out of date when the next event is applied, so do
        not keep it.
        """
        return self.partitions.get((topic_id, partition)) or RemotePartition()

    def apply(self, event: SegmentEvent) -> bool:
        key = event.topic_id, event.partition
        partition = self.partitions.get(key)
        if partition is None:
            partition = self.partitions[key] = RemotePartition()
        known = partition.by_id.get(event.id)
        is_applied = partition.apply(event)
        if is_applied and known is not None and known.state is SegmentState.COPY_FINISHED:
            self.deleted_ends[key] = max(self.deleted_ends.get(key, 0), known.end_offset + 1)
        if not partition.by_id:
            del self.partitions[key]
        return is_applied
