"""An idempotent producer for callers that have many records at once and wait for their offsets.

It uses acks=all, and has at most one batch in flight per partition. A retry uses the same sequence number, so the
broker stores the batch only once. Only one thread at a time may use a `Producer`. Each call may pass a different
`Client`, as long as the cluster and the login are the same. Counterparts: KafkaProducer, Sender, TransactionManager.
"""

from __future__ import annotations

import random
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from client.client import Client
from client.connection import Connection, InFlightRequest
from client.errors import ClientError, RefusedError, UnreachableError, check
from client.offsets import leaders
from client.produce import LAST_VERSION_WITH_TOPIC_NAMES, partition_for_key
from client.topics import partitions_to_write
from protocol.errors import ErrorCode
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import RecordsBuilder
from protocol.records.compression import CompressionType
from protocol.records.record import Header, increment_sequence

BATCH_BYTES: Final = 256 << 10
AT_ONCE_BYTES: Final = 8 << 10
"""The maximum total size of the records in one call of `Producer.begin`.

A request of this size fits into an empty socket buffer, so sending it does not block.
"""
AT_ONCE_S: Final = 0.05
RECORD_OVERHEAD_BYTES: Final = 16
LEADERS_S: Final = 5.0
"""How long a topic's partitions and leaders are cached, unless a broker's response shows that they are outdated."""
TOPICS_MAX: Final = 100
SEQUENCES_MAX: Final = 10_000
"""The maximum number of partitions whose sequence numbers are tracked.

Beyond that, the producer starts again with a new producer id.
"""
_FORGOTTEN: Final = (
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode.UNKNOWN_PRODUCER_ID,
    ErrorCode.INVALID_PRODUCER_EPOCH,
)
"""The error codes which show that the broker has lost this producer's state, for example because the topic was
recreated.
"""
_UNDECIDED: Final = (
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.NOT_ENOUGH_REPLICAS,
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
)
"""The error codes that the producer retries, in addition to those that `Client.retry` always retries."""
_TOO_LARGE: Final = (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE)


class NewRecord(NamedTuple):
    key: bytes | None
    value: bytes | None
    partition: int | None = None
    """The partition to write to. If None, the partition is chosen by the record's key, as in Java's producers."""
    headers: Sequence[Header] = ()
    timestamp: int | None = None

    @property
    def size(self) -> int:
        headers = sum(len(name) + len(value or b"") + 2 for name, value in self.headers)
        return len(self.key or b"") + len(self.value or b"") + headers + RECORD_OVERHEAD_BYTES


class RecordMetadata(NamedTuple):
    partition: int
    offset: int
    timestamp: int


type Outcome = RecordMetadata | ClientError


class NoSuchPartitionError(ClientError):
    """A record names a partition that its topic does not have."""


class _Batch:
    def __init__(self, indexes: list[int], *, is_oversized: bool = False) -> None:
        self.indexes = indexes
        """The indexes of the batch's records in the caller's list."""
        self.is_oversized = is_oversized
        """Whether the broker has rejected its only record as too large."""
        self.data: bytes | None = None
        """The encoded batch, which the first attempt builds and all retries send unchanged."""
        self.producer_id = -1


class _Call:
    """The state of one call of `Producer.write`: its records, the batches still to send, and the outcomes so far."""

    def __init__(self, topic: str, records: Sequence[NewRecord], now_ms: int) -> None:
        self.topic = topic
        self.records = records
        self.now_ms = now_ms
        self.outcomes: dict[int, Outcome] = {}
        self.waiting: dict[int, deque[_Batch]] = {}
        self.is_in_flight = False
        """Whether `begin` has sent a request whose response is unread."""

    def timestamp(self, index: int) -> int:
        timestamp = self.records[index].timestamp
        return self.now_ms if timestamp is None else timestamp

    def take(self, partition: int) -> _Batch:
        batch = self.waiting[partition].popleft()
        if not self.waiting[partition]:
            del self.waiting[partition]
        return batch


class PendingWrite(NamedTuple):
    """A write that `Producer.begin` has started, and whose first Produce request is in flight."""

    call: _Call
    connection: Connection
    sent: InFlightRequest


class Producer:
    def __init__(
        self, compression: int = 0, clock: Callable[[], float] = time.time, *, compresses_oversized: bool = False
    ) -> None:
        """With `compresses_oversized`, a record that is too large is retried with gzip, which all consumers read."""
        self._compresses_oversized = compresses_oversized
        self._compression = compression
        self._clock = clock
        self._identity: tuple[int, int] | None = None
        self._sequences: dict[tuple[str, int], int] = {}
        self._leaders: dict[str, tuple[float, dict[int, int | None]]] = {}

    def write(self, client: Client, topic: str, records: Sequence[NewRecord]) -> list[Outcome]:
        """Writes records to a topic, and returns each record's metadata or error. Records of one partition keep their
        order.

        A record that fails with UnreachableError may have been written nevertheless. Raises ClientError if the topic
        cannot be used.
        """
        named = max((each.partition for each in records if each.partition is not None), default=0)
        if named >= len(self._leaders_of(client, topic)):
            self._leaders.pop(topic, None)  # The topic may have grown.
        call = _Call(topic, records, round(self._clock() * 1000))
        self._distribute(call, self._leaders_of(client, topic))
        return self._complete(client, call)

    def begin(self, client: Client, topic: str, records: Sequence[NewRecord]) -> PendingWrite | None:
        """Starts a write without blocking, for callers on an event loop.

        The records must be small and must all go to one leader. The connection to that leader must be ready. Otherwise
        the result is None, and the caller must use `write`.

        To finish the write, wait until the result's `connection` is readable, and then call `receive`. Alternatively,
        call `resume`, which blocks.
        """
        since, known = self._leaders.get(topic, (0.0, {}))
        is_known = self._identity is not None and 0 <= self._clock() - since < LEADERS_S
        if not is_known or sum(each.size for each in records) > AT_ONCE_BYTES:
            return None
        call = _Call(topic, records, round(self._clock() * 1000))
        self._distribute(call, known)
        leader_ids = {known[partition] for partition in call.waiting}
        leader = leader_ids.pop() if len(leader_ids) == 1 and not call.outcomes else None
        connection = None if leader is None else client.ready_connection(leader)
        if connection is None:
            return None
        try:
            sent = connection.send(
                self._request(client, call, list(call.waiting)),
                time.monotonic() + AT_ONCE_S,
                LAST_VERSION_WITH_TOPIC_NAMES,
            )
        except OSError:
            client.close()  # A broker stores nothing of an incomplete request.
            return None
        call.is_in_flight = True
        return PendingWrite(call, connection, sent)

    def receive(self, client: Client, pending: PendingWrite, timeout_s: float = AT_ONCE_S) -> list[Outcome] | None:
        """Reads the response to a write from `begin`.

        Returns each record's outcome, or None if the caller must finish the write with `resume`.
        """
        call = pending.call
        call.is_in_flight = False
        try:
            response = pending.connection.receive(pending.sent, time.monotonic() + timeout_s)
        except OSError:
            client.close()
            self._leaders.pop(call.topic, None)
            return None
        assert isinstance(response, ProduceResponse)
        for each in response.responses[0].partition_responses:
            if self._settle(call, each) is not None:
                self._leaders.pop(call.topic, None)
        return None if call.waiting else self._complete(client, call)

    def resume(self, client: Client, pending: PendingWrite) -> list[Outcome]:
        """Finishes a write from `begin`, blocking and retrying as `write` does.

        A batch that was already sent keeps its sequence number.
        """

        def attempt() -> None:
            if pending.call.is_in_flight:
                self.receive(client, pending, client.request_timeout_ms / 1000)
            if pending.call.waiting:
                self._send_next(client, pending.call)

        return self._complete(client, pending.call, attempt)

    def _complete(self, client: Client, call: _Call, attempt: Callable[[], None] | None = None) -> list[Outcome]:
        records = call.records
        try:
            while call.waiting:
                client.retry(attempt or (lambda: self._send_next(client, call)))
        except ClientError as error:
            self._identity = None  # The next sequence numbers are unknown.
            return [call.outcomes.get(index, error) for index in range(len(records))]
        return [call.outcomes[index] for index in range(len(records))]

    def _leaders_of(self, client: Client, topic: str) -> dict[int, int | None]:
        since, known = self._leaders.get(topic, (0.0, {}))
        if not 0 <= self._clock() - since < LEADERS_S:
            known = client.retry(lambda: _fetch_leaders(client, topic))
            if len(self._leaders) >= TOPICS_MAX:
                self._leaders.clear()
            self._leaders[topic] = (self._clock(), known)
        return known

    def _distribute(self, call: _Call, known: dict[int, int | None]) -> None:
        sticky: int | None = None
        indexes: dict[int, list[int]] = {}
        for index, record in enumerate(call.records):
            partition = record.partition
            if partition is None and record.key is not None:
                partition = partition_for_key(record.key, len(known))
            elif partition is None:
                if sticky is None:
                    sticky = random.choice([number for number, leader in known.items() if leader is not None] or [0])
                partition = sticky
            if partition in known:
                indexes.setdefault(partition, []).append(index)
            else:
                problem = f"The topic {call.topic} has no partition {partition}, only 0 to {len(known) - 1}"
                call.outcomes[index] = NoSuchPartitionError(problem)
        call.waiting = {partition: deque(_batches(call.records, each)) for partition, each in indexes.items()}

    def _send_next(self, client: Client, call: _Call) -> None:
        """Sends the next waiting batch of each partition.

        If a batch fails with a retriable error, this method still sends the other batches, and then raises that error.
        """
        by_leader: dict[int | None, list[int]] = {}
        known = self._leaders_of(client, call.topic)
        for partition in call.waiting:
            by_leader.setdefault(known.get(partition), []).append(partition)
        failure: ClientError | None = None
        for leader, partitions in by_leader.items():
            try:
                if leader is None:
                    raise UnreachableError(f"{call.topic}-{partitions[0]} currently has no leader")
                for response in self._send_batches(client, call, leader, partitions):
                    failure = self._settle(call, response) or failure
            except UnreachableError as error:
                failure = error
        if failure is not None:
            self._leaders.pop(call.topic, None)
            raise failure

    def _send_batches(
        self, client: Client, call: _Call, leader: int, partitions: list[int]
    ) -> list[ProduceResponse.PartitionProduceResponse]:
        if self._identity is None or len(self._sequences) > SEQUENCES_MAX:
            self._identity, self._sequences = _new_identity(client, call.topic), {}
        request = self._request(client, call, partitions)
        return (
            client.ask(request, ProduceResponse, leader, newest=LAST_VERSION_WITH_TOPIC_NAMES)
            .responses[0]
            .partition_responses
        )

    def _request(self, client: Client, call: _Call, partitions: list[int]) -> ProduceRequest:
        data = [
            ProduceRequest.PartitionProduceData(index=each, records=self._build_batch(call, each))
            for each in partitions
        ]
        topics = [ProduceRequest.TopicProduceData(name=call.topic, partition_data=data)]
        return ProduceRequest(acks=-1, timeout_ms=client.request_timeout_ms, topic_data=topics)

    def _build_batch(self, call: _Call, partition: int) -> bytes:
        batch = call.waiting[partition][0]
        if batch.data is None:
            assert self._identity is not None
            batch.producer_id, epoch = self._identity
            builder = RecordsBuilder(
                compression=CompressionType.GZIP if batch.is_oversized else self._compression,
                producer_id=batch.producer_id,
                producer_epoch=epoch,
                base_sequence=self._sequences.get((call.topic, partition), 0),
            )
            for index in batch.indexes:
                record = call.records[index]
                builder.append(call.timestamp(index), record.key, record.value, list(record.headers))
            batch.data = builder.build()
        return batch.data

    def _settle(self, call: _Call, response: ProduceResponse.PartitionProduceResponse) -> ClientError | None:
        """Handles the broker's response for one batch.

        Returns the error if the batch must be retried after a backoff, and otherwise None.
        """
        partition, code = response.index, response.error_code
        if not code:
            self._succeed(call, response)
            return None
        error = RefusedError(code, response.error_message, "write", topic=call.topic)
        batch = call.waiting[partition][0]
        if code in _FORGOTTEN:
            self._identity, batch.data = None, None
        if error.is_retriable or code in _UNDECIDED or code in _FORGOTTEN:
            return UnreachableError(str(error))
        call.take(partition)
        if code in _TOO_LARGE and (half := len(batch.indexes) // 2):
            halves = [_Batch(batch.indexes[half:]), _Batch(batch.indexes[:half])]
            call.waiting.setdefault(partition, deque()).extendleft(halves)
        elif code in _TOO_LARGE and self._compresses_oversized and not batch.is_oversized:
            call.waiting.setdefault(partition, deque()).appendleft(_Batch(batch.indexes, is_oversized=True))
        else:
            call.outcomes |= dict.fromkeys(batch.indexes, error)
        if code == ErrorCode.UNKNOWN_SERVER_ERROR:
            self._identity = None  # The batch may have used its sequence numbers.
        return None

    def _succeed(self, call: _Call, response: ProduceResponse.PartitionProduceResponse) -> None:
        batch = call.take(response.index)
        for offset, index in enumerate(batch.indexes, response.base_offset):
            timestamp = call.timestamp(index) if response.log_append_time_ms < 0 else response.log_append_time_ms
            call.outcomes[index] = RecordMetadata(response.index, offset, timestamp)
        if self._identity is not None and self._identity[0] == batch.producer_id:
            key = (call.topic, response.index)
            self._sequences[key] = increment_sequence(self._sequences.get(key, 0), len(batch.indexes))


def _batches(records: Sequence[NewRecord], indexes: list[int]) -> Iterator[_Batch]:
    start = size = 0
    for end, index in enumerate(indexes):
        if size and size + records[index].size > BATCH_BYTES:
            yield _Batch(indexes[start:end])
            start, size = end, 0
        size += records[index].size
    yield _Batch(indexes[start:])


def _fetch_leaders(client: Client, topic: str) -> dict[int, int | None]:
    found = leaders(client, [topic], "write")
    if not found:
        partitions_to_write(client, topic)  # The cluster may create it.
        found = leaders(client, [topic], "write")
    if not found:
        raise UnreachableError(f"The topic {topic} is being created")
    return {partition.partition: leader for partition, leader in found.items()}


def _new_identity(client: Client, topic: str) -> tuple[int, int]:
    response = client.ask(InitProducerIdRequest(transactional_id=None), InitProducerIdResponse, newest=4)
    code = response.error_code
    # Write permission on any topic suffices for a producer id, so that is the missing ACL.
    is_refused = code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    check(ErrorCode.TOPIC_AUTHORIZATION_FAILED if is_refused else code, operation="write", topic=topic)
    return response.producer_id, response.producer_epoch
