"""A row's load on one broker, and the blocking requests that set it up."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from bench.capacity.brokers import Broker
from bench.capacity.load import Connection, LoadGenerator, Operation, ResponseError, Steps
from protocol.ids import Uuid
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.schema import Message, decode
from tests.support.wire import ask, frame

CONNECTIONS: Final = 16
SETUP_TIMEOUT_S: Final = 60.0
FLEXIBLE_BODY: Final = 9
"""The position of a flexible response's body: after the size, the correlation id and an empty list of tags."""

_topic_numbers = itertools.count()


class Topic(NamedTuple):
    name: str
    id: Uuid
    partitions: int


class SystemCalls(NamedTuple):
    """The I/O that a request needs at least: the floor server does only this."""

    request_bytes: int
    response_bytes: int
    """Without the records."""
    writes: int = 0
    reads: int = 0
    bytes_each: int = 0
    """Of each write and each read."""


@dataclass(frozen=True)
class Workload:
    operations: Sequence[Operation]
    """They run concurrently."""
    requests_each: int = 1
    """The number of requests that an operation counts as."""
    before_round: Callable[[float], None] = lambda _: None
    """Gets the round's length in seconds."""
    after_round: Callable[[int], None] = lambda _: None
    """Gets the number of completed operations, and raises if the broker's state contradicts it."""
    floor: Sequence[SystemCalls] = ()
    """The requests of one operation."""


def error_codes(value: object) -> Iterator[int]:
    """Yields all error codes other than 0, at any depth of a response."""
    if isinstance(value, list):
        for item in value:
            yield from error_codes(item)
    elif isinstance(value, Message):
        for name in value.__struct_fields__:
            field = getattr(value, name)
            if not name.endswith("error_code"):
                yield from error_codes(field)
            elif field:
                yield field


def checked[R: Message](response: R) -> R:
    if codes := sorted(set(error_codes(response))):
        raise ResponseError(f"{type(response).__name__} has the error codes {codes}")
    return response


def expect(condition: object, problem: str) -> None:
    if not condition:
        raise ResponseError(problem)


def list_offsets_request(topic: Topic) -> ListOffsetsRequest:
    ends = [ListOffsetsRequest.ListOffsetsPartition(partition_index=i, timestamp=-1) for i in range(topic.partitions)]
    topics = [ListOffsetsRequest.ListOffsetsTopic(name=topic.name, partitions=ends)]
    return ListOffsetsRequest(replica_id=-1, topics=topics)


class Client:
    """Sets one row up on one broker, and removes its topics and connections afterwards."""

    def __init__(self, broker: Broker) -> None:
        self.broker = broker
        self.load = LoadGenerator()
        self._address = f"127.0.0.1:{broker.port}"
        self.topics: list[str] = []

    def connect(self, *, tls: bool = False) -> Connection:
        if tls:
            return self.load.connect(self.broker.tls_port, self.broker.tls_context())
        return self.load.connect(self.broker.port)

    def send[R: Message](self, request: Message, version: int, response_type: type[R]) -> R:
        return ask(self._address, request, version, response_type)

    def call[R: Message](
        self, request: Message, version: int, response_type: type[R], until: Callable[[R], object] = lambda _: True
    ) -> R:
        """Repeats the request while it fails: leaders and coordinators take a moment to appear."""
        deadline = time.monotonic() + SETUP_TIMEOUT_S
        while any(error_codes(response := self.send(request, version, response_type))) or not until(response):
            expect(time.monotonic() < deadline, f"{self.broker.name} keeps responding with {response}"[:1000])
            time.sleep(0.02)
        return response

    def attempts(self, problem: str) -> Iterator[None]:
        """Paces a loop that waits for the broker, and raises if the loop goes on for too long."""
        deadline = time.monotonic() + SETUP_TIMEOUT_S
        while time.monotonic() < deadline:
            yield
            time.sleep(0.02)
        raise ResponseError(f"{self.broker.name}: {problem}")

    def create_topic(self, partitions: int, replicas: int = 1) -> Topic:
        """Node 1 leads all partitions."""
        name = f"capacity-{next(_topic_numbers):04}"
        assignments = [
            CreateTopicsRequest.CreatableReplicaAssignment(partition_index=i, broker_ids=[*range(1, replicas + 1)])
            for i in range(partitions)
        ]
        configs = [CreateTopicsRequest.CreatableTopicConfig(name="min.insync.replicas", value=str(replicas))]
        wanted = CreateTopicsRequest.CreatableTopic(
            name=name, num_partitions=-1, replication_factor=-1, assignments=assignments, configs=configs
        )
        created = self.call(CreateTopicsRequest(topics=[wanted], timeout_ms=60_000), 7, CreateTopicsResponse)
        self.topics.append(name)
        topic = Topic(name, created.topics[0].topic_id, partitions)
        self.count_offsets(topic)  # Waits for the leaders.
        return topic

    def count_offsets(self, topic: Topic) -> int:
        response = self.call(list_offsets_request(topic), 7, ListOffsetsResponse)
        return sum(partition.offset for partition in response.topics[0].partitions)

    def find_coordinator(self, key: str, key_type: int = 0) -> None:
        """Makes the broker create the coordinator's topic."""
        self.call(FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key]), 4, FindCoordinatorResponse)

    def repeat[R: Message](
        self, request: Message, version: int, response_type: type[R], is_right: Callable[[R], object]
    ) -> Operation:
        """Returns an operation that sends the request on a connection of its own. A response is decoded and checked
        unless it equals the previous one."""
        self.call(request, version, response_type, until=is_right)
        connection, request_frame, previous = self.connect(), frame(request, version), b""

        def operation() -> Steps:
            nonlocal previous
            connection.send(request_frame)
            response = yield connection
            if response != previous:
                decoded = checked(decode(response_type, version, response, FLEXIBLE_BODY))
                expect(is_right(decoded), f"unexpected response: {decoded}")
                previous = response

        return operation

    def close(self) -> None:
        self.load.close()
        if self.topics:
            self.send(DeleteTopicsRequest(topic_names=self.topics, timeout_ms=60_000), 5, DeleteTopicsResponse)
