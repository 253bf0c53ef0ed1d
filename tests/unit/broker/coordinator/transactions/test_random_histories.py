"""Invariants after each step of random histories with producers, failing appends, stalled replication and lost
leadership.

The log matches the shard. Epochs of a producer id never decrease, and no two producers hold the same one. Eventually
every decided transaction is complete. With transaction version 2, in which each transaction has its own epoch, a
decision that any marker has carried out is never reversed."""

from __future__ import annotations

import asyncio
import itertools
import random

import pytest

from broker.coordinator.transactions.pending_markers import report_written
from broker.coordinator.transactions.transaction import TransactionState
from broker.coordinator.transactions.transaction_shard import ProducerReply
from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.transactions.bench import PARTITION, A, B, Bench, C

pytestmark = pytest.mark.extended

STEPS = 150
IDS = ("x", "y")


class History:
    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)
        self.version = self.chance.choice((0, 2))
        self.bench = Bench(transaction_version=self.version, write_timeout_ms=500)
        self.holders: dict[str, tuple[int, int]] = {}
        """For each producer, the id and epoch that it last got from InitProducerId or the end of a transaction."""
        self.owners: dict[tuple[int, int], int] = {}
        """The producer that has received each id and epoch. Each InitProducerId without an id starts a new producer."""
        self.producers = itertools.count()
        self.replies: list[tuple[int, tuple[int, int]]] = []
        """The successful replies since the last check, each with the producer that received it."""
        self.decisions: dict[tuple[int, int], bool] = {}
        self.epochs: dict[int, int] = {}

    async def run(self) -> None:
        await self.bench.start()
        steps = (self.begin, self.begin, self.add, self.add, self.end, self.end, self.write, self.write, self.wait)
        for _ in range(STEPS):
            roll = self.chance.random()
            if roll < 0.05:
                await self.lose_leadership()
            elif roll < 0.1:
                self.hold()
            elif roll < 0.15:
                fails = self.chance.random() < 0.5
                self.bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS if fails else None
            else:
                self.chance.choice(steps)(self.chance.choice(IDS))
            await asyncio.sleep(0)
            self.look()
        self.recover()

    # ---- steps

    def hold(self) -> None:
        self.bench.log.is_held = not self.bench.log.is_held
        if not self.bench.log.is_held:
            self.bench.log.advance(PARTITION)

    async def lose_leadership(self) -> None:
        partition = self.bench.log.partition(PARTITION)
        if self.chance.random() < 0.5 and partition.high_watermark < partition.end_offset:
            self.bench.coordinator.on_resignation(0, self.bench.leader_epoch + 1)
            self.bench.log.truncate(PARTITION, partition.high_watermark)
        self.epochs.clear()  # uncommitted ones may recur
        await self.bench.fail_over()

    def begin(self, transactional_id: str) -> None:
        expected = self.holders.get(transactional_id) if self.chance.random() < 0.4 else None
        answer = self.bench.init(transactional_id, expected, timeout_ms=self.chance.choice((1_000, 60_000)))
        self.when_given(transactional_id, next(self.producers) if expected is None else self.owners[expected], answer)

    def add(self, transactional_id: str) -> None:
        if transactional_id in self.holders:
            partitions = self.chance.sample((A, B, C), self.chance.randrange(1, 3))
            self.bench.add(
                self.holders[transactional_id], *partitions, version=self.version, transactional_id=transactional_id
            )

    def end(self, transactional_id: str) -> None:
        if transactional_id in self.holders:
            is_commit = self.chance.random() < 0.5
            answer = self.bench.end(
                self.holders[transactional_id], is_commit, self.version, transactional_id=transactional_id
            )
            if self.version == 2:
                self.when_given(transactional_id, self.owners[self.holders[transactional_id]], answer)

    def when_given(
        self, transactional_id: str, producer: int, answer: ProducerReply | asyncio.Future[ProducerReply]
    ) -> None:
        def given(reply: ProducerReply) -> None:
            if not reply.error:
                self.holders[transactional_id] = reply.producer_id, reply.epoch
                self.owners.setdefault(self.holders[transactional_id], producer)
                # An assertion in a callback would only be logged, so `look` checks the reply.
                self.replies.append((producer, self.holders[transactional_id]))

        if isinstance(answer, asyncio.Future):
            answer.add_done_callback(lambda done: given(done.result()))
        else:
            given(answer)

    def write(self, transactional_id: str) -> None:
        confirmed = []
        for pending in list(self.bench.markers.sent):
            if pending.is_cancelled:
                self.bench.markers.sent.remove(pending)
                continue
            before = self.decisions.setdefault((pending.producer_id, pending.epoch), pending.is_commit)
            if self.version == 2:
                assert before == pending.is_commit, "a decision was taken back"
            some = {each for each in sorted(pending.remaining) if self.chance.random() < 0.6}
            confirmed.append((pending, some))
            if some == pending.remaining:
                self.bench.markers.sent.remove(pending)
        report_written(confirmed)

    def wait(self, transactional_id: str) -> None:
        self.bench.time.pass_ms(self.chance.choice((0, 100, 1_000, 11_000)))

    # ---- invariants

    def look(self) -> None:
        for producer, id_and_epoch in self.replies:
            assert self.owners[id_and_epoch] == producer, f"two producers have the id and epoch {id_and_epoch}"
        self.replies.clear()
        for shard in self.bench.coordinator.active_shards():
            self.bench.assert_log_says_the_same()
            for transaction in shard.transactions.values():
                assert transaction.epoch >= self.epochs.get(transaction.producer_id, 0)
                self.epochs[transaction.producer_id] = transaction.epoch
                if transaction.state.is_idle:
                    assert not transaction.partitions
            for transactional_id in shard.completing:
                assert transactional_id in shard.transactions

    def recover(self) -> None:
        bench = self.bench
        bench.log.fail_with = None
        bench.log.is_held = False
        bench.log.advance(PARTITION)
        for _ in range(20):
            bench.time.pass_ms(5_000)
            bench.markers.write_all()
        bench.time.pass_ms(60_000)
        for _ in range(5):
            bench.markers.write_all()
            bench.time.pass_ms(5_000)
        for transaction in bench.shard.transactions.values():
            assert transaction.state.is_idle or transaction.state is TransactionState.ONGOING
            assert transaction.state is not TransactionState.ONGOING or not transaction.has_timed_out(
                bench.time.wall_ms() - 20_000
            )
        assert not bench.shard.completing
        bench.assert_log_says_the_same()


@pytest.mark.parametrize("seed", range(30))
async def test_random_histories(seed: int) -> None:
    await History(seed).run()
