"""Snapshots of logs for a backup point. Given a range of offsets, a snapshot also finds the matching bytes in the
segment files.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

import msgspec

from broker.backup.messages import Position
from broker.replication.replica import Replica
from protocol.errors import ApiError
from storage.backup.data_objects import RANGE_BYTES_MAX
from storage.backup.points import Gap, PartitionKey
from storage.batch_search import BatchLocation
from storage.files import File
from storage.log import Log
from storage.log_config import LogConfig
from storage.readable_log import floor_of
from storage.segment import Segment


class Piece(NamedTuple):
    """A byte range of a segment file that holds whole batches.

    A piece covers the log offsets from the `end_offset` of the previous piece up to its own `end_offset`.
    """

    end_offset: int
    file: File
    position: int
    size: int


class LogSnapshot(msgspec.Struct, frozen=True, gc=False):
    """A log's offsets and list of segments at the *cut*: the instant whose state is saved in a backup point.

    The records are uploaded some time after the cut, and compaction may run in between. Suppose that a key has one
    record before the cut, and a newer record after the cut. Compaction removes the older record, and the backup point
    excludes the newer record. The key would be missing from the backup point. To prevent that, the snapshot keeps the
    segments as they were at the cut.

    All snapshots of a cut are taken in one iteration of the event loop. So `LogSnapshot.of` has to be fast, and only
    copies references. A snapshot is reused for later cuts while all its fields still match the log (position_table.py).
    The result of the method `position` must therefore depend only on these fields.
    """

    replica: Replica
    log: Log
    leader_epoch: int
    log_start_offset: int
    tiered_end_offset: int
    end_offset: int
    segments: Sequence[Segment]
    truncations: int
    config: LogConfig
    first_dirty_offset: int | None
    log_end_offset: int
    """The log end offset when the snapshot was taken.

    A snapshot is reused only while its fields match the log, and must not be reused after an append. Every append
    changes the log end offset, so comparing this field detects appends.
    """

    @classmethod
    def of(cls, replica: Replica, leader_epoch: int, end_offset: int) -> LogSnapshot:
        log = replica.log
        return cls(
            replica,
            log,
            leader_epoch,
            log.log_start_offset,
            log.tiered_end_offset,
            end_offset,
            log.segments,
            log.truncations,
            log.config,
            log.first_dirty_offset,
            log.log_end_offset,
        )

    @property
    def key(self) -> PartitionKey:
        return self.replica.topic_id, self.replica.topic_partition.partition

    def position(self) -> Position:
        local_start = max(self.log_start_offset, self.segments[0].base_offset)
        start_offset, tiered_end, clean_offset, size, committed = local_start, -1, -1, 0, -1
        if self.config.is_tiered:
            start_offset = self.log_start_offset
            tiered_end = min(max(self.tiered_end_offset, local_start), self.end_offset)
        if self.config.is_compacted or self.first_dirty_offset is not None:
            clean_offset, size = self.first_dirty_offset or 0, sum(each.size for each in self.segments)
            with suppress(OSError, ApiError):
                committed = self._bytes_before(self.end_offset) - self._bytes_before(local_start)
        offsets = start_offset, self.end_offset, tiered_end, clean_offset
        return Position(self.key, self.leader_epoch, *offsets, size, committed, local_start if tiered_end >= 0 else -1)

    def _bytes_before(self, offset: int) -> int:
        """Returns the total size in bytes of the log's batches before `offset`. Raises BlockingIOError instead of
        waiting for the disk.
        """
        number = floor_of(self.segments, offset)
        segment, size = self.segments[number], sum(each.size for each in self.segments[:number])
        if offset <= segment.base_offset:
            return size
        return size + (segment.size if offset == self.log.log_end_offset else segment.position_of(offset, wait=False))

    @property
    def is_valid(self) -> bool:
        """Whether the snapshot is still usable: the log has not been truncated, replaced or stopped since the snapshot
        was taken."""
        return self.log is self.replica.log and self.log.truncations == self.truncations and not self.replica.is_stopped

    def epoch_at(self, offset: int) -> int:
        epoch = self.log.leader_epochs.epoch_for_offset(offset)
        return -1 if epoch is None else epoch

    def divergence(self, last_offset: int, last_epoch: int) -> int:
        """Returns the offset from which the log may differ from its backup, or -1 if the two agree.

        `last_offset` and `last_epoch` are the offset and leader epoch of the backup's last record.
        """
        end_offset = self.end_offset
        if last_offset < end_offset and self.epoch_at(last_offset) == last_epoch:
            return -1
        return max(min(self.log.end_offset_for_epoch(last_epoch).offset, last_offset, end_offset), 0)

    def lost_ranges(self, start_offset: int, end_offset: int) -> list[Gap]:
        """Returns the offset ranges whose records are lost and completely absent from the segment files.

        The backup must record lost records as gaps, or they would look as if compaction had removed them. An upload
        normally detects lost records by reading their damaged batch. In these ranges there is not even a damaged batch,
        so the upload needs this list.
        """
        return [
            Gap(max(hole.start_offset, start_offset), min(hole.end_offset, end_offset))
            for segment in self.segments
            for hole in segment.holes
            if hole.position == hole.end_position and start_offset < hole.end_offset and hole.start_offset < end_offset
        ]

    def pieces(self, start_offset: int, end_offset: int) -> Iterator[Piece]:
        """Yields the file ranges that hold the batches between two offsets. Blocks on the disk, and may raise
        OSError.
        """
        segments = self.segments
        for number in range(floor_of(segments, start_offset), len(segments)):
            segment = segments[number]
            if segment.base_offset >= end_offset:
                return
            following = segments[number + 1].base_offset if number + 1 < len(segments) else end_offset + 1
            position = _start_of(segment, start_offset) if start_offset > segment.base_offset else 0
            end = segment.size if following <= end_offset else _end_of(segment, end_offset)
            while (batch := _split_of(segment, position, end)) is not None and batch.base_offset < end_offset:
                yield Piece(batch.base_offset, segment.file(), position, batch.position - position)
                position = batch.position
            if position < end:
                yield Piece(min(following, end_offset), segment.file(), position, end - position)


# A damaged header misleads a search. These then go by the index, and batches.py drops what is too much.


def _start_of(segment: Segment, offset: int) -> int:
    try:
        return segment.position_of(offset)
    except ApiError:
        return segment.offset_index.lookup(offset)


def _end_of(segment: Segment, offset: int) -> int:
    size = segment.size
    with suppress(ApiError):
        batch = segment.find(offset)
        if batch is None or batch.base_offset == offset:
            return size if batch is None else batch.position
    position = segment.offset_index.upper_bound_position(offset)
    return size if position is None else min(position, size)


def _split_of(segment: Segment, position: int, end: int) -> BatchLocation | None:
    """Returns the batch at which to split a byte range of a segment file, if the range is larger than
    `RANGE_BYTES_MAX`.

    The range lies between the file positions `position` and `end`. Returns None if the range is small enough, or cannot
    be split.
    """
    at = position + RANGE_BYTES_MAX
    while at < end and (offset := segment.offset_index.upper_bound_offset(at)) is not None:
        at = max(at, segment.offset_index.lookup(offset))
        with suppress(ApiError):
            batch = segment.find(offset)
            if batch is not None and position < batch.position < end and batch.last_offset == offset:
                return batch
        at += 1
    return None
