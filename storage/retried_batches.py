"""Reads a producer's recent batches from the log, to recognize retries of batches that are not in the producer
snapshot.

A producer may have five unacknowledged batches when a node stops, and will then retry them all. But the snapshot
describes only the producer's last batch. Apache Kafka rejects a retry of any of the earlier four batches as out of
order. That error is fatal to librdkafka, and makes the Java producer write those batches again in a new epoch.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from protocol.errors import ApiError
from protocol.records.batch import RecordBatch
from protocol.records.record import NO_TIMESTAMP, SEQUENCE_MAX, decrement_sequence
from storage.producer_entry import BATCHES_RETAINED, BatchMetadata, ProducerStateEntry
from storage.readable_log import floor_of
from storage.segment import Segment

SEARCHED_BYTES_MAX: Final = 32 << 20
"""The maximum number of log bytes to search for the original of a retried batch.

A limit is needed because appends wait during the search. A short search is enough, because a producer's in-flight
batches lie close to each other in the log.
"""
BATCH_COST_BYTES: Final = 1024
"""A fixed cost per batch, in bytes, that counts toward the search limit SEARCHED_BYTES_MAX.

It stands for the work of decoding the batch, and so also bounds the time for a search through many small batches.
"""


def load_earlier_batches(entry: ProducerStateEntry, retry: RecordBatch, segments: Sequence[Segment]) -> None:
    """Finds a producer's earlier batches in the log and adds them to `entry`, so that `retry` can be recognized as a
    duplicate.

    The search goes backwards, and stops at the original of `retry` or when `entry` holds five batches. No part of the
    log is read twice.
    """

    def is_needed() -> bool:
        distance = decrement_sequence(entry.first_sequence, retry.base_sequence)
        return 0 < len(entry.batches) < BATCHES_RETAINED and 0 < distance < SEQUENCE_MAX // 2

    if retry.producer_epoch != entry.producer_epoch or not is_needed():
        return
    with suppress(ApiError):  # Damaged batches prove nothing, so the retry is refused.
        for batch in _read_backwards(segments, entry.batches[0].first_offset):
            if batch.producer_id != entry.producer_id:
                continue
            if batch.producer_epoch != entry.producer_epoch or batch.is_control or not batch.is_valid_crc():
                break
            found = BatchMetadata(batch.last_sequence, batch.last_offset, batch.last_offset_delta, batch.max_timestamp)
            entry.batches = (found, *entry.batches)
            if not is_needed():
                return
    entry.may_lack_batches = False


def find_timestamp(batch: BatchMetadata, segments: Sequence[Segment]) -> int:
    """Returns the timestamp of an appended batch, for the response to a producer that has sent the batch again.

    A producer snapshot does not store this timestamp. So if `batch` came from a snapshot, this function reads the log.
    It returns NO_TIMESTAMP if the batch is no longer there.
    """
    if batch.timestamp != NO_TIMESTAMP or batch.first_offset < segments[0].base_offset:
        return batch.timestamp
    segment = segments[floor_of(segments, batch.last_offset)]
    with suppress(ApiError):
        place = segment.find(batch.last_offset)
        if place is not None and place.last_offset == batch.last_offset:
            for stored in segment.batches(place.position, place.position + place.size):
                return stored.max_timestamp
    return NO_TIMESTAMP


def _read_backwards(segments: Sequence[Segment], end_offset: int) -> Iterator[RecordBatch]:
    searched = 0
    for segment in segments[floor_of(segments, end_offset) :: -1]:
        place = segment.find(end_offset)
        end = segment.size if place is None else place.position
        while end:
            start = segment.offset_index.position_before(end)
            searched += end - start
            if searched > SEARCHED_BYTES_MAX:
                return
            batches = list(segment.batches(start, end))
            searched += len(batches) * BATCH_COST_BYTES
            yield from reversed(batches)
            end = start
