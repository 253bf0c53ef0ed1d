"""A client that creates a topic, writes to it, reads it, deletes it, and creates it again under the same name.

It uses topic ids, so a delayed request does not affect the next topic of this name. Every record read from a topic must
have been written to that topic, and every acknowledged record must be read.
"""

from __future__ import annotations

from typing import Any, Final, cast

from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.schema import Message, UnsupportedVersionError
from tests.faults.simulation.clients import BACKOFF_S, IN_FLIGHT_MAX, Client, count_written
from tests.faults.simulation.loop import WALL_START_MS
from tests.faults.simulation.register import Register

PASSING: Final = "passing"
METADATA, CREATE, DELETE, PRODUCE, FETCH = 12, 7, 6, 13, 16
"""Versions: the first that know topics by their ids, and later ones."""

ENDS_MAX: Final = 100
"""The limit on consecutive empty fetches from a leader that was deposed without knowing it."""

Found = MetadataResponse.MetadataResponseTopic


class Recreator(Client):
    def __init__(self, *arguments: Any, register: Register, replication_factor: int, configs: dict[str, str]) -> None:
        super().__init__(*arguments)
        self._register = register
        self._replication_factor = replication_factor
        self._configs = configs
        self._deleted: dict[Uuid, None] = {}
        self.deletions = 0

    async def run(self) -> None:
        while not self.is_stopping:
            topic_id = await self._create()
            values = await self._write(topic_id)
            await self._read(topic_id, values)
            await self._delete(topic_id)
            await self.pause(1.5)

    async def _create(self) -> Uuid:
        """The topic may already exist, created by an earlier request that got no response."""
        configs = [CreateTopicsRequest.CreatableTopicConfig(name=name, value=v) for name, v in self._configs.items()]
        topic = CreateTopicsRequest.CreatableTopic(
            name=PASSING, num_partitions=1, replication_factor=self._replication_factor, configs=configs
        )
        while True:
            request = CreateTopicsRequest(topics=[topic], timeout_ms=5000)
            answer = await self.ask_any(request, CreateTopicsResponse, CREATE)
            code = None if answer is None else answer.topics[0].error_code
            if answer is not None and code == ErrorCode.NONE:
                return answer.topics[0].topic_id
            if code == ErrorCode.TOPIC_ALREADY_EXISTS:
                found = await self._look(MetadataRequest.MetadataRequestTopic(name=PASSING))
                if found is not None and found.topic_id not in self._deleted:
                    return found.topic_id
            await self.pause(0.5)

    async def _write(self, topic_id: Uuid) -> list[bytes]:
        values: list[bytes] = []
        for number in range(self.rng.randint(1, 4)):
            value = self._value(topic_id, number)
            request = _produce_request(topic_id, build_batch([Record(0, WALL_START_MS, None, value)]))
            while True:
                answer = cast(ProduceResponse | None, await self._ask_its_leader(topic_id, request, PRODUCE))
                if answer is not None and not answer.responses[0].partition_responses[0].error_code:
                    break
                await self.pause(0.3)
            values.append(value)
        return values

    def _value(self, topic_id: Uuid, number: int) -> bytes:
        return b"%s:%d:" % (topic_id.hex().encode(), number) + b"y" * self.rng.randrange(100)

    async def _read(self, topic_id: Uuid, values: list[bytes]) -> None:
        missing, position, ends = dict.fromkeys(values), 0, 0
        while missing:
            part = FetchRequest.FetchPartition(partition=0, fetch_offset=position, partition_max_bytes=10_000)
            topic = FetchRequest.FetchTopic(topic_id=topic_id, partitions=[part])
            request = FetchRequest(max_wait_ms=300, min_bytes=1, session_epoch=-1, topics=[topic])
            answer = cast(FetchResponse | None, await self._ask_its_leader(topic_id, request, FETCH))
            data = None if answer is None or not answer.responses else answer.responses[0].partitions[0]
            if data is None or data.error_code or not data.records:
                ends = ends + 1 if data is not None and not data.error_code else 0
                if ends > ENDS_MAX:
                    self._register.violation(
                        f"{self.name} does not find {next(iter(missing))[:40]!r}, which was acknowledged"
                    )
                    return
                await self.pause(0.3)
                continue
            assert isinstance(data.records, bytes | bytearray | memoryview)
            for batch in iter_batches(bytes(data.records), partial_tail=True):
                for record in batch.records():
                    value = bytes(record.value or b"")
                    if not value.startswith(topic_id.hex().encode()):
                        self._register.violation(f"{self.name} reads {value[:40]!r} from the topic {topic_id.hex()}")
                    missing.pop(value, None)
                position = max(position, batch.next_offset)

    async def _delete(self, topic_id: Uuid) -> None:
        request = DeleteTopicsRequest(topics=[DeleteTopicsRequest.DeleteTopicState(topic_id=topic_id)], timeout_ms=5000)
        while True:
            answer = await self.ask_any(request, DeleteTopicsResponse, DELETE)
            if answer is not None and answer.responses[0].error_code in (ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_ID):
                self._deleted[topic_id] = None
                self.deletions += 1
                return
            await self.pause(0.5)

    async def _look(self, topic: MetadataRequest.MetadataRequestTopic) -> Found | None:
        request = MetadataRequest(topics=[topic], allow_auto_topic_creation=False)
        answer = await self.ask_any(request, MetadataResponse, METADATA)
        if answer is None or not answer.topics or answer.topics[0].error_code:
            return None
        self._brokers = {each.node_id: (each.host, each.port) for each in answer.brokers}
        return answer.topics[0]

    async def _its_leader(self, topic_id: Uuid) -> tuple[str, int] | None:
        found = await self._look(MetadataRequest.MetadataRequestTopic(topic_id=topic_id, name=None))
        return None if found is None or not found.partitions else self._brokers.get(found.partitions[0].leader_id)

    async def _ask_its_leader(self, topic_id: Uuid, request: Message, version: int) -> Message | None:
        leader = await self._its_leader(topic_id)
        if leader is None:
            return None
        try:
            return await self.peer(*leader).send(request, version=version)
        except OSError, UnsupportedVersionError:
            return None


class PipeliningRecreator(Recreator):
    """Sends all records at once, as soon as it learns of a leader, which may not know yet that it leads."""

    async def _write(self, topic_id: Uuid) -> list[bytes]:
        values = [self._value(topic_id, number) for number in range(self.rng.randint(2, IN_FLIGHT_MAX))]
        producer_id, epoch = await self.begin_producing()
        requests = [
            _produce_request(
                topic_id,
                build_batch(
                    [Record(0, WALL_START_MS, None, value)],
                    producer_id=producer_id,
                    producer_epoch=epoch,
                    base_sequence=sequence,
                ),
            )
            for sequence, value in enumerate(values)
        ]
        while requests:
            leader = await self._its_leader(topic_id)
            answers = [] if leader is None else await self.send_in_order(leader, requests, PRODUCE)
            del requests[: count_written(answers)]
            if requests:
                await self.pause(BACKOFF_S)
        return values


def _produce_request(topic_id: Uuid, records: bytes) -> ProduceRequest:
    part = ProduceRequest.PartitionProduceData(index=0, records=records)
    topic = ProduceRequest.TopicProduceData(topic_id=topic_id, partition_data=[part])
    return ProduceRequest(acks=-1, timeout_ms=3000, topic_data=[topic])
