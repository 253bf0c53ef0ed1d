"""The methods that `Broker` and `Cluster` share: writing and reading records, inspecting groups, injecting faults.

The methods use the nodes' control channel, so injected faults do not affect them. They may be called from a coroutine.
Only the methods that wait for clients have async variants. Those methods also take `meanwhile`, a function that they
call again and again while they wait, for a consumer that the test polls itself.

Like a consumer, the methods see only replicated records, and so they sometimes have to wait:

- A record written with `acks=1` may not be replicated yet. `records` and `lag` wait up to a second for it.
- `wait_until_consumed` does not return while the topic has unreplicated records.
- During a leader election or the commit of a transaction, a read waits up to 15 seconds, and then raises `BrokerError`.

The environment variable BARNABAS_TEST_TIMEOUT_FACTOR multiplies these times, and every `timeout` argument.
"""

from __future__ import annotations

import datetime
import json
import time
import zlib
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from decimal import Decimal
from pathlib import Path
from typing import Any, Final, NoReturn
from uuid import UUID

from .arguments import check_arguments, header_pairs, setting_texts, to_bytes
from .client_settings import ClientSettings
from .errors import BrokerError, describe_missing
from .faults import InjectedFault
from .groups import TIMEOUT_S, Offsets, RunningGroup, TopicNames
from .members import Member
from .messages import (
    ClearFaults,
    ConfigureGroup,
    CreateClient,
    CreateTopic,
    Decode,
    Encode,
    Fault,
    JavaPartition,
    LogEnd,
    Produce,
    Record,
    Refusals,
    Share,
)
from .queries import Queries, retry
from .values import to_json
from .waiting import Deadline, Meanwhile, Steps, run_async, run_blocking

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

COUNTED_OFFSETS_MAX: Final = 1000
"""The most offsets that a summary reads for one number, to tell records from transaction markers and gaps."""


class Helpers(ABC):
    def __init__(self, is_secure: bool) -> None:
        self._is_secure = is_secure
        self._faults: list[InjectedFault] = []
        """The faults that were injected since the last reset."""

    @property
    @abstractmethod
    def bootstrap_servers(self) -> str: ...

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
        self,
        topic: str,
        count: int = 1,
        *,
        timeout: float = 10.0,
        uncommitted: bool = False,
        meanwhile: Meanwhile = None,
    ) -> list[Record]:
        """Waits until a topic exists and has at least `count` records, and returns all of the topic's records. Raises
        TimeoutError.
        """
        return run_blocking(
            self._until_records(topic, count, timeout, uncommitted), meanwhile, "wait_for_records_async"
        )

    async def wait_for_records_async(
        self,
        topic: str,
        count: int = 1,
        *,
        timeout: float = 10.0,
        uncommitted: bool = False,
        meanwhile: Meanwhile = None,
    ) -> list[Record]:
        """The form of `wait_for_records` for coroutines."""
        return await run_async(self._until_records(topic, count, timeout, uncommitted), meanwhile)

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
        return self._queries.committed(group)

    @check_arguments
    def lag(self, group: str, topic: str | None = None) -> dict[tuple[str, int], int]:
        """Returns the number of records that a group has not committed yet, by topic and partition.

        If `topic` is not given, the result covers the topics in which the group has committed offsets. For a share
        group, a record counts as committed once it is accepted or archived.
        """
        committed = self.committed(group)
        shares = self._queries.shares(group)
        topics = {name for name, _ in committed} if topic is None else {topic}
        lag: dict[tuple[str, int], int] = {}
        for name in sorted(topics):
            self._queries.await_replication(name)
            offsets = {partition: committed.get((name, partition), 0) for partition in self._queries.leaders(name)}
            lag.update({(name, partition): 0 for partition in offsets})
            for record in self._queries.records(name, offsets):
                lag[name, record.partition] += not _is_done(record, shares)
        return lag

    def wait_until_consumed(
        self, topic: str, group: str, *, timeout: float = 10.0, meanwhile: Meanwhile = None
    ) -> None:
        """Waits until the topic and the group exist, and the group has committed offsets up to the end of the topic.
        Raises TimeoutError.
        """
        run_blocking(self._until_consumed(topic, group, timeout), meanwhile, "wait_until_consumed_async")

    async def wait_until_consumed_async(
        self, topic: str, group: str, *, timeout: float = 10.0, meanwhile: Meanwhile = None
    ) -> None:
        """The form of `wait_until_consumed` for coroutines."""
        await run_async(self._until_consumed(topic, group, timeout), meanwhile)

    def wait_until_reading(
        self,
        group: str,
        *,
        members: int = 1,
        topics: TopicNames = None,
        timeout: float = TIMEOUT_S,
        meanwhile: Meanwhile = None,
    ) -> None:
        """Waits until the next record will reach a group, even with `auto.offset.reset=latest`.

        The group is then stable with at least `members` members, and each partition has since been fetched under its
        member's client id. Raises TimeoutError, or BrokerError if another group has the same client id and topic.

        A paused partition is never fetched. So this call, `rebalance`, `expire` and `redeliver` skip the changelogs of
        Quix Streams. With `topics`, they wait only for those topics.
        """
        run_blocking(self._group(group, topics, timeout).until_reading(members), meanwhile, "wait_until_reading_async")

    async def wait_until_reading_async(
        self,
        group: str,
        *,
        members: int = 1,
        topics: TopicNames = None,
        timeout: float = TIMEOUT_S,
        meanwhile: Meanwhile = None,
    ) -> None:
        """The form of `wait_until_reading` for coroutines."""
        await run_async(self._group(group, topics, timeout).until_reading(members), meanwhile)

    def rebalance(
        self,
        group: str,
        *,
        wait: bool = True,
        topics: TopicNames = None,
        timeout: float = TIMEOUT_S,
        meanwhile: Meanwhile = None,
    ) -> None:
        """Makes a group rebalance and, with `wait`, waits until all its members read again.

        Eager members give up their partitions and rejoin. Cooperative members and those of the consumer protocol keep
        their partitions.
        """
        run_blocking(self._group(group, topics, timeout).rebalance(wait), meanwhile, "rebalance_async")

    async def rebalance_async(
        self,
        group: str,
        *,
        wait: bool = True,
        topics: TopicNames = None,
        timeout: float = TIMEOUT_S,
        meanwhile: Meanwhile = None,
    ) -> None:
        """The form of `rebalance` for coroutines."""
        await run_async(self._group(group, topics, timeout).rebalance(wait), meanwhile)

    def expire(
        self,
        group: str,
        *,
        wait: bool = True,
        topics: TopicNames = None,
        timeout: float = TIMEOUT_S,
        meanwhile: Meanwhile = None,
    ) -> None:
        """Removes a group's members as after a session timeout and, with `wait`, waits until they all read again.

        The members lose their partitions, and their commits are refused until they have joined again.
        """
        run_blocking(self._group(group, topics, timeout).expire(wait), meanwhile, "expire_async")

    async def expire_async(
        self,
        group: str,
        *,
        wait: bool = True,
        topics: TopicNames = None,
        timeout: float = TIMEOUT_S,
        meanwhile: Meanwhile = None,
    ) -> None:
        """The form of `expire` for coroutines."""
        await run_async(self._group(group, topics, timeout).expire(wait), meanwhile)

    def redeliver(
        self,
        group: str,
        *,
        since: Record | None = None,
        topics: TopicNames = None,
        timeout: float = TIMEOUT_S,
        meanwhile: Meanwhile = None,
    ) -> None:
        """Makes a running group get its records again, as after a crash between processing and committing.

        The members expire, and the offsets go back to where the group began in this test, or to the record `since` in
        its partition, but never forward. The call returns once those offsets have been fetched; `wait_until_consumed`
        then waits until they are processed. Raises TimeoutError, or BrokerError if the group has read nothing.

        With `topics`, only those topics go back. A stream job keeps its state, so it counts the records twice.
        """
        run_blocking(self._group(group, topics, timeout).redeliver(since), meanwhile, "redeliver_async")

    async def redeliver_async(
        self,
        group: str,
        *,
        since: Record | None = None,
        topics: TopicNames = None,
        timeout: float = TIMEOUT_S,
        meanwhile: Meanwhile = None,
    ) -> None:
        """The form of `redeliver` for coroutines."""
        await run_async(self._group(group, topics, timeout).redeliver(since), meanwhile)

    # Faults.

    @check_arguments
    def fail(
        self,
        api: str | int,
        error: str | int,
        *,
        times: int | None = 1,
        client_id: str | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
    ) -> InjectedFault:
        """Fails the next requests of an API: `fail("Produce", "NOT_LEADER_OR_FOLLOWER", times=3)`.

        `error` is a Kafka error code, by name or number. With `times=None` the fault lasts until `clear_faults`.
        `client_id` limits the fault to one client. With `topic`, `partition` or `group`, only the matching part of a
        request fails, and other requests do not count.
        """
        return self._add(Fault(str(api), times, client_id, topic, partition, group, error=str(error)))

    @check_arguments
    def delay(
        self,
        api: str | int,
        seconds: float,
        *,
        times: int | None = None,
        client_id: str | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
    ) -> InjectedFault:
        """Delays requests of an API before they are processed. A request is delayed whole if any part of it matches."""
        return self._add(Fault(str(api), times, client_id, topic, partition, group, delay_s=seconds))

    @check_arguments
    def disconnect(
        self,
        api: str | int,
        *,
        is_late: bool = False,
        times: int | None = 1,
        client_id: str | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
    ) -> InjectedFault:
        """Makes the broker close the connection instead of responding, for the next `times` requests of an API.

        By default, the broker does not process these requests. With `is_late`, it processes them, and only the
        responses are lost.
        """
        return self._add(Fault(str(api), times, client_id, topic, partition, group, disconnects=True, is_late=is_late))

    def clear_faults(self) -> None:
        """Removes the faults that were injected with `fail`, `delay` and `disconnect`."""
        for member in self._all_members:
            member.process.tell(ClearFaults())

    def _add(self, fault: Fault) -> InjectedFault:
        members = self._all_members or [self._first]
        for member in members:
            member.process.tell(fault)
        injected = InjectedFault(fault, [each.process.directory for each in members], lambda: self._misspelling(fault))
        self._faults.append(injected)
        return injected

    def _misspelling(self, fault: Fault) -> str | None:
        """Names what a fault refers to but does not exist. That is no error at first, since clients may create it."""
        if fault.topic is not None:
            if missing := self._missing_topic(fault.topic):
                return missing
            if fault.partition is not None and fault.partition not in self._queries.leaders(fault.topic):
                return f"topic {fault.topic} has no partition {fault.partition}"
        return None if fault.group is None else self._missing_group(fault.group)

    def _keep_hits(self) -> None:
        for fault in self._faults:
            fault._keep_hits()

    def _warn_of_unused_faults(self) -> None:
        for fault in self._faults:
            fault._warn_if_unused()

    # Security.

    @check_arguments
    def client(self, name: str, *, all_topics: bool = False, monitor: bool = False) -> ClientSettings:
        """Does what `barnabas client NAME` does, with the same options, and returns the application's settings.

        The broker must be secure. A reset removes the user and its ACLs.
        """
        if not self._is_secure:
            raise BrokerError(
                "this broker has no TLS, passwords or ACLs: use the fixture secure_kafka, or pass secure=True to the "
                "marker kafka_cluster, to Broker or to Cluster"
            )
        reachable = ",".join(member.endpoints[0] for member in self._connected)
        request = CreateClient(name, all_topics, monitor, self.bootstrap_servers, reachable)
        return ClientSettings(Path(self._first.process.ask(request, str)))

    # Reports for failed tests.

    def summary(self) -> str:
        """Returns a short summary: each topic's number of records, and each group's lag.

        The numbers come from offsets, so large topics cost nothing. With transactions or compaction, some offsets have
        no record. The summary then counts small numbers by reading, and says "up to" before large ones.
        """
        ends = {topic: self._queries.ends(topic) for topic in self._queries.topics()}
        lines = [f"topic {topic}: {self._format_count(topic, each, {}, {})} record(s)" for topic, each in ends.items()]
        return "\n".join([*lines, *(self._summarize_group(group, ends) for group in self._queries.groups())])

    def _summarize_group(self, group: str, ends: Mapping[str, list[LogEnd]]) -> str:
        committed, shares = self.committed(group), self._queries.shares(group)
        lag = ", ".join(
            f"{topic}-{end.partition} {self._format_count(topic, [end], committed, shares)}"
            for topic in sorted({topic for topic, _ in committed})
            for end in sorted(ends.get(topic, ()), key=lambda end: end.partition)
        )
        return f"group {group}: {f'lag {lag}' if lag else 'nothing committed'}"

    def _format_count(
        self, topic: str, ends: list[LogEnd], committed: Offsets, shares: Mapping[tuple[str, int], Share]
    ) -> str:
        """Formats the number of records in some partitions of a topic that are neither committed nor done."""
        starts = {end.partition: max(committed.get((topic, end.partition), 0), end.start_offset) for end in ends}
        left = {end.partition: max(end.high_watermark - starts[end.partition], 0) for end in ends}
        done = [run for partition in starts if (topic, partition) in shares for run in shares[topic, partition].done]
        count = max(sum(left.values()) - sum(last - first + 1 for first, last in done), 0)
        if not any(end.may_have_gaps and left[end.partition] for end in ends):
            return str(count)
        if sum(left.values()) > COUNTED_OFFSETS_MAX:
            return f"up to {count}"
        return str(sum(not _is_done(each, shares) for each in self._queries.records(topic, starts)))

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

    def _group(self, group: str, topics: TopicNames, timeout: float) -> RunningGroup:
        return RunningGroup(group, topics, timeout, self._queries, lambda: self._all_members)

    @check_arguments
    def _until_records(self, topic: str, count: int, timeout: float, uncommitted: bool) -> Steps[list[Record]]:
        records: list[Record] = []

        def find_problem() -> str | None:
            records[:] = self._queries.records(topic, uncommitted=uncommitted)
            if not records and (missing := self._missing_topic(topic)):
                return missing
            return f"topic {topic} has {len(records)} of {count} record(s)" if len(records) < count else None

        yield from Deadline(timeout).until(find_problem)
        return records

    @check_arguments
    def _until_consumed(self, topic: str, group: str, timeout: float) -> Steps[None]:
        return Deadline(timeout).until(lambda: self._missing_topic(topic) or self._unconsumed(topic, group))

    def _missing_group(self, group: str) -> str | None:
        return None if group in (groups := self._queries.groups()) else describe_missing("group", group, groups)

    def _missing_topic(self, topic: str) -> str | None:
        return None if self._queries.leaders(topic) else describe_missing("topic", topic, self._queries.topics())

    def _unconsumed(self, topic: str, group: str) -> str | None:
        if missing := self._missing_group(group):
            return missing
        if not self._queries.is_replicated(topic):
            return f"topic {topic} has records that are not replicated yet"
        rest = sum(self.lag(group, topic).values())
        return f"group {group} has {rest} record(s) of {topic} left" if rest else None


def _describe_unreachable(member: Member) -> str:
    if not member.process.is_running:
        return "not running"
    return "paused" if member.process.is_paused else "cut off"


def _is_done(record: Record, shares: Mapping[tuple[str, int], Share]) -> bool:
    """Whether a share group has accepted or archived a record after its start offset."""
    share = shares.get((record.topic, record.partition))
    return share is not None and any(first <= record.offset <= last for first, last in share.done)
