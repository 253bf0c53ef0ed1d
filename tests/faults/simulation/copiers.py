"""Processes that copy records exactly once: each transaction reads some of `TOPIC`, writes a copy of each record to the
partition of the same number, and commits how far it has read.

`check_transactions_copies.py` checks the result.
"""

from __future__ import annotations

from typing import Any, Final

from protocol.records.record import Record
from tests.faults.simulation.clients import TOPIC, last_epoch
from tests.faults.simulation.group_client import GroupClient
from tests.faults.simulation.lineage import Descendant, Lineage
from tests.faults.simulation.loop import Life
from tests.faults.simulation.stable_reads import stable_records
from tests.faults.simulation.transaction_history import Outcome
from tests.faults.simulation.transactional_producer import MustAbortError, TransactionalProducer

COPIES: Final = "copies"
THINK_S: Final = 1.0
ABORTS: Final = 0.1
FETCH_BYTES: Final = 10_000

Offsets = dict[int, tuple[int, int]]
"""By partition: the next offset, and the leader's epoch of the record before."""


def copy_of(value: bytes | None) -> bytes:
    """Returns the value without its padding."""
    return (value or b"").rstrip(b"x")


class Copier(Descendant):
    def __init__(self, producer: TransactionalProducer, consumer: GroupClient, partitions: int) -> None:
        super().__init__(producer)
        self._consumer = consumer
        self._partitions = list(range(partitions))
        self._rng = producer.rng

    async def run(self) -> bool:
        await self.producer.begin()
        found = await self._consumer.awaited_offsets(self._partitions, is_stable=True)
        positions = {partition: max(offset, 0) for partition, offset in found.items()}
        while True:
            is_last = self.is_stopping
            records, ends = await self._consume(positions)
            if ends:
                await self.producer.renew()
                outcome = await self._copy(records, ends)
                if outcome is None:
                    return False
                if outcome:
                    positions.update({partition: offset for partition, (offset, _) in ends.items()})
            elif is_last and records.keys() == positions.keys():
                return True
            if not self.is_stopping:
                await self._consumer.pause(THINK_S)

    def ended(self) -> None:
        """Nothing to record: the output shows the outcome."""

    async def _consume(self, positions: dict[int, int]) -> tuple[dict[int, list[Record]], Offsets]:
        """Returns the records of each partition that responds, and their end offsets if there are any."""
        records: dict[int, list[Record]] = {}
        ends: Offsets = {}
        for partition, position in positions.items():
            answer = await self._consumer.fetch(partition, position, FETCH_BYTES, 0, is_stable=True)
            if answer is None or answer.error_code:
                continue
            records[partition], end = stable_records(answer, position) if answer.records else ([], position)
            if end > position:
                ends[partition] = end, last_epoch(answer)
        return records, ends

    async def _copy(self, records: dict[int, list[Record]], ends: Offsets) -> bool | None:
        """Returns whether it was committed; None if that is unknown, or the producer is no longer usable."""
        try:
            for partition in ends:
                await self.producer.send(partition, [copy_of(record.value) for record in records[partition]])
            await self.producer.commit_offsets(self._consumer.group, ends)
            is_commit = self._rng.random() >= ABORTS
        except MustAbortError:
            is_commit = False
        outcome = await self.producer.end(is_commit=is_commit)
        return is_commit if outcome is Outcome.OK else None


class CopierLineage(Lineage):
    def __init__(self, *arguments: Any, partitions: int, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._partitions = partitions
        self.found: dict[int, int] = {}
        """The group's committed offsets, once everything is copied."""

    def beget(self, life: Life) -> Copier:
        return Copier(self.make_producer(life, COPIES), self._consumer(life), self._partitions)

    def _consumer(self, life: Life) -> GroupClient:
        return GroupClient(*self.part_of(life), topic=TOPIC, life=life, group=self.name)

    async def run(self) -> None:
        await super().run()
        self.found = await self._consumer(self.life).awaited_offsets(list(range(self._partitions)), is_stable=True)
