"""Finds the remote segment after which the ranges of a tiered partition continue. Pure."""

from __future__ import annotations

from protocol.errors import DecodeError
from storage.backup.points import PartitionBackup
from storage.checkpoints import decode_leader_epochs
from storage.producer_entry import ProducerStateEntry
from storage.producer_snapshot import decode_snapshot
from storage.remote.errors import CorruptObjectError
from storage.remote.partition_state import Lineage, RemotePartition
from storage.remote.segment_format import INDEXES_SUFFIX, SegmentIndexes, segment_name
from storage.remote.segment_metadata import RemoteSegment


def last_remote_segment(remote: RemotePartition, backup: PartitionBackup) -> RemoteSegment | None:
    offset = backup.tiered_end_offset - 1
    # After an unclean election the segments of the former leader remain for a while, with lower epochs.
    return max(
        (
            each
            for each in remote.ending_from(offset)
            if each.start_offset <= offset and each.end_offset < backup.end_offset
        ),
        key=lambda each: (each.epoch_at(offset), -each.end_offset),
        default=None,
    )


def state_at_end(segment: RemoteSegment, indexes: SegmentIndexes) -> tuple[Lineage, list[ProducerStateEntry]]:
    """Returns the leader epochs and the producers with which a log continues after this segment. Raises
    CorruptObjectError."""
    name = f"{segment_name(segment)}{INDEXES_SUFFIX}"
    try:
        lineage = Lineage(decode_leader_epochs(indexes.leader_epochs), segment.end_offset + 1)
        producers = decode_snapshot(indexes.producer_snapshot) if indexes.producer_snapshot else []
    except DecodeError as error:
        raise CorruptObjectError(f"{name} is damaged: {error}") from None
    if lineage.epochs and not lineage.includes(segment):
        raise CorruptObjectError(f"{name} has the leader epochs of another log")
    return lineage, producers
