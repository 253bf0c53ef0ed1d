"""The methods that `Broker` and `Cluster` share: writing and reading records, inspecting groups, injecting faults.

The methods use the nodes' control channel, so injected faults do not affect them. They may be called from a coroutine.
Only the methods that wait for clients (`wait_for_records`, `wait_until_consumed`) have async variants.

Like a consumer, the methods see only replicated records, and so they sometimes have to wait:

- A record written with `acks=1` may not be replicated yet. `records` and `lag` wait up to a second for it.
- `wait_until_consumed` does not return while the topic has unreplicated records.
- During a leader election or the commit of a transaction, a read waits up to 15 seconds, and then raises `BrokerError`.

The environment variable BARNABAS_TEST_TIMEOUT_FACTOR multiplies these times, and every `timeout` argument.
"""

from __future__ import annotations

import asyncio
import datetime
import json
import time
import zlib
from abc import ABC, abstractmethod
from collections.abc import Generator, Iterable, Mapping
from decimal import Decimal
from difflib import get_close_matches
from typing import Any, NoReturn, TypeVar
from uuid import UUID

from . import clock
from .arguments import check_arguments, header_pairs, setting_texts, to_bytes
from .errors import BrokerError
from .members import Member
from .messages import (
    ClearFaults,
    ConfigureGroup,
    CreateTopic,
    Decode,
    Encode,
    Fault,
    JavaPartition,
    Produce,
    Record,
    Refusals,
    Topics,
)
from .queries import PAUSE_S, Queries, retry
from .timeouts import scale_timeout
from .values import to_json

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

T = TypeVar("T")


class Helpers(ABC):
    @property
    @abstractmethod
    def _all_members(self) -> list[Member]: ...

    @property
    def _running(self) -> list[Member]:
        """The nodes that are running and not paused."""
        return [each for each in self._all_members if each.process.is_running and not each.process.is_paused]

    @property
    def _members(self) -> list[Member]:
        """The nodes that clients can reach."""
        return self._running

    @property
    def _connected(self) -> list[Member]:
        """The nodes that clients can reach and that are not cut off from the majority of the nodes."""
        return self._members

    def __reduce__(self) -> NoReturn:
        raise TypeError("only forked processes can have this object: give others its bootstrap_servers")

    # Schemas, and HTTP.

    @property
    def schema_registry_url(self) -> str:
        """The URL of the broker's schema registry.

        The registry starts when the first HTTP request arrives. A reset of the broker empties the registry.
        """
        return f"http://{self._first.registry_port}"

    @property
    def rest_proxy_url(self) -> str:
        """The URL of the broker's REST proxy. The proxy starts when the first HTTP request arrives."""
        return f"http://{self._first.rest_port}"

    @check_arguments
    def decode(self, data: bytes | Record | None, *, key: bool = False) -> Any:
        """Decodes a record's value into JSON-like Python objects. With `key`, decodes the record's key instead. Returns
        None if the value or key is null.

        `data` may also be plain bytes, as in `decode(record.value)`. Pass the whole record if its schema is named in a
        header. Raises BrokerError if the schema is not in this broker's registry.
        """
        content = (data.key if key else data.value) if isinstance(data, Record) else data
        if content is None:
            return None
        request = Decode(self.schema_registry_url, bytes(content), part="key" if key else "value")
        if isinstance(data, Record):
            request.topic, request.headers = data.topic, data.headers
        return json.loads(self._first.process.ask(request, bytes))

    @check_arguments
    def encode(
        self,
        value: str | float | bool | Decimal | datetime.date | datetime.time | UUID | dict[str, Any] | list[Any] | None,
        subject: str,
        schema: str | None = None,
        *,
        message: str | None = None,
    ) -> bytes:
        """Encodes a value with the latest schema of a subject, and returns bytes that can be passed to `produce`.

        `schema` is the text of a schema to register first. `message` selects a Protobuf message. Raises BrokerError if
        the value does not match the schema.
        """
        request = Encode(self.schema_registry_url, to_json(value).encode(), subject, schema, message)
        data: bytes = self._first.process.ask(request, bytes)
        return data

    # Records.

    @check_arguments
    def create_topic(
        self, name: str, partitions: int = 1, *, replication_factor: int = -1, config: Mapping[str, str] | None = None
    ) -> None:
        """Creates a topic. `config` has topic settings, such as `cleanup.policy`."""
        request = CreateTopic(name, partitions, replication_factor, setting_texts(config))
        self._first.process.ask(request)

    @check_arguments
    def produce(
        self,
        topic: str,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Mapping[str, bytes | str | None] | Iterable[tuple[str, bytes | str | None]] = (),
        partition: int | None = None,
        timestamp: int | None = None,
        partitioner: str = "consistent_random",
    ) -> Record:
        """Writes a record, and returns it as stored. Creates the topic if it is missing.

        Strings are encoded as UTF-8. If no `partition` is given, records with equal keys go to the same partition, and
        records without a key go to partition 0.

        `partitioner` takes librdkafka's names. The default hashes keys like confluent-kafka's default. `murmur2_random`
        hashes them like the Java client and `barnabas produce`.
        """
        if partitioner not in ("consistent_random", "murmur2_random"):
            raise ValueError(f"partitioner takes 'consistent_random' or 'murmur2_random', not {partitioner!r}")
        content = to_bytes(key), to_bytes(value), header_pairs(headers)
        at_ms = time.time_ns() // 1_000_000 if timestamp is None else timestamp
        partitions = len(self._queries.leaders(topic, creates=True))
        if partition is None:
            partition = self._choose_partition(content[0], partitions, partitioner)
        if not 0 <= partition < partitions:
            raise ValueError(f"topic {topic} has partitions 0 to {partitions - 1}, and no partition {partition}")
        request = Produce(topic, partition, at_ms, *content)

        def write() -> tuple[int, int] | None:
            leader = self._queries.leaders(topic, creates=True)[request.partition]
            stored: tuple[int, int] | None = leader.process.ask(request, tuple[int, int] | None)
            return stored

        offset, at_ms = retry(write, f"the leader of {topic}-{partition} keeps changing")
        return Record(topic, partition, offset, at_ms, *content)

    def _choose_partition(self, key: bytes | None, partition_count: int, partitioner: str) -> int:
        if key is None:
            return 0
        if partitioner == "consistent_random":
            return zlib.crc32(key) % partition_count
        # This package has no dependencies, and the node has the hash function already.
        partition: int = self._first.process.ask(JavaPartition(key, partition_count), int)
        return partition

    @check_arguments
    def records(self, topic: str, *, uncommitted: bool = False) -> list[Record]:
        """Returns all records of a topic, ordered by partition and offset. A missing topic has none.

        Records of open or aborted transactions are omitted, unless `uncommitted` is set.
        """
        self._queries.await_replication(topic)
        return self._queries.records(topic, uncommitted=uncommitted)

    def wait_for_records(
        self, topic: str, count: int = 1, *, timeout: float = 10.0, uncommitted: bool = False
    ) -> list[Record]:
        """Waits until a topic exists and has at least `count` records, and returns all of the topic's records. Raises
        TimeoutError.
        """
        return _run_blocking(self._until_records(topic, count, timeout, uncommitted), "wait_for_records_async")

    async def wait_for_records_async(
        self, topic: str, count: int = 1, *, timeout: float = 10.0, uncommitted: bool = False
    ) -> list[Record]:
        """Waits until a topic exists and has at least `count` records, and returns all of the topic's records. Other
        tasks run meanwhile. Raises TimeoutError.
        """
        return await _run_async(self._until_records(topic, count, timeout, uncommitted))

    # Groups.

    @check_arguments
    def configure_group(self, group: str, config: Mapping[str, str]) -> None:
        """Sets a group's configuration, such as `share.auto.offset.reset`. The group need not exist yet."""
        request = ConfigureGroup(group, setting_texts(config))
        for member in self._connected or [self._first]:  # Each node responds once it has applied the change.
            member.process.ask(request)

    @check_arguments
    def committed(self, group: str) -> dict[tuple[str, int], int]:
        """Returns a group's committed offsets, by topic and partition.

        Each is the offset of the next record to read. For a share group, it is the offset of the first record that is
        neither accepted nor archived.
        """
        if shares := self._queries.shares(group):
            return {partition: share.start_offset for partition, share in shares.items()}
        return self._queries.committed(group)

    @check_arguments
    def lag(self, group: str, topic: str | None = None) -> dict[tuple[str, int], int]:
        """Returns the number of records that a group has not committed yet, by topic and partition.

        If `topic` is not given, the result covers the topics in which the group has committed offsets. For a share
        group, a record counts as committed once it is accepted or archived.
        """
        committed = self.committed(group)
        done = {partition: share.done for partition, share in self._queries.shares(group).items()}
        topics = {name for name, _ in committed} if topic is None else {topic}
        lag: dict[tuple[str, int], int] = {}
        for name in sorted(topics):
            self._queries.await_replication(name)
            offsets = {partition: committed.get((name, partition), 0) for partition in self._queries.leaders(name)}
            lag.update({(name, partition): 0 for partition in offsets})
            for record in self._queries.records(name, offsets):
                runs = done.get((name, record.partition), ())
                lag[name, record.partition] += not any(first <= record.offset <= last for first, last in runs)
        return lag

    def wait_until_consumed(self, topic: str, group: str, *, timeout: float = 10.0) -> None:
        """Waits until the topic and the group exist, and the group has committed offsets up to the end of the topic.
        Raises TimeoutError.
        """
        _run_blocking(self._until_consumed(topic, group, timeout), "wait_until_consumed_async")

    async def wait_until_consumed_async(self, topic: str, group: str, *, timeout: float = 10.0) -> None:
        """Waits until the topic and the group exist, and the group has committed offsets up to the end of the topic.
        Other tasks run meanwhile. Raises TimeoutError.
        """
        await _run_async(self._until_consumed(topic, group, timeout))

    # Faults.

    @check_arguments
    def fail(self, api: str | int, error: str | int, *, times: int | None = 1, client_id: str | None = None) -> None:
        """Fails the next requests of an API: `fail("Produce", "NOT_LEADER_OR_FOLLOWER", times=3)`.

        `error` is a Kafka error code, by name or number. With `times=None` the fault lasts until `clear_faults`.
        `client_id` limits the fault to one client.
        """
        self._add(Fault(str(api), error=str(error), times=times, client_id=client_id))

    @check_arguments
    def delay(self, api: str | int, seconds: float, *, times: int | None = None, client_id: str | None = None) -> None:
        """Delays requests of an API before they are processed."""
        self._add(Fault(str(api), delay_s=seconds, times=times, client_id=client_id))

    @check_arguments
    def disconnect(
        self, api: str | int, *, is_late: bool = False, times: int | None = 1, client_id: str | None = None
    ) -> None:
        """Makes the broker close the connection instead of responding, for the next `times` requests of an API.

        By default, the broker does not process these requests. With `is_late`, it processes them, and only the
        responses are lost.
        """
        self._add(Fault(str(api), disconnects=True, is_late=is_late, times=times, client_id=client_id))

    def clear_faults(self) -> None:
        """Removes the faults that were injected with `fail`, `delay` and `disconnect`."""
        for member in self._all_members:
            member.process.tell(ClearFaults())

    def _add(self, fault: Fault) -> None:
        for member in self._all_members or [self._first]:
            member.process.tell(fault)

    # Reports for failed tests.

    def summary(self) -> str:
        """Returns a short summary: each topic's number of records, and each group's lag."""
        lines = [f"topic {topic}: {len(self._queries.records(topic))} record(s)" for topic in self._topics()]
        for group in self._queries.groups():
            lag = ", ".join(f"{topic}-{partition} {count}" for (topic, partition), count in self.lag(group).items())
            lines.append(f"group {group}: {f'lag {lag}' if lag else 'nothing committed'}")
        return "\n".join(lines)

    def log_sizes(self) -> dict[int, int]:
        """Returns the size in bytes of each node's log output, by node id."""
        return {member.id: member.process.log_size for member in self._all_members}

    @check_arguments
    def log_text(self, node: int = 1, offset: int = 0) -> str:
        """Returns a node's log output, starting at byte `offset`. By default, a node logs only warnings and errors. Set
        `barnabas.log.level=info` for more detail.
        """
        return next((each.process.log_text(offset) for each in self._all_members if each.id == node), "")

    # Internals.

    def _describe_refusals(self) -> list[str]:
        return [text for member in self._running for text in member.process.ask(Refusals(), list[str])]

    @property
    def _queries(self) -> Queries:
        return Queries(self._reachable)

    @property
    def _first(self) -> Member:
        return self._reachable()[0]

    def _reachable(self) -> list[Member]:
        """Returns the nodes that clients can reach, or raises BrokerError if there is none.

        Nodes that are cut off from the majority come last.
        """
        members, connected = self._members, self._connected
        if not members:
            states = ", ".join(f"node {each.id} is {_describe_unreachable(each)}" for each in self._all_members)
            raise BrokerError(f"no node can be reached: {states or 'none is started'}")
        return sorted(members, key=lambda member: member not in connected)

    def _topics(self) -> list[str]:
        topics: list[str] = self._first.process.ask(Topics(), list[str])
        return topics

    @check_arguments
    def _until_records(
        self, topic: str, count: int, timeout: float, uncommitted: bool
    ) -> Generator[None, None, list[Record]]:
        timeout = scale_timeout(timeout)
        deadline_s = clock.monotonic() + timeout
        while True:
            records = self._queries.records(topic, uncommitted=uncommitted)
            missing = None if records else self._missing_topic(topic)
            if len(records) >= count and not missing:
                return records
            if clock.monotonic() >= deadline_s:
                problem = missing or f"topic {topic} has {len(records)} of {count} record(s)"
                raise TimeoutError(f"{problem} after {timeout:g} s")
            yield

    @check_arguments
    def _until_consumed(self, topic: str, group: str, timeout: float) -> Generator[None, None, None]:
        timeout = scale_timeout(timeout)
        deadline_s = clock.monotonic() + timeout
        while problem := self._missing_topic(topic) or self._unconsumed(topic, group):
            if clock.monotonic() >= deadline_s:
                raise TimeoutError(f"{problem} after {timeout:g} s")
            yield

    def _missing_topic(self, topic: str) -> str | None:
        return None if self._queries.leaders(topic) else _describe_missing("topic", topic, self._topics())

    def _unconsumed(self, topic: str, group: str) -> str | None:
        if group not in (groups := self._queries.groups()):
            return _describe_missing("group", group, groups)
        if not self._queries.is_replicated(topic):
            return f"topic {topic} has records that are not replicated yet"
        rest = sum(self.lag(group, topic).values())
        return f"group {group} has {rest} record(s) of {topic} left" if rest else None


def _describe_unreachable(member: Member) -> str:
    if not member.process.is_running:
        return "not running"
    return "paused" if member.process.is_paused else "cut off"


def _describe_missing(kind: str, name: str, known: list[str]) -> str:
    nearest = "".join(f" (did you mean {each}?)" for each in get_close_matches(name, known, 1))
    return f"there is no {kind} {name}{nearest}"


def _run_blocking(steps: Generator[None, None, T], twin: str) -> T:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        pass
    else:
        steps.close()
        raise RuntimeError(f"this would block the event loop, so the call would never end; write `await ....{twin}()`")
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
        time.sleep(PAUSE_S)


async def _run_async(steps: Generator[None, None, T]) -> T:
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
        await clock.sleep(PAUSE_S)
