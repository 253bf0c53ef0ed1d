"""A generator of random Produce and Fetch requests. Most are ordinary, and some are invalid."""

from __future__ import annotations

import random
from typing import Any, Final

from protocol.apis import response_header_version
from protocol.ids import Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.header import ResponseHeader
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.schema import decode, decode_prefix
from tests.unit.broker.api.fast_path.twins import NOW_MS, PARTITIONS, REPLICATED, TOPICS, TRANSACTIONAL_ID, Twin

PRODUCE_VERSIONS: Final = (3, 5, 7, 8, 9, 10, 12, 13, 13, 13)
FETCH_VERSIONS: Final = (10, 11, 12, 13, 15, 17, 17, 17, 18)
NOISE: Final = random.Random(0).randbytes(1 << 17)
WAIT_MS: Final = 600_000
"""No request waits this long, because the test ends each wait."""
IN_TRANSACTION: Final = 7
"""The id of a producer whose transaction never ends."""


class Requests:
    def __init__(self, seed: int, ids: dict[str, Uuid]) -> None:
        self.random = random.Random(seed)
        self.is_tame = seed % 2 == 1
        """If true, nearly all requests are ordinary."""
        self._ids = ids
        self._next: dict[tuple[str, int, int], tuple[int, int]] = {}
        """The producer id and the next sequence of two producers in each partition."""
        self._next_in_transaction: dict[tuple[str, int], int] = {}
        self._session: tuple[int, int] | None = None
        self._ends: dict[tuple[str, int], int] = {}

    def seldom(self, wild: float, tame: float = 0.0) -> bool:
        return self.random.random() < (tame if self.is_tame else wild)

    def _batch(self, topic: str, partition: int, is_transactional: bool) -> bytes | None:
        draw = self.random
        if self.seldom(0.01, 0.002):
            return None
        count, size = draw.choice((1, 1, 1, 2, 5, 30)), draw.choice((0, 10, 100, 1000, 1000, 5000))
        base = NOW_MS - draw.choice((0, 0, 0, 5, 50_000, 50_000 if self.is_tame else 200_000))
        has_key = topic != "compacted" or draw.random() < 0.9
        records = []
        for offset in range(count):
            start = draw.getrandbits(16)
            value = NOISE[start : start + size]
            records.append(Record(offset, base + start % 10 - 5, b"k" if has_key else None, value, []))
        fields: dict[str, Any] = {}
        if is_transactional:
            fields = {
                "is_transactional": not self.seldom(0.05, 0.02),
                "producer_id": IN_TRANSACTION + self.seldom(0.05, 0.02),
                "producer_epoch": -1 if self.seldom(0.05, 0.02) else 0,
                "base_sequence": self._next_in_transaction.get((topic, partition), 0) + self.seldom(0.05, 0.02),
            }
        elif draw.random() < 0.7:
            key = topic, partition, draw.choice((0, 1))
            producer_id, sequence = self._next.get(key, (1000 + key[2], 0))
            if self.seldom(0.05, 0.005):
                sequence = max(0, sequence + draw.randrange(-4, 5))
            # Now and then another producer follows, because a gap would never close.
            self._next[key] = (producer_id + 2, 0) if draw.random() < 0.1 else (producer_id, sequence + count)
            fields = {"producer_id": producer_id, "producer_epoch": 0, "base_sequence": sequence}
        if self.seldom(0.1, 0.1):
            fields["compression"] = draw.choice((1, 2, 3, 4))
        if self.seldom(0.1, 0.1):
            # The noise does not compress, and lz4 would store it as it is.
            records = [Record(each.offset, each.timestamp, each.key, bytes(size), []) for each in records]
            fields["compression"] = 3
        batch = bytearray(build_batch(records, **fields))
        if self.seldom(0.03, 0.002):
            batch[draw.randrange(len(batch))] ^= 1 << draw.randrange(8)
        return bytes(batch)

    def produce(self) -> ProduceRequest:
        draw = self.random
        request = ProduceRequest(acks=draw.choice((-1, -1, -1, 1, 0)), timeout_ms=WAIT_MS)
        names = ["usual", *REPLICATED] if self.is_tame else [*TOPICS, *REPLICATED]
        if is_transactional := draw.random() < 0.2:
            request.transactional_id = draw.choice((None, "other")) if self.seldom(0.1, 0.05) else TRANSACTIONAL_ID
            names = ["usual", "pair" if self.is_tame else "small"]
        for name in draw.sample(names, draw.choice((1, 1, 2))):
            partitions = draw.sample(range(PARTITIONS), draw.choice((1, 1, 2, 3)))
            if self.seldom(0.05):
                partitions.append(draw.choice((7, partitions[0])))
            data = [
                ProduceRequest.PartitionProduceData(index=each, records=self._batch(name, each, is_transactional))
                for each in partitions
            ]
            topic_id = self._ids[name]
            request.topic_data.append(
                ProduceRequest.TopicProduceData(name=name, topic_id=topic_id, partition_data=data)
            )
        return request

    def fetch(self) -> FetchRequest:
        draw = self.random
        request = FetchRequest(
            max_wait_ms=draw.choice((0, 0, WAIT_MS)),
            min_bytes=draw.choice((0, 1, 1, 1, 3000)),
            max_bytes=-1 if self.seldom(0.02) else draw.choice((1, 2000, 50_000, 50_000_000)),
            isolation_level=draw.choice((0, 1)),
            session_epoch=0 if draw.random() < 0.3 else -1,
        )
        self._continue_session(request, 0.7)
        for name in draw.sample([*TOPICS, *REPLICATED], draw.choice((0, 1, 2)) if request.session_epoch > 0 else 2):
            partitions = draw.sample(range(PARTITIONS), draw.choice((1, 2, 3)))
            if self.seldom(0.05):
                partitions.append(partitions[0])
            asked = [
                FetchRequest.FetchPartition(
                    partition=index,
                    current_leader_epoch=draw.choice((-1, 0, 1)) if self.seldom(0.1, 0.1) else 0,
                    fetch_offset=self._offset(name, index),
                    partition_max_bytes=-1 if self.seldom(0.02) else draw.choice((0, 1, 1000, 20_000, 1_000_000)),
                )
                for index in partitions
            ]
            request.topics.append(FetchRequest.FetchTopic(topic=name, topic_id=self._ids[name], partitions=asked))
        return request

    def waiting_fetch(self) -> FetchRequest:
        """Returns a fetch that waits for new records at the log ends, or for its timeout."""
        request = self.fetch()
        request.max_wait_ms, request.min_bytes, request.session_id, request.session_epoch = WAIT_MS, 1, 0, -1
        for topic in request.topics:
            for each in topic.partitions:
                each.fetch_offset = self._ends.get((topic.topic, each.partition), 0)
        self._continue_session(request, 0.5)
        return request

    def _continue_session(self, request: FetchRequest, probability: float) -> None:
        if self._session is not None and self.random.random() < probability:
            request.session_id, request.session_epoch = self._session

    def _offset(self, name: str, partition: int) -> int:
        end = self._ends.get((name, partition), 0)
        other = self.random.randrange(max(0, end - 100) if self.random.random() < 0.8 else 0, end + 1)
        return self.random.choice((end, end, max(0, end - 1), other, other if self.is_tame else end + 1))

    def learn(self, twin: Twin, request: ProduceRequest | FetchRequest, answer: bytes, version: int) -> None:
        """Records the log end offsets, or the fetch session that a response continues."""
        if isinstance(request, ProduceRequest):
            for topic in request.topic_data:
                for each in topic.partition_data:
                    if (replica := twin.node.replicas.find(topic.name, each.index)) is not None:
                        self._ends[topic.name, each.index] = replica.log.log_end_offset
                        if (entry := replica.log.producer_state.producers.get(IN_TRANSACTION)) is not None:
                            self._next_in_transaction[topic.name, each.index] = entry.last_sequence + 1
        elif request.session_epoch >= 0:
            response = told(answer, request, version)
            goes_on = response is not None and not response.error_code and response.session_id
            self._session = (response.session_id, request.session_epoch + 1) if goes_on else None


def told(answer: bytes, request: ProduceRequest | FetchRequest, version: int) -> Any:
    if not answer:
        return None
    cls: Any = FetchResponse if isinstance(request, FetchRequest) else ProduceResponse
    _, position = decode_prefix(ResponseHeader, response_header_version(cls.SPEC.key, version), answer[:16], 4)
    return decode(cls, version, answer, position)
