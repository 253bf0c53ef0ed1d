"""Reads compacted logs from disk, whether Apache Kafka or Barnabas compacted them."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from pathlib import Path
from typing import Final

from protocol import ids
from protocol.records.batch import iter_batches
from protocol.records.record import Record
from storage.checkpoints import CLEANER_OFFSET_CHECKPOINT, decode_offsets
from tests.support.waiting import wait_until

QUICK_CLEANER: Final = {"log.cleaner.backoff.ms": "100"}
SMALL_SEGMENTS: Final = {"internal.segment.bytes": "4000", "min.cleanable.dirty.ratio": "0.0001"}


def segments_of(data: Path, topic: str) -> list[Path]:
    return sorted((data / f"{topic}-0").glob("*.log"))


def records_of(segments: Iterable[Path]) -> list[Record]:
    batches = (batch for path in segments for batch in iter_batches(path.read_bytes()))
    return [record for batch in batches if not batch.is_control for record in batch.records()]


def await_cleaned(data: Path, *topics: str) -> None:
    """Waits until the cleaner has nothing left to do."""
    for topic in topics:
        wait_until(partial(is_clean, data, topic), f"{topic} is cleaned")
        keys = [each.key for each in records_of(segments_of(data, topic)[:-1])]
        assert keys and len(keys) == len(set(keys)), f"{topic} has old records"


def is_clean(data: Path, topic: str) -> bool:
    segments = segments_of(data, topic)
    try:
        cleaned = decode_offsets((data / CLEANER_OFFSET_CHECKPOINT).read_bytes())
    except FileNotFoundError:
        return False
    return len(segments) > 1 and cleaned.get(ids.TopicPartition(topic, 0)) == int(segments[-1].stem)
