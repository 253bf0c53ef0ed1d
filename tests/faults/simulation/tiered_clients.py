"""Clients that keep reading the old records of tiered topics, and one whose topics expire and are deleted."""

from __future__ import annotations

import asyncio
from typing import Any, Final, cast

from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.records.batch import iter_batches
from tests.faults.simulation.clients import Consumer
from tests.faults.simulation.recreator import FETCH, PASSING, Recreator
from tests.faults.simulation.stable_reads import StableReader

LATE_S: Final = 12.0
RETAINED_RECORDS: Final = 4
RECORD_BYTES: Final = 900
EXPIRING: Final = {"internal.segment.bytes": "2048", "retention.bytes": str(RETAINED_RECORDS * RECORD_BYTES)}


class Rereader(Consumer):
    """Jumps back to an earlier offset from time to time. After `read_once_more`, it reads everything from the start."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._restarts: frozenset[int] | None = None
        self._jumps: set[int] = set()

    def read_once_more(self) -> None:
        self._restarts = frozenset(self.positions)

    def jump_to_start(self) -> None:
        self._jumps = set(self.positions)

    @property
    def has_restarted(self) -> bool:
        return not self._restarts

    async def _read(self, partition: int) -> None:
        while not self.is_stopping:
            if partition in self._jumps:
                self._jumps.remove(partition)
                self.positions[partition] = 0
                self.forget(partition)
            elif self._restarts is None:
                await self.pause(0.6)
                if self.rng.random() < 0.1:
                    self.positions[partition] = self.rng.randint(0, self.positions[partition])
            elif partition in self._restarts:
                self.positions[partition], self._restarts = 0, self._restarts - {partition}
            position = self.positions[partition]
            answer = await self.fetch(partition, position, self.rng.choice((1, 3000, 100_000)), 300)
            if answer is None:
                await self.pause(0.3)
            elif answer.records:
                self.positions[partition] = self._register.taken(self.name, partition, position, answer)
            elif answer.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                self._register.out_of_range(partition, position, self.name)


class LateStableReader(StableReader):
    """Starts once the first transactions are in remote storage only."""

    async def run(self) -> None:
        await asyncio.sleep(LATE_S)
        await super().run()


class ExpiringRecreator(Recreator):
    """Writes more than retention.bytes. The rest must be readable from the earliest offset on, without a gap."""

    def __init__(self, *arguments: Any, configs: dict[str, str], **options: Any) -> None:
        super().__init__(*arguments, configs={**configs, **EXPIRING}, **options)
        self._written = 0
        self.expirations = 0

    def _value(self, topic_id: Uuid, number: int) -> bytes:
        self._written += 1
        return (b"%s:%d:" % (topic_id.hex().encode(), self._written)).ljust(RECORD_BYTES, b"y")

    async def _write(self, topic_id: Uuid) -> list[bytes]:
        values: list[bytes] = []
        for _ in range(self.rng.randint(3, 6)):
            values += await super()._write(topic_id)
            await self.pause(1.0)
        await self.pause(3.0)
        return values

    async def _read(self, topic_id: Uuid, values: list[bytes]) -> None:
        position, missing = None, set(values[-RETAINED_RECORDS + 1 :])
        while missing:
            if position is None:
                position = await self._earliest(topic_id)
                await self.pause(0.3)
                continue
            part = FetchRequest.FetchPartition(partition=0, fetch_offset=position, partition_max_bytes=10_000)
            topic = FetchRequest.FetchTopic(topic_id=topic_id, partitions=[part])
            request = FetchRequest(max_wait_ms=300, min_bytes=1, session_epoch=-1, topics=[topic])
            answer = cast(FetchResponse | None, await self._ask_its_leader(topic_id, request, FETCH))
            data = None if answer is None or not answer.responses else answer.responses[0].partitions[0]
            if data is None or data.error_code:
                position = None
                continue
            for batch in iter_batches(cast(bytes, data.records or b""), partial_tail=True):
                (record,) = batch.records()
                if record.offset != position or not bytes(record.value or b"").startswith(topic_id.hex().encode()):
                    self._register.violation(f"{self.name} reads {record} where offset {position} was due")
                missing.discard(bytes(record.value or b""))
                position += 1
            # Retries may have written duplicates, which take the place of older records.
            if position >= data.high_watermark and position - data.log_start_offset >= RETAINED_RECORDS - 1:
                break
            if data.log_start_offset > max(0, data.high_watermark - RETAINED_RECORDS + 1):
                self._register.violation(f"retention has left [{data.log_start_offset}, {data.high_watermark})")
                return
        self.expirations += bool(await self._earliest(topic_id))

    async def _earliest(self, topic_id: Uuid) -> int | None:
        part = ListOffsetsRequest.ListOffsetsPartition(timestamp=-2)
        request = ListOffsetsRequest(
            replica_id=-1, topics=[ListOffsetsRequest.ListOffsetsTopic(name=PASSING, partitions=[part])]
        )
        answer = cast(ListOffsetsResponse | None, await self._ask_its_leader(topic_id, request, 8))
        result = None if answer is None else answer.topics[0].partitions[0]
        return None if result is None or result.error_code else result.offset
