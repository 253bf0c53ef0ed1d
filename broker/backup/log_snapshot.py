"""A log as it was at a cut, and the pieces of its files that hold a span of offsets."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec

from broker.backup.messages import Position
from broker.replication.replica import Replica
from storage.backup.data_objects import RANGE_BYTES_MAX
from storage.backup.points import PartitionKey
from storage.files import File
from storage.log import Log
from storage.readable_log import floor_of
from storage.segment import Segment


class Piece(NamedTuple):
    """The batches of one segment from the end of the previous piece up to `end_offset`."""

    end_offset: int
    file: File
    position: int
    size: int


class LogSnapshot(msgspec.Struct, frozen=True, gc=False):
    """The segments are those of the cut: later compaction may remove records in favour of ones after the cut.

    A cut takes one for each partition in a single loop iteration, so `of` only copies references.
    """

    replica: Replica
    log: Log
    leader_epoch: int
    log_start_offset: int
    tiered_end_offset: int
    end_offset: int
    segments: Sequence[Segment]
    truncations: int

    @classmethod
    def of(cls, replica: Replica, leader_epoch: int, end_offset: int) -> LogSnapshot:
        log = replica.log
        tiered_end = log.tiered_end_offset if log.config.is_tiered else -1
        return cls(
            replica, log, leader_epoch, log.log_start_offset, tiered_end, end_offset, log.segments, log.truncations
        )

    @property
    def key(self) -> PartitionKey:
        return self.replica.topic_id, self.replica.topic_partition.partition

    def position(self) -> Position:
        log, local_start = self.log, max(self.log_start_offset, self.segments[0].base_offset)
        start_offset, tiered_end, clean_offset, size = local_start, -1, -1, 0
        if self.tiered_end_offset >= 0:
            start_offset = self.log_start_offset
            tiered_end = min(max(self.tiered_end_offset, local_start), self.end_offset)
        if log.config.is_compacted or log.first_dirty_offset is not None:
            clean_offset, size = log.first_dirty_offset or 0, sum(each.size for each in self.segments)
        return Position(self.key, self.leader_epoch, start_offset, self.end_offset, tiered_end, clean_offset, size)

    @property
    def is_valid(self) -> bool:
        """Whether all that was read from the segments until now is as it was at the cut."""
        return self.log is self.replica.log and self.log.truncations == self.truncations and not self.replica.is_stopped

    def epoch_at(self, offset: int) -> int:
        epoch = self.log.leader_epochs.epoch_for_offset(offset)
        return -1 if epoch is None else epoch

    def divergence(self, last_offset: int, last_epoch: int) -> int:
        """Compares the log with a backup that ends with this offset and epoch. Returns -1 if the log continues it, and
        otherwise an offset from which on they differ."""
        end_offset = self.end_offset
        if last_offset < end_offset and self.epoch_at(last_offset) == last_epoch:
            return -1
        return max(min(self.log.end_offset_for_epoch(last_epoch).offset, last_offset, end_offset), 0)

    def pieces(self, start_offset: int, end_offset: int) -> Iterator[Piece]:
        """Yields pieces of whole batches, none of them empty. It blocks, and raises OSError or ApiError."""
        segments = self.segments
        for number in range(floor_of(segments, start_offset), len(segments)):
            segment = segments[number]
            if segment.base_offset >= end_offset:
                return
            following = segments[number + 1].base_offset if number + 1 < len(segments) else end_offset + 1
            position = segment.position_of(start_offset) if start_offset > segment.base_offset else 0
            end = segment.size if following <= end_offset else segment.position_of(end_offset)
            while end - position > RANGE_BYTES_MAX:
                offset = segment.offset_index.upper_bound_offset(position + RANGE_BYTES_MAX)
                batch = None if offset is None else segment.find(offset)
                if batch is None or not position < batch.position < end:
                    break
                yield Piece(batch.base_offset, segment.file(), position, batch.position - position)
                position = batch.position
            if position < end:
                yield Piece(min(following, end_offset), segment.file(), position, end - position)
