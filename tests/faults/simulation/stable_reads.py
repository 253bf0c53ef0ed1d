"""Reading with read_committed: a consumer leaves out markers, and the records of transactions that the answer calls
aborted. Counterpart: CompletedFetch."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Any

from protocol.records.batch import iter_batches
from protocol.records.control import decode_end_transaction_marker
from protocol.records.record import Record
from tests.faults.simulation.clients import Client, FetchedData
from tests.faults.simulation.register import Violation


def stable_records(answer: FetchedData, position: int) -> tuple[list[Record], int]:
    """Returns the records from this position on, and the next position."""
    assert isinstance(answer.records, bytes | bytearray | memoryview)
    aborted = deque(sorted(answer.aborted_transactions or (), key=lambda each: each.first_offset))
    aborting: dict[int, None] = {}
    found: list[Record] = []
    for batch in iter_batches(bytes(answer.records), partial_tail=True):
        if batch.next_offset > answer.last_stable_offset:
            raise Violation(f"{batch} is given out, stable is what stands before {answer.last_stable_offset}")
        while aborted and aborted[0].first_offset <= batch.last_offset:
            aborting[aborted.popleft().producer_id] = None
        if batch.is_control:
            marker = next(batch.records())
            if not decode_end_transaction_marker(marker.key, marker.value).is_commit:
                aborting.pop(batch.producer_id, None)
        elif not (batch.is_transactional and batch.producer_id in aborting):
            found += (record for record in batch.records() if record.offset >= position)
        position = max(position, batch.next_offset)
    return found, position


class StableReader(Client):
    """Reads every partition of a topic from its start on."""

    def __init__(self, *arguments: Any, partitions: int, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.positions = dict.fromkeys(range(partitions), 0)
        self.records: dict[int, list[Record]] = {partition: [] for partition in self.positions}

    async def run(self) -> None:
        await asyncio.gather(*(self._read(partition) for partition in self.positions))

    async def _read(self, partition: int) -> None:
        while not self.is_stopping:
            position = self.positions[partition]
            answer = await self.fetch(partition, position, self.rng.choice((300, 20_000)), 1000, is_stable=True)
            if answer is None:
                await self.pause(0.5)
            elif answer.records:
                records, self.positions[partition] = stable_records(answer, position)
                self.records[partition] += records
            elif answer.error_code:
                raise Violation(f"{self.name} has read {self.topic}-{partition} up to {position}: out of range")
