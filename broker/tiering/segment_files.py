"""Collects the data that is uploaded to remote storage together with a closed segment. The functions block on the disk,
and may run on any thread.

The indexes are taken from the `Segment` object, because the index files are incomplete until the next flush.

The upload also needs the producer snapshot at the segment's end. That file may be missing or torn, for example after a
crash. This module then rebuilds the snapshot from an earlier snapshot and the batches after it. Apache Kafka instead
stops uploading the partition for good.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from broker.environment.time_slicing import portions
from protocol.errors import DecodeError
from protocol.records.builder import build_batch
from protocol.records.record import NO_TIMESTAMP
from storage import transaction_index
from storage.checkpoints import EpochEntry, encode_leader_epochs
from storage.files import File
from storage.log import Log
from storage.producer_entry import ProducerStateEntry
from storage.producer_snapshot import decode_snapshot, encode_snapshot
from storage.producer_state import ProducerState
from storage.recovery import replay
from storage.remote.partition_state import Lineage
from storage.remote.segment_format import SegmentIndexes
from storage.segment import Segment

_REPLAYED_AT_ONCE: Final = 64


class SegmentFiles(NamedTuple):
    source: File | bytes
    size: int
    indexes: SegmentIndexes
    max_timestamp_ms: int


class KnownProducers(NamedTuple):
    """An in-memory copy of the producer snapshot that was last uploaded to remote storage. `offset` is the end offset
    of the segment that was uploaded with the snapshot.

    Every segment is uploaded with the producer snapshot for the segment's end offset. If a snapshot file is missing,
    the snapshot is rebuilt by replaying the batches since an earlier snapshot. With the in-memory copy, only one
    segment has to be replayed. Without it, each replay would start at the last snapshot file that exists, and
    rebuilding many snapshots in a row would take quadratic time.
    """

    offset: int
    snapshot: bytes


def collect_files(
    log: Log, segments: Sequence[Segment], lineage: Lineage, known: KnownProducers | None
) -> SegmentFiles:
    """Collects the data and indexes to upload for one segment, `segments[-2]`.

    `segments` are the log's segments, from its first one up to the one that follows the segment to upload. The earlier
    segments are needed if a missing producer snapshot must be rebuilt.
    """
    segment, end_offset = segments[-2], segments[-1].base_offset
    producers = _producers_at_end(log, segments, known)
    epochs = lineage.epochs_between(min(lineage.epochs[0][1], segment.base_offset), end_offset)
    largest_timestamp = segment.checked_largest_timestamp()  # It may rebuild the indexes.
    offset_index, time_index = segment.read_indexes()
    indexes = SegmentIndexes(
        offset=offset_index.encode(),
        timestamp=time_index.encode(),
        producer_snapshot=encode_snapshot(producers),
        leader_epochs=encode_leader_epochs([EpochEntry(*each) for each in epochs]),
        transaction=transaction_index.encode(segment.aborted) or None,
    )
    if segment.size:
        return SegmentFiles(segment.file(), segment.size, indexes, largest_timestamp)
    # Compaction has emptied it, and Apache Kafka cannot read past an empty object. Its own cleaner leaves such a batch.
    last_offset = end_offset - 1
    batch = build_batch(
        (),
        base_offset=last_offset,
        last_offset=last_offset,
        max_timestamp=NO_TIMESTAMP,
        partition_leader_epoch=epochs[-1][0],
    )
    return SegmentFiles(bytes(batch), len(batch), indexes, NO_TIMESTAMP)


def _producers_at_end(
    log: Log, segments: Sequence[Segment], known: KnownProducers | None
) -> Sequence[ProducerStateEntry]:
    first = len(segments) - 1
    entries = _read_snapshot(log, segments[first].base_offset, known)
    if entries is not None:
        return entries
    while entries is None and first > 0:
        first -= 1
        entries = _read_snapshot(log, segments[first].base_offset, known)
    state = ProducerState(log.files, log.directory, is_new=True)
    for entry in entries or ():
        state.load_entry(entry)
    for segment in segments[first:-1]:
        for batches in portions((each for each in segment.batches(0) if each.has_producer_id), _REPLAYED_AT_ONCE):
            replay(state, batches, [], segment.modified_ms())
    return list(state.producers.values())


def _read_snapshot(log: Log, offset: int, known: KnownProducers | None) -> Sequence[ProducerStateEntry] | None:
    with suppress(FileNotFoundError, DecodeError):
        return log.producer_state.snapshots.read(offset)
    return decode_snapshot(known.snapshot) if known is not None and known.offset == offset else None
