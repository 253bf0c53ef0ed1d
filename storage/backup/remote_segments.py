"""Finds the remote segment after which the ranges of a tiered partition continue. Pure."""

from __future__ import annotations

from storage.backup.points import PartitionBackup
from storage.remote.partition_state import RemotePartition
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
