"""Processes that keep a table in a compacted topic, and readers that load it from its start, again and again.

Each transaction writes the newest values of some keys, or deletes them, and is committed or aborted. `table_history.py`
knows the values that a reader must find, however often each replica was cleaned meanwhile.
"""

from __future__ import annotations

from typing import Any, Final

from protocol.records.record import Record
from tests.faults.simulation.clients import Client
from tests.faults.simulation.lineage import Lineage, TransactingDescendant
from tests.faults.simulation.loop import WALL_START_MS, Life
from tests.faults.simulation.register import Violation
from tests.faults.simulation.stable_reads import stable_records
from tests.faults.simulation.table_history import TableHistory, Write
from tests.faults.simulation.transaction_history import Outcome
from tests.faults.simulation.transactional_producer import MustAbortError, TransactionalProducer

TABLE: Final = "table"
TABLE_PARTITIONS: Final = 2
KEYS: Final = 6
"""The number of keys per lineage of writers."""
THINK_S: Final = 0.3
SENDS_MAX: Final = 3
DELETIONS: Final = 0.2
ABORTS: Final = 0.2
READ_AGAIN_S: Final = 2.0


class TableWriter(TransactingDescendant):
    def __init__(self, producer: TransactionalProducer, name: str, history: TableHistory) -> None:
        """`name` identifies the lineage, which is the only writer of its keys."""
        super().__init__(producer)
        self._name = name
        self._history = history
        self._rng = producer.rng

    def _think_s(self) -> float:
        return THINK_S

    def ended(self) -> None:
        """A write whose commit was not requested never counts; the outcome of the others is unknown."""

    async def _transact(self) -> bool:
        writes: list[Write] = []
        try:
            for _ in range(self._rng.randint(1, SENDS_MAX)):
                await self._send(writes)
            is_commit = self._rng.random() >= ABORTS
        except MustAbortError:
            is_commit = False
        for write in writes if is_commit else ():
            write.outcome = Outcome.INFO
        outcome = await self.producer.end(is_commit=is_commit)
        for write in writes if is_commit else ():
            write.outcome = outcome
        return outcome is Outcome.OK

    async def _send(self, writes: list[Write]) -> None:
        partition = self._rng.randrange(TABLE_PARTITIONS)
        records, placed = [], []
        for offset in range(self._rng.randint(1, 4)):
            number = self._rng.randrange(partition, KEYS, TABLE_PARTITIONS)
            key, is_deletion = b"%s:%d" % (self._name.encode(), number), self._rng.random() < DELETIONS
            write = self._history.begin(partition, key, is_deletion=is_deletion)
            writes.append(write)
            placed.append(write)
            value = None if is_deletion else b"v" * self._rng.randrange(1, 200)
            # The timestamp encodes the number of the write, also for deletions.
            records.append(Record(offset, WALL_START_MS + write.number, key, value))
        base_offset = await self.producer.send_records(partition, records)
        for offset, write in enumerate(placed if base_offset >= 0 else ()):
            write.offset = base_offset + offset


class TableLineage(Lineage):
    def __init__(self, *arguments: Any, history: TableHistory, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._history = history

    def beget(self, life: Life) -> TableWriter:
        return TableWriter(self.make_producer(life, TABLE), self.name, self._history)


class TableReader(Client):
    def __init__(self, *arguments: Any, history: TableHistory, **options: Any) -> None:
        super().__init__(*arguments, topic=TABLE, **options)
        self._history = history
        self.readings = 0

    async def run(self) -> None:
        """Loads the table once more after it is asked to stop, when there are no more writes."""
        is_last = False
        while not is_last:
            is_last = self.is_stopping
            known = self._history.known()
            ends = {partition: self._history.end_offset(partition) for partition in range(TABLE_PARTITIONS)}
            found: list[Record] = []
            for partition, end_offset in ends.items():
                records, ends[partition] = await self._load(partition, end_offset)
                found += records
            if wrong := next(self._history.wrongs(known, written(found), ends), None):
                raise Violation(f"{self.name} has read the table: {wrong}")
            self.readings += 1
            if not self.is_stopping:
                await self.pause(READ_AGAIN_S)

    async def _load(self, partition: int, end_offset: int) -> tuple[list[Record], int]:
        """Reads at least up to `end_offset`. Returns how far it has come, too."""
        records: list[Record] = []
        position = 0
        while position < end_offset:
            answer = await self.fetch(partition, position, self.rng.choice((300, 5_000, 50_000)), 0, is_stable=True)
            if answer is None:
                await self.pause(0.5)
                continue
            if answer.error_code:
                raise Violation(f"{self.name} has read {TABLE}-{partition} up to {position}: out of range")
            if not answer.records:
                await self.pause(0.1)
                continue
            found, position = stable_records(answer, position)
            records += found
        return records, position


def written(records: list[Record]) -> list[tuple[bytes, int, bool]]:
    """Key and number of the write, and whether it is a deletion."""
    return [(bytes(each.key or b""), each.timestamp - WALL_START_MS, each.value is None) for each in records]
