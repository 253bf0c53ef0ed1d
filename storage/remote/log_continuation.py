"""Lets an empty local log continue at the offset where the partition's records in remote storage end.

This module finds the last remote segment, and checks that segment for damage. It then reads the leader epochs and the
producer state at that segment's end.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from protocol.errors import DecodeError
from storage.checkpoints import decode_leader_epochs
from storage.files import File
from storage.producer_entry import ProducerStateEntry
from storage.producer_snapshot import decode_snapshot
from storage.remote.errors import CorruptObjectError, DamagedCopyError
from storage.remote.object_store import ObjectStore
from storage.remote.partition_state import Lineage, RemotePartition
from storage.remote.segment_format import INDEXES_SUFFIX, KeyPair, SegmentIndexes, segment_name
from storage.remote.segment_jobs import FetchIndexes, VerifySegment
from storage.remote.segment_metadata import RemoteSegment


def last_remote_segment(remote: RemotePartition, offset: int, log_end_offset: int) -> RemoteSegment | None:
    """Returns the remote segment after which a local log can continue, or None if there is none.

    `offset` is the last offset that the log needs from remote storage. A segment qualifies if it contains `offset` and
    ends before `log_end_offset`. If several qualify, the one with the highest leader epoch at `offset` is chosen.
    """
    # After an unclean election the segments of the former leader remain for a while, with lower epochs.
    return max(
        (
            each
            for each in remote.ending_from(offset)
            if each.start_offset <= offset and each.end_offset < log_end_offset
        ),
        key=lambda each: (each.epoch_at(offset), -each.end_offset),
        default=None,
    )


def state_at_end(segment: RemoteSegment, indexes: SegmentIndexes) -> tuple[Lineage, list[ProducerStateEntry]]:
    """Returns the leader epochs and the producer state at the end of a remote segment.

    A local log needs both to continue after that segment. Raises CorruptObjectError if they are damaged, or belong to
    another log.
    """
    name = f"{segment_name(segment)}{INDEXES_SUFFIX}"
    try:
        lineage = Lineage(decode_leader_epochs(indexes.leader_epochs), segment.end_offset + 1)
        producers = decode_snapshot(indexes.producer_snapshot) if indexes.producer_snapshot else []
    except DecodeError as error:
        raise CorruptObjectError(f"{name} is damaged: {error}") from None
    if lineage.epochs and not lineage.includes(segment):
        raise CorruptObjectError(f"{name} has the leader epochs of another log")
    return lineage, producers


@dataclass(frozen=True, slots=True)
class FindCopyDamage:
    """A job that reads a remote segment from the object store, and checks the segment for damage.

    The segment must be readable. Its leader epochs and producer snapshot must be valid too, because a local log needs
    them to continue after the segment.

    The job returns a description of the problem, or an empty string.
    """

    segment: RemoteSegment
    key_pairs: tuple[KeyPair, ...]

    def run(self, store: ObjectStore, files: Sequence[File] = ()) -> str:
        try:
            VerifySegment(self.segment, self.key_pairs).run(store, files)
            state_at_end(self.segment, FetchIndexes(self.segment, self.key_pairs).run(store, files))
        except DamagedCopyError as error:
            return str(error)
        return ""
