"""Idempotent producers on a compacted topic, which pause for longer than their expiry while it gets new replicas.

No write may be refused for its sequence, and a retry within the expiry must get the first attempt's offset.
`PipeliningProducers` do not expire, and check the order of their batches instead.
"""

import asyncio
from contextlib import nullcontext
from itertools import count
from unittest.mock import patch

from broker.api.handlers import describe_producers
from protocol.errors import ApiError, ErrorCode
from protocol.messages.produce import ProduceRequest
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.clients import BY_NAME_PRODUCE, SEQUENCE_LOST, Client
from tests.faults.simulation.loop import WALL_START_MS
from tests.faults.simulation.register import Violation

PRICES = "prices"
PRICES_CONFIGS = {"cleanup.policy": "compact", "segment.ms": "2000"}
EXPIRY_S = 15
EXPIRY_PROPERTIES = {
    "producer.id.expiration.ms": str(EXPIRY_S * 1000),
    "producer.id.expiration.check.interval.ms": "1000",
}
PRODUCERS = 8
BURST = 3


class QuietProducers(Client):
    def __init__(self, *arguments, counts, age_ms):
        super().__init__(*arguments, topic=PRICES)
        self._counts = counts
        self._age_ms = age_ms

    async def run(self):
        await asyncio.gather(self._overwrite(), *(self._write_rarely() for _ in range(PRODUCERS)))

    async def _overwrite(self):
        while not self.is_stopping:
            await self._deliver(self._build(b"shared"))
            await self.pause(2)

    async def _write_rarely(self):
        producer_id, epoch = await self.begin_producing()
        sequences = count()
        while True:
            # Compaction keeps the first of these batches, and removes the second once the producer has expired.
            for key in (b"%d" % producer_id, b"shared"):
                request = self._build(key, producer_id=producer_id, producer_epoch=epoch, base_sequence=next(sequences))
                sent_s, offset = self.loop.now, await self._deliver(request)
            if self.is_stopping:
                return
            await self.pause(EXPIRY_S / 2)
            again = await self._deliver(request)
            if again != offset and self.loop.now < sent_s + EXPIRY_S - 1:
                raise Violation(f"a batch of producer {producer_id} is stored at {offset} and at {again}")
            end_s = self.loop.now + self.rng.uniform(0.8, 2) * EXPIRY_S
            while self.loop.now < end_s and not self.is_stopping:
                await self.pause(1)
            self._counts["writes after the expiry"] += self.loop.now > sent_s + EXPIRY_S

    def _build(self, key, **producer):
        timestamp = WALL_START_MS - self._age_ms + int(self.loop.now * 1000)
        batch = build_batch([Record(0, timestamp, key, b"1")], **producer)
        partitions = [ProduceRequest.PartitionProduceData(index=0, records=batch)]
        topic = ProduceRequest.TopicProduceData(name=PRICES, partition_data=partitions)
        return ProduceRequest(acks=-1, timeout_ms=3000, topic_data=[topic])

    async def _deliver(self, request, earlier=()):
        """Returns the offset. `earlier` are the tasks that deliver the producer's previous batches."""
        while True:
            is_next = all(each.done() for each in earlier)
            if (response := await self.ask_leader(0, request, BY_NAME_PRODUCE)) is not None:
                result = response.responses[0].partition_responses[0]
                if not result.error_code:
                    return result.base_offset
                if result.error_code in SEQUENCE_LOST and is_next:
                    name = ErrorCode(result.error_code).name
                    raise Violation(f"a correct producer gets the fatal error {name}, or was overtaken")
                self.forget(0)
            await self.pause(0.5)


class PipeliningProducers(QuietProducers):
    """Like the Java producer, each sends a batch to the new leader while an earlier one still waits at a hung one.

    They never expire and their leaders list them, so no replica may let them skip.
    """

    async def _write_rarely(self):
        producer_id, epoch = await self.begin_producing()
        sequences = count()

        def build():
            return self._build(b"shared", producer_id=producer_id, producer_epoch=epoch, base_sequence=next(sequences))

        # A partition accepts any sequence from a producer that it has never seen.
        offsets = [await self._deliver(build())]
        while not self.is_stopping:
            end_s = self.loop.now + self.rng.uniform(10, 40)
            while self.loop.now < end_s and not self.is_stopping:
                await self.pause(1)
            sent, leaders = [], set()
            for _ in range(BURST):
                await self.refresh()
                if not all(each.done() for each in sent) and self._leaders.get(0) not in leaders:
                    self._counts["bursts across leaders"] += 1
                leaders.add(self._leaders.get(0))
                sent.append(asyncio.create_task(self._deliver(build(), earlier=tuple(sent))))
                await self.pause(4)
            offsets += await asyncio.gather(*sent)
            if offsets != sorted(offsets):
                raise Violation(f"the batches of producer {producer_id} are stored out of order, at {offsets}")


def hiding_producers(is_hidden=True):
    """Makes leaders refuse DescribeProducers, as they do if the brokers' user may not read topics."""
    error = ApiError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    return patch.object(describe_producers, "_describe_replica", side_effect=error) if is_hidden else nullcontext()
