"""Writes what a year leaves behind into the directory of a node.

    history        full segments of small batches from idempotent producers; the partitions share them by hard links
    small          many small segments and leader epochs
    table          many keys, a tenth of them twice
    transactions   one aborted transaction from each of many producers, which have expired
    archive        for tiered storage: short segments with as many index entries as full ones

The logs are written by the storage code itself, so they have real indexes and producer snapshots.
"""

from __future__ import annotations

import os
import shutil
import struct
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from bench.aged.node import Node
from broker.environment.time_slicing import portions
from protocol.ids import TopicPartition, Uuid
from protocol.metadata.serde import encode_record
from protocol.metadata.topics import PartitionChangeRecord
from protocol.records.batch import ATTRIBUTES_POSITION, iter_batches
from protocol.records.builder import build_batch, build_end_transaction_marker
from protocol.records.control import EndTransactionMarker
from protocol.records.crc import crc32c
from protocol.records.record import Record
from storage.files import DiskFiles
from storage.log import Log
from storage.log_config import LogConfig
from storage.segment import LOG
from tests.kafka.conformance.inventory import codes
from tests.support.waiting import wait_until

YEAR_MS: Final = 365 * 86_400_000
START_MS: Final = int(time.time() * 1000) - YEAR_MS
"""A record's timestamp is this plus its offset."""
SMALL_SEGMENT_BATCHES: Final = 20
KEYS_PER_BATCH: Final = 500
_SMALL_BATCH: Final = bytes(build_batch([Record(0, 0, b"key", bytes(200))]))
BATCH_BYTES: Final = len(_SMALL_BATCH)
_PREFIX: Final = struct.Struct(">qiibI")
_TIMES_AND_PRODUCER: Final = struct.Struct(">qqqhi")
_TIMES_POSITION: Final = 27


@dataclass(frozen=True)
class Sizes:
    segment_bytes: int = 10**9
    index_interval_bytes: int = 4096
    partitions: int = 200
    """Each has two and a half segments. In every tenth the last is active, and so is read by a recovery."""
    small_segments: int = 10_000
    keys: int = 10_000_000
    producers: int = 100_000
    epochs: int = 5000
    groups: int = 3000
    tiered_partitions: int = 30

    def tenth(self) -> Sizes:
        counts = "partitions", "small_segments", "keys", "producers", "epochs", "groups", "tiered_partitions"
        return replace(self, **{name: getattr(self, name) // 10 for name in counts})

    @property
    def history_batches(self) -> int:
        return self.segment_bytes * 5 // 2 // BATCH_BYTES

    @property
    def archive_batches(self) -> int:
        return self.segment_bytes // max(self.index_interval_bytes, BATCH_BYTES)


def generate(node: Node, sizes: Sizes) -> None:
    """Leaves the node stopped."""
    node.start()
    node.commands.text(f"topic create history -p {sizes.partitions}")
    node.commands.text(f"topic alter history -c index.interval.bytes={sizes.index_interval_bytes}")
    node.commands.text(f"topic create archive -p {sizes.tiered_partitions}")
    node.commands.text("topic create small table transactions live -p 1")
    with node.connect() as client:
        small_id = Uuid(client.await_topic("small"))
        client.await_topic("live")
    node.stop()

    _write_history(node, sizes)
    archive = _open(node, "archive", index_interval_bytes=1)
    _append(archive, _small_batches(range(sizes.archive_batches)))
    _close(archive, rolls=True)
    _share(node, "archive", range(1, sizes.tiered_partitions))
    _write_small_segments(node, sizes)
    _raise_leader_epoch(node, small_id, sizes.epochs)
    table = _open(node, "table", segment_bytes=sizes.segment_bytes // 10)
    _append(table, _keyed_batches(sizes.keys), 10)
    _close(table, rolls=True)
    transactions = _open(node, "transactions", segment_bytes=2 << 20)
    _append(transactions, _aborted_transactions(sizes.producers), 100)
    _close(transactions, rolls=False)

    node.start()
    _commit_offsets(node, sizes)
    node.stop()


def _open(node: Node, topic: str, *, segment_bytes: int = 1 << 30, index_interval_bytes: int = 4096) -> Log:
    config = LogConfig(segment_bytes=segment_bytes, index_interval_bytes=index_interval_bytes)
    folder = str(node.data / f"{topic}-0")
    return Log.open(_UnsyncedFiles(), folder, TopicPartition(topic, 0), config, now_ms=START_MS, clean_shutdown=True)


class _UnsyncedFiles(DiskFiles):
    def sync_file(self, path: str) -> None:
        """Syncing tens of thousands of indexes one by one would take most of the time."""


def _append(log: Log, batches: Iterable[bytes], at_once: int = 1000) -> None:
    for some in portions(batches, at_once):
        log.append_as_follower(b"".join(some), leader_epoch=2**31 - 1, now_ms=START_MS)
        log.update_high_watermark(log.log_end_offset)


def _close(log: Log, *, rolls: bool) -> None:
    if rolls:
        log.roll(START_MS)
    log.close(START_MS)


def _share(node: Node, topic: str, partitions: Iterable[int]) -> None:
    """Gives the partitions the files of partition 0. A node writes to the last segment's indexes, so those are copied.
    No task appends to these topics."""
    paths = sorted((node.data / f"{topic}-0").iterdir())
    active = max(each.stem for each in paths if each.suffix == LOG)
    for partition in partitions:
        for path in paths:
            target = node.data / f"{topic}-{partition}" / path.name
            target.unlink(missing_ok=True)
            is_shared = path.stat().st_size and (path.stem < active or path.suffix == LOG)
            (os.link if is_shared else shutil.copyfile)(path, target)


def _finish(batch: bytearray, offset: int, leader_epoch: int) -> bytes:
    _PREFIX.pack_into(batch, 0, offset, len(batch) - 12, leader_epoch, 2, crc32c(batch[ATTRIBUTES_POSITION:]))
    return bytes(batch)


def _small_batches(offsets: range, leader_epoch: int = 0) -> Iterator[bytes]:
    batch = bytearray(_SMALL_BATCH)
    for offset in offsets:
        timestamp = START_MS + offset
        _TIMES_AND_PRODUCER.pack_into(batch, _TIMES_POSITION, timestamp, timestamp, 10**9 + offset % 3, 0, offset // 3)
        yield _finish(batch, offset, leader_epoch)


def _write_history(node: Node, sizes: Sizes) -> None:
    log = _open(node, "history", segment_bytes=sizes.segment_bytes, index_interval_bytes=sizes.index_interval_bytes)
    _append(log, _small_batches(range(sizes.history_batches)))
    _close(log, rolls=False)
    _share(node, "history", range(1, sizes.partitions, 10))
    _close(_open(node, "history"), rolls=True)
    _share(node, "history", (each for each in range(1, sizes.partitions) if each % 10 != 1))


def _write_small_segments(node: Node, sizes: Sizes) -> None:
    log = _open(node, "small")
    for number in range(sizes.small_segments):
        log.roll(START_MS)
        offsets = range(log.log_end_offset, log.log_end_offset + SMALL_SEGMENT_BATCHES)
        _append(log, _small_batches(offsets, number * sizes.epochs // sizes.small_segments))
    _close(log, rolls=False)


def _raise_leader_epoch(node: Node, topic_id: Uuid, elections: int) -> None:
    """Appends that many elections of partition 0 to the metadata log."""
    path = max((node.data / "__cluster_metadata-0").glob(f"*{LOG}"))
    *_, last = iter_batches(path.read_bytes())
    value = encode_record(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1), 0)
    records = [Record(last.next_offset + each, last.max_timestamp, None, value) for each in range(elections)]
    with path.open("ab") as file:
        file.write(build_batch(records, partition_leader_epoch=last.partition_leader_epoch))


def _keyed_batches(keys: int) -> Iterator[bytes]:
    prefix = b"########"
    records = [Record(each, START_MS, prefix + b"%03d" % each, b"a small value") for each in range(KEYS_PER_BATCH)]
    template = bytearray(build_batch(records))
    distinct = keys // KEYS_PER_BATCH
    for number in range(distinct * 11 // 10):
        yield _finish(template.replace(prefix, b"%08d" % (number % distinct)), number * KEYS_PER_BATCH, 0)


def _aborted_transactions(count: int) -> Iterator[bytes]:
    for offset in range(0, 2 * count, 2):
        producer_id = 10**6 + offset
        record = Record(offset, START_MS + offset, None, bytes(100))
        yield build_batch(
            [record],
            producer_id=producer_id,
            producer_epoch=0,
            base_sequence=0,
            is_transactional=True,
            partition_leader_epoch=0,
        )
        yield build_end_transaction_marker(
            EndTransactionMarker(False, 0),
            timestamp=record.timestamp + 1,
            producer_id=producer_id,
            producer_epoch=0,
            base_offset=offset + 1,
            partition_leader_epoch=0,
        )


def _commit_offsets(node: Node, sizes: Sizes) -> None:
    offsets = [{"partition_index": each, "committed_offset": 1} for each in range(min(10, sizes.partitions))]
    topics = [{"name": "history", "partitions": offsets}]
    with node.connect() as client:
        client.quietly("FindCoordinator", key_type=0, coordinator_keys=["any"])

        def commit(group: str) -> None:
            wait_until(lambda: not any(codes(client.quietly("OffsetCommit", 8, group_id=group, topics=topics))))

        for number in range(sizes.groups):
            commit(f"group-{number}")
