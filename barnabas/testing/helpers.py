"""What a test can ask of its broker, or of its cluster: to write and read records, to see what groups have done, and to
have requests go wrong.

The nodes answer over their own way to the tests, so none of this is held up by faults, and all of it may be called from
a coroutine. Only what waits for others (`wait_for_records`, `wait_until_consumed`) has a twin to be awaited.
"""

from __future__ import annotations

import asyncio
import json
import time
import zlib
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Iterable, Mapping
from typing import Any, Final, NoReturn, TypeVar

from barnabas.node_messages import (
    ClearFaults,
    Committed,
    ConfigureGroup,
    CreateTopic,
    Decode,
    Encode,
    Fault,
    Groups,
    Leaders,
    Produce,
    Read,
    Record,
    Share,
    Shares,
    Topics,
)
from barnabas.testing.arguments import checked, encoded, header_pairs, setting_texts
from barnabas.testing.errors import BrokerError
from barnabas.testing.members import Member

__tracebackhide__ = True  # pytest shows the line of the test, and not how this works.

T = TypeVar("T")

LEADER_TIMEOUT_S: Final = 15.0
PAUSE_S: Final = 0.005


class Helpers(ABC):
    @property
    @abstractmethod
    def _all_members(self) -> list[Member]: ...

    @property
    def _running(self) -> list[Member]:
        """The nodes that can answer now."""
        return [each for each in self._all_members if each.process.is_running and not each.process.is_paused]

    @property
    def _members(self) -> list[Member]:
        """The nodes that clients reach."""
        return self._running

    def __reduce__(self) -> NoReturn:
        raise TypeError("only forked processes can have this object: give others its bootstrap_servers")

    # Schemas, and HTTP.

    @property
    def schema_registry_url(self) -> str:
        """Where clients find a schema registry. It starts at its first request, and a reset empties it."""
        return f"http://{self._first.registry_port}"

    @property
    def rest_proxy_url(self) -> str:
        """Where clients find a REST proxy. It starts at its first request."""
        return f"http://{self._first.rest_port}"

    @checked
    def decode(self, data: bytes | None) -> Any:
        """Returns a key or a value with a schema's id as `json.loads` would: `decode(record.value)`. None stays None.

        Raises BrokerError if it has no schema of this registry."""
        if data is None:
            return None
        return json.loads(self._first.process.ask(Decode(self.schema_registry_url, bytes(data)), bytes))

    @checked
    def encode(
        self,
        value: str | float | bool | dict[str, Any] | list[Any] | None,
        subject: str,
        schema: str | None = None,
        *,
        message: str | None = None,
    ) -> bytes:
        """Returns the bytes of a value under the latest schema of a subject, for `produce`.

        `schema` is the text of one to register there first. `message` names one of Protobuf's. Raises BrokerError if
        the value does not fit."""
        request = Encode(self.schema_registry_url, json.dumps(value).encode(), subject, schema, message)
        data: bytes = self._first.process.ask(request, bytes)
        return data

    # Records.

    @checked
    def create_topic(
        self, name: str, partitions: int = 1, *, replication_factor: int = -1, config: Mapping[str, str] | None = None
    ) -> None:
        """Creates a topic. `config` has keys of topics, such as `cleanup.policy`."""
        request = CreateTopic(name, partitions, replication_factor, setting_texts(config))
        self._first.process.ask(request)

    @checked
    def produce(
        self,
        topic: str,
        value: bytes | str | None,
        *,
        key: bytes | str | None = None,
        headers: Mapping[str, bytes | str | None] | Iterable[tuple[str, bytes | str | None]] = (),
        partition: int | None = None,
        timestamp: int | None = None,
    ) -> Record:
        """Writes a record, and returns it as it lies in the topic, which is created if it is missing.

        Text becomes UTF-8. Without a partition, records with equal keys go to the same one, and others to the first."""
        content = encoded(key), encoded(value), header_pairs(headers)
        at_ms = time.time_ns() // 1_000_000 if timestamp is None else timestamp
        partitions = len(self._leaders(topic, creates=True))
        if partition is None:
            partition = 0 if content[0] is None else zlib.crc32(content[0]) % partitions
        if not 0 <= partition < partitions:
            raise ValueError(f"topic {topic} has partitions 0 to {partitions - 1}, and no partition {partition}")
        request = Produce(topic, partition, at_ms, *content)

        def write() -> int | None:
            leader = self._leaders(topic, creates=True)[request.partition]
            offset: int | None = leader.process.ask(request, int | None)
            return offset

        offset = _retry(write, f"the leader of {topic}-{partition} keeps changing")
        return Record(topic, partition, offset, at_ms, *content)

    @checked
    def records(self, topic: str, *, uncommitted: bool = False) -> list[Record]:
        """Returns all records of a topic: partition by partition, each in its order. A topic that is missing has none.

        Records of transactions that are open or were aborted are left out, unless `uncommitted` asks for them."""
        return self._records(topic, uncommitted=uncommitted)

    def wait_for_records(
        self, topic: str, count: int = 1, *, timeout: float = 10.0, uncommitted: bool = False
    ) -> list[Record]:
        """Waits until a topic has so many records, and returns all that it has. Raises TimeoutError."""
        return _blocking(self._until_records(topic, count, timeout, uncommitted), "wait_for_records_async")

    async def wait_for_records_async(
        self, topic: str, count: int = 1, *, timeout: float = 10.0, uncommitted: bool = False
    ) -> list[Record]:
        """Does the same, and lets other tasks run meanwhile."""
        return await _awaited(self._until_records(topic, count, timeout, uncommitted))

    # Groups.

    @checked
    def configure_group(self, group: str, config: Mapping[str, str]) -> None:
        """Sets keys of groups, such as `share.auto.offset.reset`. The group need not exist yet."""
        request = ConfigureGroup(group, setting_texts(config))
        for member in self._members or [self._first]:  # Each node answers once it has the change itself.
            member.process.ask(request)

    @checked
    def committed(self, group: str) -> dict[tuple[str, int], int]:
        """Returns the offsets that a group has committed, by topic and partition. They are of the records that come
        next. Those of a share group are the first that are neither accepted nor set aside."""
        if shares := self._shares(group):
            return {partition: share.start_offset for partition, share in shares.items()}
        return _retry(lambda: self._committed(group), f"no node coordinates group {group}")

    @checked
    def lag(self, group: str, topic: str | None = None) -> dict[tuple[str, int], int]:
        """Returns how many records a group has not committed yet, by topic and partition.

        That is for the topics of which it has committed something, or for `topic`. A share group is done with a record
        once it is accepted or set aside."""
        committed = self.committed(group)
        done = {partition: share.done for partition, share in self._shares(group).items()}
        topics = {name for name, _ in committed} if topic is None else {topic}
        lag: dict[tuple[str, int], int] = {}
        for name in sorted(topics):
            offsets = {partition: committed.get((name, partition), 0) for partition in self._leaders(name)}
            lag.update({(name, partition): 0 for partition in offsets})
            for record in self._records(name, offsets):
                runs = done.get((name, record.partition), ())
                lag[name, record.partition] += not any(first <= record.offset <= last for first, last in runs)
        return lag

    def wait_until_consumed(self, topic: str, group: str, *, timeout: float = 10.0) -> None:
        """Waits until a group has committed all records of a topic. Raises TimeoutError."""
        _blocking(self._until_consumed(topic, group, timeout), "wait_until_consumed_async")

    async def wait_until_consumed_async(self, topic: str, group: str, *, timeout: float = 10.0) -> None:
        """Does the same, and lets other tasks run meanwhile."""
        await _awaited(self._until_consumed(topic, group, timeout))

    # Faults.

    @checked
    def fail(self, api: str | int, error: str | int, *, times: int | None = 1, client_id: str | None = None) -> None:
        """Has the next requests of an API refused: `fail("Produce", "NOT_LEADER_OR_FOLLOWER", times=3)`.

        `error` is a code of Kafka's, by name or number. With `times=None` it lasts until `clear_faults`. `client_id`
        leaves all other clients alone."""
        self._add(Fault(str(api), error=str(error), times=times, client_id=client_id))

    @checked
    def delay(self, api: str | int, seconds: float, *, times: int | None = None, client_id: str | None = None) -> None:
        """Has requests of an API wait before anything is done about them."""
        self._add(Fault(str(api), delay_s=seconds, times=times, client_id=client_id))

    @checked
    def disconnect(
        self, api: str | int, *, is_late: bool = False, times: int | None = 1, client_id: str | None = None
    ) -> None:
        """Closes the connection in place of an answer.

        Nothing is done about the request; if `is_late`, all is done, and only the answer is lost."""
        self._add(Fault(str(api), disconnects=True, is_late=is_late, times=times, client_id=client_id))

    def clear_faults(self) -> None:
        """Ends what `fail`, `delay` and `disconnect` have asked for."""
        for member in self._running:
            member.process.ask(ClearFaults())

    def _add(self, fault: Fault) -> None:
        for member in self._running:
            member.process.ask(fault)

    # What a failing test shows.

    def summary(self) -> str:
        """Returns a few lines about what is in the broker: topics with their records, groups with their lag."""
        lines = [
            f"topic {topic}: {len(self.records(topic))} record(s)"
            for topic in self._first.process.ask(Topics(), list[str])
        ]
        for group in sorted({group for member in self._members for group in member.process.ask(Groups(), list[str])}):
            lag = ", ".join(f"{topic}-{partition} {count}" for (topic, partition), count in self.lag(group).items())
            lines.append(f"group {group}: {f'lag {lag}' if lag else 'nothing committed'}")
        return "\n".join(lines)

    def log_sizes(self) -> dict[int, int]:
        """Returns how many bytes the log of each node has."""
        return {member.id: member.process.log_size for member in self._all_members}

    @checked
    def log_text(self, node: int = 1, offset: int = 0) -> str:
        """Returns a node's warnings and errors since its log had `offset` bytes. `barnabas.log.level=info` in the
        configuration has it say more."""
        return next((each.process.log_text(offset) for each in self._all_members if each.id == node), "")

    # How it is done.

    @property
    def _first(self) -> Member:
        """Raises BrokerError if there is nobody to ask."""
        members = self._members
        if not members:
            raise BrokerError("no node can be reached")
        return members[0]

    def _leaders(self, topic: str, *, creates: bool = False) -> dict[int, Member]:
        """Returns who leads each partition. There are none if the topic is missing."""

        def find() -> dict[int, Member] | None:
            first = self._first
            newest: dict[int, tuple[int, int]] = {}
            for member in self._members:
                request = Leaders(topic, creates and member is first)
                for partition, known in member.process.ask(request, dict[int, tuple[int, int]]).items():
                    newest[partition] = max(known, newest.get(partition, known))
            by_id = {member.id: member for member in self._members}
            if (creates and not newest) or any(leader not in by_id for _, leader in newest.values()):
                return None
            return {partition: by_id[leader] for partition, (_, leader) in sorted(newest.items())}

        return _retry(find, f"topic {topic} has partitions without a leader")

    def _records(
        self, topic: str, offsets: Mapping[int, int] | None = None, *, uncommitted: bool = False
    ) -> list[Record]:
        """Returns the records from these offsets on, or all."""

        def read() -> list[Record] | None:
            by_leader: dict[int, dict[int, int]] = {}
            leaders = self._leaders(topic)
            for partition, leader in leaders.items():
                by_leader.setdefault(leader.id, {})[partition] = (offsets or {}).get(partition, 0)
            records: list[Record] = []
            for leader in {member.id: member for member in leaders.values()}.values():
                request = Read(topic, by_leader[leader.id], uncommitted)
                found: list[Record] | None = leader.process.ask(request, list[Record] | None)
                if found is None:
                    return None
                records += found
            return sorted(records, key=lambda record: (record.partition, record.offset))

        return _retry(read, f"the leaders of topic {topic} keep changing")

    def _shares(self, group: str) -> dict[tuple[str, int], Share]:
        found = (share for member in self._members for share in member.process.ask(Shares(group), list[Share]))
        return dict(sorted({(share.topic, share.partition): share for share in found}.items()))

    def _committed(self, group: str) -> dict[tuple[str, int], int] | None:
        for member in self._members or [self._first]:
            found: list[tuple[str, int, int]] | None = member.process.ask(
                Committed(group), list[tuple[str, int, int]] | None
            )
            if found is not None:
                return {(topic, partition): offset for topic, partition, offset in sorted(found)}
        return None

    @checked
    def _until_records(
        self, topic: str, count: int, timeout: float, uncommitted: bool
    ) -> Generator[None, None, list[Record]]:
        deadline_s = time.monotonic() + timeout
        while len(records := self.records(topic, uncommitted=uncommitted)) < count:
            if time.monotonic() >= deadline_s:
                raise TimeoutError(f"topic {topic} has {len(records)} of {count} record(s) after {timeout:g} s")
            yield
        return records

    @checked
    def _until_consumed(self, topic: str, group: str, timeout: float) -> Generator[None, None, None]:
        deadline_s = time.monotonic() + timeout
        while rest := sum(self.lag(group, topic).values()):
            if time.monotonic() >= deadline_s:
                raise TimeoutError(f"group {group} has {rest} record(s) of {topic} left after {timeout:g} s")
            yield


def _retry(attempt: Callable[[], T | None], problem: str) -> T:
    """Returns what the attempt finds. None has it tried again: a leader was just elected, or has died."""
    deadline_s = time.monotonic() + LEADER_TIMEOUT_S
    while (found := attempt()) is None:
        if time.monotonic() >= deadline_s:
            raise BrokerError(f"{problem}, for {LEADER_TIMEOUT_S:g} s now")
        time.sleep(PAUSE_S)
    return found


def _blocking(steps: Generator[None, None, T], twin: str) -> T:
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


async def _awaited(steps: Generator[None, None, T]) -> T:
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
        await asyncio.sleep(PAUSE_S)
