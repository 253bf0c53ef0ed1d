"""A transaction coordinator on a log in memory and in virtual time; markers are written when the test says so."""

from __future__ import annotations

import asyncio

from broker.coordinator.runtime.results import ResultOrFuture
from broker.coordinator.runtime.shard_context import ShardState
from broker.coordinator.transactions.pending_markers import PendingMarkers, report_written
from broker.coordinator.transactions.settings import TransactionSettings
from broker.coordinator.transactions.transaction import ProducerIdAndEpoch, Transaction
from broker.coordinator.transactions.transaction_coordinator import TransactionCoordinator
from broker.coordinator.transactions.transaction_shard import ProducerReply, TransactionShard
from broker.environment.refusals import PERIOD_S, RefusalTable
from broker.metadata.losses import Losses
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from protocol.coordinator.serde import TRANSACTION_RECORDS, CoordinatorRecord
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from tests.support.coordinator_log import MemoryLog, VirtualTime

PARTITION = TopicPartition(TRANSACTION_STATE_TOPIC, 0)
ID = "x"
FIRST_PRODUCER_ID = 1000
TIMEOUT_MS = 60_000
A, B, C = (TopicPartition("t", each) for each in range(3))


class Ids:
    def __init__(self) -> None:
        self.next = FIRST_PRODUCER_ID
        self.are_there = True

    def take(self) -> int | None:
        if not self.are_there:
            return None
        self.next += 1
        return self.next - 1


class HeldMarkers:
    """Implements Markers. Markers are written when the test says so."""

    def __init__(self) -> None:
        self.sent: list[PendingMarkers] = []
        self.is_held = True

    def send(self, pending: PendingMarkers) -> None:
        self.sent.append(pending)

    def write_all(self) -> None:
        sent, self.sent = self.sent, []
        report_written([(pending, set(pending.remaining)) for pending in sent])


class KafkaPartitions:
    """Partitions whose leaders neither sync nor recover transactions. tests/faults/power has the real ones."""

    can_recover = False

    def __init__(self, clock):
        self.losses = Losses(1, clock)

    def needs_sync(self, partitions):
        return False

    def is_synced_and_replicated(self, partition):
        return False

    def check(self, producer_id, partitions, *, syncs):
        return []


class Bench:
    """A coordinator with one partition, so that all ids are in one shard."""

    def __init__(self, *, transaction_version: int = 2, **settings: int) -> None:
        self.time = VirtualTime()
        self.log = MemoryLog()
        self.ids = Ids()
        self.markers = HeldMarkers()
        self.transaction_version = transaction_version
        self.coordinator = TransactionCoordinator(
            TransactionSettings(**settings),  # type: ignore[arg-type]
            self.log,
            self.ids,
            self.markers,
            KafkaPartitions(self.time),
            lambda: self.transaction_version,
            self.time,
            self.time,
            RefusalTable(self.time.monotonic, lambda: PERIOD_S),
        )
        self.leader_epoch = 3

    async def start(self) -> None:
        self.coordinator.startup(1)
        self.log.partition(PARTITION).leader_epoch = self.leader_epoch
        self.coordinator.on_election(0, self.leader_epoch)
        await self.run_tasks()
        assert self.coordinator.runtime.state(0) is ShardState.ACTIVE
        self.time.pass_ms(0)

    async def fail_over(self) -> None:
        """Unloads the shard, and loads it again from the log."""
        self.leader_epoch += 1
        self.coordinator.on_resignation(0, self.leader_epoch)
        self.markers.sent.clear()
        await self.start()

    async def run_tasks(self) -> None:
        for _ in range(30):
            await asyncio.sleep(0)

    @property
    def shard(self) -> TransactionShard:
        (shard,) = self.coordinator.active_shards()
        return shard

    def transaction(self, transactional_id: str = ID) -> Transaction:
        return self.shard.transactions[transactional_id]

    def records(self) -> list[CoordinatorRecord]:
        records = []
        for record in self.log.records(PARTITION):
            assert record.key is not None
            records.append(TRANSACTION_RECORDS.decode(record.key, record.value))
        return records

    def assert_log_says_the_same(self) -> None:
        other = Bench(transaction_version=self.transaction_version)
        shard = other.coordinator._make_shard(PARTITION, NoTimers())
        for offset, record in enumerate(self.records()):
            shard.replay(offset, 0, -1, record)
        assert shard.hard_state() == self.shard.hard_state()

    # ---- requests

    def init(
        self, transactional_id: str = ID, expected: tuple[int, int] | None = None, timeout_ms: int = TIMEOUT_MS
    ) -> ResultOrFuture[ProducerReply]:
        who = None if expected is None else ProducerIdAndEpoch(*expected)
        return self.coordinator.init_producer_id(transactional_id, timeout_ms, who)

    def add(
        self, who: tuple[int, int], *partitions: TopicPartition, version: int = 2, transactional_id: str = ID
    ) -> ResultOrFuture[ErrorCode]:
        return self.coordinator.add_partitions(
            transactional_id, ProducerIdAndEpoch(*who), frozenset(partitions), version
        )

    def end(
        self, who: tuple[int, int], is_commit: bool = True, version: int = 2, transactional_id: str = ID
    ) -> ResultOrFuture[ProducerReply]:
        return self.coordinator.end_transaction(transactional_id, ProducerIdAndEpoch(*who), is_commit, version)

    def begun(self, *partitions: TopicPartition, transactional_id: str = ID) -> tuple[int, int]:
        """Begins a transaction with these partitions. Returns the producer id and epoch."""
        reply = now(self.init(transactional_id))
        assert not reply.error
        who = (reply.producer_id, reply.epoch)
        if partitions:
            assert now(self.add(who, *partitions, transactional_id=transactional_id)) == ErrorCode.NONE
        return who

    def complete(self) -> None:
        """Writes all markers. The rest must not wait for another turn of the loop, because the producer may come
        first."""
        self.markers.write_all()


class NoTimers:
    def schedule(self, key: object, delay_ms: int, operation: object) -> None: ...

    def run(self, key: object, operation: object) -> None: ...

    def cancel(self, key: object) -> None: ...


def now[T](answer: ResultOrFuture[T]) -> T:
    """Returns an answer that must be there without waiting."""
    if isinstance(answer, asyncio.Future):
        return answer.result()
    return answer
