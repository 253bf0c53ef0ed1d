"""Processes like those of Jepsen's Kafka workload: each transaction alternates between sending to and polling from
several partitions, and is committed or aborted. Their operations are recorded for `check_transactions.py`."""

from __future__ import annotations

import asyncio
from typing import Any, Final

from tests.faults.simulation.clients import Client
from tests.faults.simulation.lineage import TIMEOUTS_MS, Lineage, TransactingDescendant
from tests.faults.simulation.loop import Life
from tests.faults.simulation.stable_reads import stable_records
from tests.faults.simulation.transaction_history import Outcome, Read
from tests.faults.simulation.transaction_recorder import Draft, Recorder
from tests.faults.simulation.transactional_producer import MustAbortError, TransactionalProducer

LEDGER: Final = "ledger"
THINK_S: Final = 0.3
PLENTY: Final = 30
"""The number of transactions after which they slow down."""
STEPS_MAX: Final = 4
SENDS: Final = 0.6
"""The share of steps that send; the others poll."""
ABORTS: Final = 0.2
NAPS: Final = 0.01
"""How likely a process sleeps before a step, longer than its transaction may take."""


def value_of(number: int, padding: int) -> bytes:
    return b"%d:" % number + b"z" * padding


def number_of(value: bytes | None) -> int:
    return int((value or b"").partition(b":")[0])


class Transactor(TransactingDescendant):
    def __init__(
        self, producer: TransactionalProducer, consumer: Client, recorder: Recorder, positions: dict[int, int]
    ) -> None:
        """`positions`: where to go on polling, by partition."""
        super().__init__(producer)
        self._consumer = consumer
        self._recorder = recorder
        self.positions = positions
        """After the last transaction that was committed."""
        self._number = recorder.new_process()
        self._rng = producer.rng

    def _think_s(self) -> float:
        return THINK_S if self.producer.counts["commits"] < PLENTY else 5 * THINK_S

    def ended(self) -> None:
        self._recorder.end(self._number)

    async def _transact(self) -> bool:
        draft, positions = self._recorder.begin(self._number), dict(self.positions)
        try:
            for _ in range(self._rng.randint(1, STEPS_MAX)):
                await self._step(draft, positions)
            is_commit = self._rng.random() >= ABORTS
        except MustAbortError:
            is_commit = False
        if is_commit:
            draft.outcome = Outcome.INFO
        outcome = await self.producer.end(is_commit=is_commit)
        self._recorder.end(self._number, outcome if is_commit else Outcome.FAIL)
        if is_commit and outcome is Outcome.OK:
            self.positions = positions
        return outcome is Outcome.OK

    async def _step(self, draft: Draft, positions: dict[int, int]) -> None:
        if self._rng.random() < NAPS:
            await asyncio.sleep(max(TIMEOUTS_MS) / 1000 + 2)
        partition = self._rng.choice(list(positions))
        if self._rng.random() < SENDS:
            numbers = self._recorder.new_values(self._rng.randint(1, 3))
            place = draft.sends(partition, numbers)
            offset = await self.producer.send(
                partition, [value_of(number, self._rng.randrange(40)) for number in numbers]
            )  # fmt: skip
            draft.sent(place, len(numbers), offset)
            return
        answer = await self._consumer.fetch(partition, positions[partition], 5_000, 100, is_stable=True)
        if answer is not None and answer.records:
            records, positions[partition] = stable_records(answer, positions[partition])
            draft.polled([Read(partition, record.offset, number_of(record.value)) for record in records])


class TransactorLineage(Lineage):
    def __init__(self, *arguments: Any, recorder: Recorder, partitions: int, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._recorder = recorder
        self._positions = dict.fromkeys(range(partitions), 0)
        """The positions of the newest process."""

    def beget(self, life: Life) -> Transactor:
        producer = self.make_producer(life, LEDGER)
        consumer = Client(*self.part_of(life), topic=LEDGER, life=life)
        consumer.expects_damage = self.expects_damage
        consumer.changed_headers = self.changed_headers
        if isinstance(self._youngest, Transactor):
            self._positions = self._youngest.positions
        return Transactor(producer, consumer, self._recorder, self._positions)
