"""The batches that the scenarios write, and the checks of the log files afterwards."""

from __future__ import annotations

import os
import random
import time
import zlib
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from bench.operations.subject import WrongResultError
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.waiting import poll

READ_BYTES: Final = 1 << 20


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def build_batches(
    producer_id: int, partitions: Sequence[TopicPartition], count: int, records: int, record_bytes: int
) -> Iterator[tuple[TopicPartition, bytes]]:
    """Yields `count` batches of a new idempotent producer, for each partition in turn."""
    rng, timestamp = random.Random(0), now_ms()
    content = [Record(offset, timestamp, None, rng.randbytes(record_bytes)) for offset in range(records)]
    for number in range(count):
        turn, index = divmod(number, len(partitions))
        batch = build_batch(content, producer_id=producer_id, producer_epoch=0, base_sequence=turn * records)
        yield partitions[index], batch


def _list_segments(data: Path, partition: TopicPartition) -> list[Path]:
    return sorted((data / f"{partition.topic}-{partition.partition}").glob("*.log"))


def _checksum(data: Path, partition: TopicPartition) -> tuple[int, int]:
    """Returns the log's size and CRC, which do not depend on where its segments were rolled."""
    size = crc = 0
    for segment in _list_segments(data, partition):
        with segment.open("rb") as file:
            while piece := file.read(READ_BYTES):
                size, crc = size + len(piece), zlib.crc32(piece, crc)
    return size, crc


def check_copies(leader: Path, follower: Path, partitions: Collection[TopicPartition]) -> None:
    for partition in partitions:
        original, copy = _checksum(leader, partition), _checksum(follower, partition)
        if original != copy or not original[0]:
            raise WrongResultError(f"{partition}: the leader's size and CRC are {original}, the follower's {copy}")


def check_offsets(data: Path, partition: TopicPartition, expected: Sequence[int]) -> None:
    found = [
        record.offset
        for segment in _list_segments(data, partition)
        for batch in iter_batches(segment.read_bytes())
        for record in batch.records()
    ]
    if found != list(expected):
        raise WrongResultError(f"{partition} has {len(found)} records, which are not the expected {len(expected)}")


def wait_until_removed(data: Path, prefix: str, *, may_be_renamed: bool = False) -> None:
    """Waits until no partition's folder starts with `prefix`. A broker renames a folder first, and deletes it later."""

    def count_folders() -> int:
        names = [name for name in os.listdir(data) if name.startswith(prefix)]
        return sum(not (may_be_renamed and name.endswith("-delete")) for name in names)

    poll(count_folders, lambda count: count == 0, f"the folders {prefix}* are removed")
