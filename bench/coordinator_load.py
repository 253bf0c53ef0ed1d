"""How long a coordinator takes to load its log, and the cost to the node.

    python -m bench.coordinator_load [--records N] [--groups N] [--rounds N] [--logs N ...]

The node runs alone in this process. Its log is filled with commits of the given number of groups, one per batch, in the
node's own encoding. Then the coordinator unloads the partition and loads it again. The output has the log's size; the
time and the loop thread's CPU time in the best round; the median of the rounds' longest loop iterations, in CPU time;
and the peak growth of the process's memory, in megabytes. All logs but one are a single segment that has not been
compacted yet.
"""

from __future__ import annotations

import argparse
import asyncio
import re
import statistics
import struct
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

from bench.in_process import Turns, created_topic, started_node
from broker.coordinator.groups.offset_records import OFFSET_COMMIT_VALUE_VERSION
from broker.coordinator.runtime.batches import batches_of
from broker.coordinator.runtime.shard import TransactionContext
from broker.coordinator.transactions.transaction import Transaction, TransactionState
from broker.coordinator.transactions.transaction_shard import record_of
from broker.node.node import Node
from protocol.coordinator.group import OffsetCommitKey, OffsetCommitValue
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.coordinator.serde import CoordinatorRecord
from protocol.records.builder import build_end_transaction_marker
from protocol.records.control import EndTransactionMarker

APPENDED_BYTES: Final = 1 << 20
SEGMENT_BYTES: Final = 1 << 30
"""One segment takes everything, and is not compacted before it is full."""
CLEANED_S: Final = 300
SETTINGS: Final = (
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "log.cleaner.backoff.ms=100",
    "log.initial.task.delay.ms=0",
)
USED_IN: Final = "orders"


def batch(record: CoordinatorRecord, now_ms: int, transaction: TransactionContext | None = None) -> bytes:
    ((_, data),) = batches_of([record], now_ms, 0, None, transaction)
    return data


def offset_record(number: int, now_ms: int) -> CoordinatorRecord:
    key = OffsetCommitKey(group=f"consumer-group-{number:05}", topic=USED_IN, partition=0)
    return CoordinatorRecord(
        key, OffsetCommitValue(offset=number, commit_timestamp=now_ms), OFFSET_COMMIT_VALUE_VERSION
    )


def commits(groups: int) -> Iterator[bytes]:
    now_ms = int(time.time() * 1000)
    for number in range(groups):
        yield batch(offset_record(number, now_ms), now_ms)


def commits_in_transactions(groups: int) -> Iterator[bytes]:
    now_ms = int(time.time() * 1000)
    marker = EndTransactionMarker(True, coordinator_epoch=0)
    for number in range(groups):
        yield batch(offset_record(number, now_ms), now_ms, TransactionContext(number, 0))
        yield build_end_transaction_marker(marker, timestamp=now_ms, producer_id=number, producer_epoch=0)


def states_of_transactions(ids: int) -> Iterator[bytes]:
    now_ms = int(time.time() * 1000)
    for number in range(ids):
        transaction = Transaction(
            transactional_id=f"transactional-id-{number:05}",
            producer_id=number,
            epoch=0,
            timeout_ms=60_000,
            state=TransactionState.COMPLETE_COMMIT,
            last_update_ms=now_ms,
        )
        yield batch(record_of(transaction, 2), now_ms)


class Log(NamedTuple):
    name: str
    topic: str
    make: Callable[[int], Iterator[bytes]]
    is_compacted: bool = False
    is_short: bool = False
    """Whether it has one record of each key only."""


LOGS: Final = (
    Log("commits, the last ones only", GROUP_METADATA_TOPIC, commits, is_short=True),
    Log("commits", GROUP_METADATA_TOPIC, commits),
    Log("the same, compacted", GROUP_METADATA_TOPIC, commits, is_compacted=True),
    Log("commits in transactions", GROUP_METADATA_TOPIC, commits_in_transactions),
    Log("transactional ids", TRANSACTION_STATE_TOPIC, states_of_transactions),
)


async def fill(node: Node, log: Log, records: int, groups: int) -> None:
    """Appends the records of all groups repeatedly. Only the offset differs, and no checksum covers it."""
    replica = node.broker.replicas.replica(log.topic, 0)
    epoch = struct.pack(">i", replica.state.leader_epoch)
    batches = [bytearray(each) for each in log.make(groups)]
    piece, offset = bytearray(), replica.log.log_end_offset

    def append() -> None:
        replica.log.append_as_follower(
            bytes(piece), leader_epoch=replica.state.leader_epoch, now_ms=int(time.time() * 1000)
        )
        piece.clear()

    for _ in range(records // len(batches)):
        for each in batches:
            each[:8] = struct.pack(">q", offset)
            each[12:16] = epoch
            piece += each
            offset += 1
        if len(piece) > APPENDED_BYTES:
            append()
            await asyncio.sleep(0)
    if piece:
        append()
    replica.log.advance_high_watermark(offset)


async def compact(node: Node, topic: str) -> None:
    partition_log = node.broker.replicas.replica(topic, 0).log
    partition_log.roll(int(time.time() * 1000))
    end_s = time.monotonic() + CLEANED_S
    while (partition_log.first_dirty_offset or 0) < partition_log.active.base_offset:
        assert time.monotonic() < end_s, "the log is not compacted"
        await asyncio.sleep(0.1)


def memory_mb(what: str) -> float:
    found = re.search(rf"{what}:\s+(\d+) kB", Path("/proc/self/status").read_text())
    assert found is not None
    return int(found[1]) / 1000


class Load(NamedTuple):
    seconds: float
    cpu_s: float
    longest_ms: float
    memory_mb: float


async def load(node: Node, topic: str, turns: Turns) -> Load:
    coordinator: Any = node.broker.groups if topic == GROUP_METADATA_TOPIC else node.broker.transactions
    leader_epoch = node.broker.replicas.replica(topic, 0).state.leader_epoch
    coordinator.on_resignation(0, None)
    await asyncio.sleep(0.5)
    Path("/proc/self/clear_refs").write_text("5")  # Resets the peak.
    before_mb = memory_mb("VmRSS")
    loads, turns.longest_s = coordinator.runtime_counters.loads, 0.0
    began_s, cpu_began_s = time.monotonic(), time.thread_time()
    coordinator.on_election(0, leader_epoch)
    while coordinator.runtime_counters.loads == loads:
        assert not coordinator.runtime_counters.load_failures
        await asyncio.sleep(0.001)
    seconds, cpu_s = time.monotonic() - began_s, time.thread_time() - cpu_began_s
    return Load(seconds, cpu_s, turns.longest_s * 1000, memory_mb("VmHWM") - before_mb)


async def measure(log: Log, directory: Path, records: int, groups: int, rounds: int, turns: Turns) -> None:
    node = await started_node(directory, SETTINGS)
    await created_topic(node, USED_IN)
    await created_topic(node, log.topic, {"cleanup.policy": "compact", "segment.bytes": str(SEGMENT_BYTES)})
    await fill(node, log, groups if log.is_short else records, groups)
    if log.is_compacted:
        await compact(node, log.topic)
    partition_log = node.broker.replicas.replica(log.topic, 0).log
    size = sum(segment.size for segment in partition_log.segments)
    loads = [await load(node, log.topic, turns) for _ in range(rounds)]
    sys.stdout.write(
        f"{log.name:30} {size / 1e6:8.1f} {partition_log.log_end_offset:10,}"
        f" {min(each.seconds for each in loads):8.3f} {min(each.cpu_s for each in loads):8.3f}"
        f" {statistics.median(each.longest_ms for each in loads):8.1f} {max(each.memory_mb for each in loads):8.0f}\n"
    )
    sys.stdout.flush()
    await node.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--groups", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--logs", nargs="+", type=int, choices=range(len(LOGS)), default=range(len(LOGS)), metavar="N")
    options = parser.parse_args()
    turns = Turns()
    sys.stdout.write(f"{'log':30} {'MB':>8} {'offsets':>10} {'s':>8} {'CPU s':>8} {'turn ms':>8} {'memory':>8}\n")
    for number in options.logs:
        with tempfile.TemporaryDirectory(prefix="coordinator-load-") as directory:
            work = measure(
                LOGS[number], Path(directory) / "data", options.records, options.groups, options.rounds, turns
            )
            asyncio.run(work)


if __name__ == "__main__":
    main()
