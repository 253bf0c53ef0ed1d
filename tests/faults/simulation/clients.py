"""Clients in a simulation: idempotent producers with acks=all, and consumers that read whole partitions.

They follow the protocol as Kafka's clients do: metadata from any broker, requests to leaders, sequence numbers, and
retries of a batch until it is acknowledged. The `Register` records all their responses.
"""

from __future__ import annotations

import asyncio
import math
import random
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import takewhile
from typing import Any, Final, NamedTuple, cast

import msgspec

from broker.network.peer import Peer, PeerSettings
from credentials.outgoing import OPEN
from protocol.errors import DecodeError, ErrorCode
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest as AlterConfigs
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.batch import HEADER_BYTES, RecordBatch, iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.schema import Message, UnsupportedVersionError
from tests.faults.simulation.loop import WALL_START_MS, Life, LifeClock, VirtualLoop
from tests.faults.simulation.machine import MachineRandom
from tests.faults.simulation.register import Register

FetchedData = FetchResponse.PartitionData
ProducedData = ProduceResponse.PartitionProduceResponse

BY_NAME_PRODUCE: Final = 12
BY_NAME_FETCH: Final = 12
BY_NAME_METADATA: Final = 9
BROKER_PORT: Final = 9092
TOPIC: Final = "events"
BATCH_MAX: Final = 25
"""Records that a producer sends at once."""
IN_FLIGHT_MAX: Final = 5
"""Batches of a partition: as many as a log remembers of a producer."""
LINGER_S: Final = 0.05
"""At most, between two batches."""
BACKOFF_S: Final = 0.02
BACKOFF_MAX_S: Final = 0.5
NO_OFFSET: Final = -1
PLENTY: Final = 1000
"""The number of records after which producers slow down to `LEISURE`: these suffice (`plan.py`), and more cost time."""
LEISURE: Final = 4
DISCONNECTIONS_MAX: Final = 3
"""How often a producer believes a broker that names itself as the leader, and then disconnects it. Real clients prefer
another broker at once, whereas random choices could keep asking one that is cut off."""
SILENCE_MAX_S: Final = 9.0
"""Likewise, how long a client may keep choosing a broker that does not respond to its requests for metadata."""
REFUSALS_MAX: Final = 20
"""The limit on consecutive sequence errors: a leader that was deposed without knowing it never returns this many."""

_WRITTEN: Final = frozenset({ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER})
SEQUENCE_LOST: Final = frozenset(
    {ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.UNKNOWN_PRODUCER_ID, ErrorCode.INVALID_PRODUCER_EPOCH}
)


class Client:
    """A client process, or a part of one, with its connections and its view of a topic's leaders."""

    def __init__(
        self,
        loop: VirtualLoop,
        name: str,
        host: str,
        rng: random.Random,
        bootstrap: list[str],
        *,
        topic: str = TOPIC,
        life: Life | None = None,
    ) -> None:
        """`life` is that of the process to which this client belongs."""
        self.name = name
        self.loop = loop
        self.rng = rng
        self.topic = topic
        self.life = life or Life(name, host)
        self._clock = LifeClock(loop, self.life)
        self._bootstrap = bootstrap
        self._peers: dict[tuple[str, int], Peer] = {}
        self._brokers: dict[int, tuple[str, int]] = {}
        self._leaders: dict[int, int] = {}
        self._metadata_host: str | None = None
        self._silent_host: str | None = None
        self._silent_since_s = 0.0
        self._fetch_sessions: dict[int, tuple[int, int, FetchRequest.FetchPartition, FetchedData]] = {}
        """By partition: the id, the next epoch, the last request, and what an empty response stands for."""
        self._epochs: dict[int, int] = {}
        """The highest leader epoch seen, by partition."""
        self.is_stopping = False
        self.request_timeout_s = 8.0
        self.expects_damage = False
        self.changed_headers: set[bytes] = set()
        """Whether faults may damage batches. It then asks again for a batch with a wrong checksum."""

    def peer(self, host: str, port: int = BROKER_PORT) -> Peer:
        peer = self._peers.get((host, port))
        if peer is None:
            settings = PeerSettings(
                self.name, OPEN, request_timeout_s=self.request_timeout_s, setup_timeout_s=3.0, in_flight_max=20
            )
            peer = self._peers[host, port] = Peer(host, port, settings, self._clock, MachineRandom(self.rng))
        return peer

    async def ask_any[R: Message](self, request: Message, answer: type[R], version: int | None = None) -> R | None:
        return await self.ask(self.rng.choice(self._bootstrap), request, answer, version)

    async def ask[R: Message](
        self, host: str, request: Message, answer: type[R], version: int | None = None
    ) -> R | None:
        try:
            response = await self.peer(host).send(request, version=version)
        except OSError, UnsupportedVersionError:
            return None
        assert isinstance(response, answer)
        return response

    async def ask_leader(self, partition: int, request: Message, version: int) -> Message | None:
        leader = await self._leader(partition)
        if leader is None:
            return None
        try:
            return await self.peer(*leader).send(request, version=version)
        except OSError, UnsupportedVersionError:
            self.forget(partition)
            return None

    async def _leader(self, partition: int) -> tuple[str, int] | None:
        if partition not in self._leaders:
            await self.refresh()
        address = self._brokers.get(self._leaders.get(partition, -1))
        if address is None:
            self.forget(partition)
        return address

    async def run(self) -> None:
        """Runs the client's workload."""

    async def refresh(self, avoided_host: str | None = None) -> MetadataResponse | None:
        request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=self.topic)])
        began_s = self.loop.now
        if avoided_host is None and began_s - self._silent_since_s >= SILENCE_MAX_S:
            avoided_host = self._silent_host
        host = self.rng.choice([each for each in self._bootstrap if each != avoided_host] or self._bootstrap)
        response = await self.ask(host, request, MetadataResponse, BY_NAME_METADATA)
        if response is None and host != self._silent_host:
            self._silent_host, self._silent_since_s = host, began_s
        elif response is not None:
            self._metadata_host, self._silent_host = host, None
            self._brokers = {each.node_id: (each.host, each.port) for each in response.brokers}
            for topic in response.topics:
                for each in topic.partitions:
                    # A broker that was cut off reports stale leaders.
                    epoch = self._epochs.setdefault(each.partition_index, -1)
                    if each.leader_id >= 0 and each.leader_epoch >= epoch:
                        self._leaders[each.partition_index] = each.leader_id
                        self._epochs[each.partition_index] = each.leader_epoch
        return response

    async def fetch(
        self, partition: int, offset: int, max_bytes: int, max_wait_ms: int, *, is_stable: bool = False
    ) -> FetchedData | None:
        """Fetches from the leader; None if it gives no usable response. The caller handles OFFSET_OUT_OF_RANGE. With
        `is_stable`, only records before the first open transaction are returned (read_committed)."""
        part = FetchRequest.FetchPartition(
            partition=partition,
            current_leader_epoch=self._epochs.get(partition, -1),
            fetch_offset=offset,
            partition_max_bytes=max_bytes,
        )
        topic = FetchRequest.FetchTopic(topic=self.topic, partitions=[part])
        # Every other partition is read in a session.
        session_id, epoch, asked, answer = self._fetch_sessions.pop(partition, (0, -(partition % 2), None, None))
        request = FetchRequest(
            max_wait_ms=max_wait_ms,
            min_bytes=1,
            max_bytes=1 << 20,
            isolation_level=int(is_stable),
            session_id=session_id,
            session_epoch=epoch,
            topics=[] if part == asked else [topic],
        )
        response = cast(FetchResponse | None, await self.ask_leader(partition, request, BY_NAME_FETCH))
        if response is None or response.error_code or not (response.responses or answer):
            self.forget(partition)
            return None
        answer = response.responses[0].partitions[0] if response.responses else answer
        assert answer is not None
        if response.session_id and not answer.error_code:
            unchanged = msgspec.structs.replace(answer, records=b"", aborted_transactions=None)
            self._fetch_sessions[partition] = response.session_id, epoch + 1, part, unchanged
        if answer.error_code:
            self.forget(partition)
            return answer if answer.error_code == ErrorCode.OFFSET_OUT_OF_RANGE else None
        if self.expects_damage and answer.records:
            answer.records = self.intact(answer.records)
            if not answer.records:
                self.forget(partition)
                return None
        return answer

    def intact(self, records: Any) -> bytes:
        """Returns the fetched batches, up to the first in which a client would notice damage, or whose offset a
        fault has changed: a broker serves that until it is scrubbed (docs/fix/repair.md)."""
        data = bytes(records or b"")
        batches = takewhile(
            lambda each: bytes(each.buffer[:HEADER_BYTES]) not in self.changed_headers, valid_batches(data)
        )
        return b"".join(each.buffer for each in batches) if self.expects_damage else data

    def heard_of(self, partition: int, epoch: int) -> None:
        """Records a leader epoch learned from another source, which makes the leaders of earlier epochs stale."""
        if epoch > self._epochs.get(partition, -1):
            self._epochs[partition] = epoch
            self.forget(partition)

    def forget(self, partition: int) -> None:
        self._leaders.pop(partition, None)

    async def pause(self, seconds: float) -> None:
        await asyncio.sleep(self.rng.uniform(0, seconds))

    async def begin_producing(self) -> tuple[int, int]:
        """A producer id and its epoch."""
        while True:
            request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=1000)
            answer = await self.ask_any(request, InitProducerIdResponse)
            if answer is not None and answer.error_code == ErrorCode.NONE:
                return answer.producer_id, answer.producer_epoch
            await self.pause(0.5)

    async def send_in_order(
        self, leader: tuple[str, int], requests: Sequence[ProduceRequest], version: int = BY_NAME_PRODUCE
    ) -> list[ProducedData | None]:
        """Pipelines the batches as librdkafka does: without waiting for responses, over one connection, and to one
        leader until all responses have arrived. Unwritten batches must be sent again, starting with the first; see
        `count_written`."""
        answers: list[asyncio.Task[ProducedData | None]] = []
        for request in requests:
            if any(each.done() and each.result() is None for each in answers):
                break
            answers.append(asyncio.create_task(self._produce(self.peer(*leader), request, version)))
            await self.pause(LINGER_S)
        return await asyncio.gather(*answers)

    async def _produce(self, peer: Peer, request: ProduceRequest, version: int) -> ProducedData | None:
        try:
            response = await peer.send(request, version=version)
        except OSError, UnsupportedVersionError:
            return None
        assert isinstance(response, ProduceResponse)
        return response.responses[0].partition_responses[0]


def valid_batches(data: bytes) -> Iterator[RecordBatch]:
    """Yields the batches before the first that is incomplete, malformed or has a wrong checksum."""
    with suppress(DecodeError):
        yield from takewhile(RecordBatch.is_valid_crc, iter_batches(data, partial_tail=True))


def alter_configs_request(kind: int, name: str, settings: Mapping[str, str | None]) -> AlterConfigs:
    """A value of None deletes the setting."""
    configs = [
        AlterConfigs.AlterableConfig(name=key, config_operation=int(value is None), value=value)
        for key, value in settings.items()
    ]
    resource = AlterConfigs.AlterConfigsResource(resource_type=kind, resource_name=name, configs=configs)
    return AlterConfigs(resources=[resource])


def last_epoch(answer: FetchedData) -> int:
    """The leader's epoch of the last record that a fetch has brought; clients commit it with their position."""
    assert isinstance(answer.records, bytes | bytearray | memoryview)
    return [batch.partition_leader_epoch for batch in iter_batches(bytes(answer.records), partial_tail=True)][-1]


class Batch(NamedTuple):
    values: list[bytes]
    request: ProduceRequest


class Producer(Client):
    """One batch at a time for each partition, repeated until it is acknowledged."""

    def __init__(
        self,
        *arguments: Any,
        register: Register,
        partitions: int,
        think_s: float,
        pause_max_s: float = math.inf,
        uses_clock: bool = False,
        age_ms: int = 0,
    ) -> None:
        """With `uses_clock`, timestamps are the present time, as a queue with a delay needs them. `age_ms` makes
        them older, as in a backfill."""
        super().__init__(*arguments)
        self._uses_clock = uses_clock
        self._age_ms = age_ms
        self._register = register
        self._partitions = partitions
        self._think_s = think_s
        self._pause_max_s = pause_max_s
        self._producer_id = self._epoch = -1

    async def run(self) -> None:
        self._producer_id, self._epoch = await self.begin_producing()
        self._register.producer_began(self._producer_id, self.name)
        await asyncio.gather(*(self._write(partition) for partition in range(self._partitions)))

    async def _write(self, partition: int) -> None:
        number = 0
        while not self.is_stopping:
            batch = self._next_batch(partition, number)
            if not await self._deliver(partition, batch):
                return
            number += len(batch.values)
            await self._think()

    def _next_batch(self, partition: int, number: int) -> Batch:
        count = self.rng.randint(1, BATCH_MAX)
        values = [
            f"{self.name}:{partition}:{number + i}:".encode() + b"x" * self.rng.randrange(200) for i in range(count)
        ]
        self._register.sent(partition, values)
        first_ms = WALL_START_MS - self._age_ms + (int(self.loop.now * 1000) if self._uses_clock else number)
        records = [Record(i, first_ms + i, None, value) for i, value in enumerate(values)]
        data = build_batch(records, producer_id=self._producer_id, producer_epoch=self._epoch, base_sequence=number)
        part = ProduceRequest.PartitionProduceData(index=partition, records=data)
        topic = ProduceRequest.TopicProduceData(name=self.topic, partition_data=[part])
        return Batch(values, ProduceRequest(acks=-1, timeout_ms=3000, topic_data=[topic]))

    async def _think(self, batches: int = 1) -> None:
        is_plenty = len(self._register.acked_values) >= PLENTY
        pause_s = self._think_s * batches * (LEISURE if is_plenty else 1)
        await self.pause(min(pause_s, self._pause_max_s))

    async def _deliver(self, partition: int, batch: Batch) -> bool:
        backoff_s = BACKOFF_S
        refusals = 0
        while True:
            response = cast(ProduceResponse | None, await self.ask_leader(partition, batch.request, BY_NAME_PRODUCE))
            if response is not None:
                answer = response.responses[0].partition_responses[0]
                code = ErrorCode(answer.error_code)
                if code in _WRITTEN:
                    self._register.acknowledged(partition, answer.base_offset, batch.values, self.name)
                    return True
                refusals = refusals + 1 if code in SEQUENCE_LOST else 0
                if refusals > REFUSALS_MAX:
                    self._register.violation(f"{self.name} is told {code.name} for {batch.values[0][:30]!r}")
                    return False
                self.forget(partition)
            await self.pause(backoff_s)
            backoff_s = min(2 * backoff_s, BACKOFF_MAX_S)


class PipeliningProducer(Producer):
    """Several batches of a partition are in flight at once; see `Client.send_in_order`."""

    async def _write(self, partition: int) -> None:
        number = refusals = disconnections = 0
        backoff_s = BACKOFF_S
        waiting: list[Batch] = []
        while waiting or not self.is_stopping:
            for _ in range(self.rng.randint(1, IN_FLIGHT_MAX) - len(waiting)):
                if not self.is_stopping:
                    waiting.append(self._next_batch(partition, number))
                    number += len(waiting[-1].values)
            leader = await self._leader(partition)
            answers = [] if leader is None else await self.send_in_order(leader, [each.request for each in waiting])
            written = count_written(answers)
            for batch, answer in zip(waiting[:written], answers, strict=False):
                offset = answer.base_offset if is_written(answer) and answer is not None else NO_OFFSET
                self._register.acknowledged(partition, offset, batch.values, self.name)
            del waiting[:written]
            first = ErrorCode(answers[0].error_code) if answers and answers[0] is not None else ErrorCode.NONE
            refusals = refusals + 1 if not written and first in SEQUENCE_LOST else 0
            if refusals > REFUSALS_MAX:
                self._register.violation(f"{self.name} is told {first.name} for {waiting[0].values[0][:30]!r}")
                return
            is_lost = leader is not None and leader[0] == self._metadata_host and answers[:1] == [None]
            disconnections = disconnections + 1 if is_lost else 0
            if waiting:
                self.forget(partition)
                await self.pause(backoff_s)
                if disconnections >= DISCONNECTIONS_MAX:
                    await self.refresh(self._metadata_host)
                backoff_s = min(2 * backoff_s, BACKOFF_MAX_S)
            else:
                backoff_s = BACKOFF_S
                await self._think(written)


def is_written(answer: ProducedData | None) -> bool:
    return answer is not None and answer.error_code in _WRITTEN


def count_written(answers: Sequence[ProducedData | None]) -> int:
    """As in librdkafka, a written batch proves that all earlier ones were written."""
    return max((count for count, answer in enumerate(answers, 1) if is_written(answer)), default=0)


class Consumer(Client):
    """Reads every partition from its start on, one fetch at a time."""

    def __init__(self, *arguments: Any, register: Register, partitions: int) -> None:
        super().__init__(*arguments)
        self._register = register
        self.positions = dict.fromkeys(range(partitions), 0)

    async def run(self) -> None:
        await asyncio.gather(*(self._read(partition) for partition in self.positions))

    async def _read(self, partition: int) -> None:
        while not self.is_stopping:
            position = self.positions[partition]
            size = self.rng.choice((1000, 20_000, 100_000))
            answer = await self.fetch(partition, position, size, 1500)
            if answer is None:
                await self.pause(0.3)
            elif answer.records:
                self.positions[partition] = self._register.taken(self.name, partition, position, answer)
            elif answer.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                self._register.out_of_range(partition, position, self.name)
