"""Two nodes that get the same requests. One of them handles all requests on the general path."""

from __future__ import annotations

import asyncio
import os
import random
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import astuple
from pathlib import Path
from typing import Any, Final

import pytest

from broker.network.server.admission import THROTTLED
from broker.network.server.connection import Connection
from broker.replication.leader.delayed import DelayedFetch
from broker.security.authorizer import Authorizer
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.apis import FETCH, PRODUCE
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.metadata.security import AccessControlEntryRecord
from storage import files
from tests.faults.simulation.loop import LifeClock
from tests.support.quotas import quota_record
from tests.unit.broker.mini_node import MiniNode, mini_node

NOW_MS: Final = 1_800_000_000_000
FOLLOWER: Final = 2
PARTITIONS: Final = 3
TOPICS: Final[Mapping[str, Mapping[str, str]]] = {
    "usual": {"max.decompressed.message.bytes": "4000"},
    "compacted": {"cleanup.policy": "compact"},
    "small": {"internal.segment.bytes": "20000", "max.message.bytes": "6000", "index.interval.bytes": "100"},
    "stamped": {"message.timestamp.type": "LogAppendTime"},
    "strict": {"message.timestamp.before.max.ms": "100000"},
    "packed": {"compression.type": "lz4"},
}
REPLICATED: Final = {"pair": [1, FOLLOWER], "lonely": [1]}
"""The topics that have a follower, with their in-sync replicas."""
FORBIDDEN: Final = "strict"
"""The topic that nobody may read or write when ACLs are enabled."""
TRANSACTIONAL_ID: Final = "allowed"
SETTINGS: Final = {"connections.max.idle.ms": "-1", "transaction.partition.verification.enable": "false"}
"""A timer of the loop closes idle connections, and it ignores `Time`. No coordinator is there to verify
transactions."""
TURNS_TO_WAKE: Final = 8


class Answers:
    """A transport that stores the bytes written to it."""

    def __init__(self) -> None:
        self.data = bytearray()
        self.is_closed = False

    def get_extra_info(self, name: str) -> Any:
        return ("127.0.0.1", 1) if name == "peername" else None

    def get_write_buffer_size(self) -> int:
        return 0

    def write(self, data: Any) -> None:
        self.data += data

    def writelines(self, parts: Any) -> None:
        for part in parts:
            self.data += part

    def set_write_buffer_limits(self, high: int) -> None: ...

    def pause_reading(self) -> None: ...

    def resume_reading(self) -> None: ...

    def close(self) -> None:
        self.is_closed = True

    abort = close


class Time:
    """The clock of both nodes. It moves only between requests, so the speed of the machine changes no answer."""

    def __init__(self) -> None:
        self.now_s = 1000.0

    def monotonic(self) -> float:
        return self.now_s


class Line:
    """A connection without a socket."""

    def __init__(self, node: MiniNode) -> None:
        self.answers = Answers()
        self.connection = Connection(node.server, "PLAINTEXT")
        self.connection.connection_made(self.answers)  # type: ignore[arg-type]

    def send(self, frame: bytes) -> None:
        self.answers.data.clear()
        rest = memoryview(frame)
        while rest:
            place = self.connection.get_buffer(-1)
            count = min(len(place), len(rest))
            place[:count] = rest[:count]
            self.connection.buffer_updated(count)
            rest = rest[count:]

    @property
    def is_answered(self) -> bool:
        data = self.answers.data
        if self.answers.is_closed or (not data and self.connection.is_idle):  # With acks=0, no response comes.
            return True
        return len(data) >= 4 + int.from_bytes(data[:4] or b"\1", "big")

    async def settle(self) -> None:
        """Returns when the request is answered, or is waiting for records, followers or its timeout."""
        while not (self.is_answered or self.connection.awaited):
            await asyncio.sleep(0)


class Twin:
    """A node with a connection for any request, and one for fetches that wait for records."""

    def __init__(self, node: MiniNode) -> None:
        self.node = node
        self._lines = [Line(node), Line(node)]
        self._replicas = list(node.replicas)
        self._followed = [replica for replica in self._replicas if replica.state.followers]

    async def ask(self, frame: bytes, *, refuses: bool = False) -> bytes | None:
        """Returns the response, empty if the node disconnects, or None if it stays silent. With `refuses`, a wait for
        followers ends in an error."""
        await self._start(0, frame, refuses=refuses)
        if not self._lines[0].is_answered:
            self._end_waits()
        return await self._answer(0)

    async def pass_through(self, waiting: bytes, produced: bytes) -> tuple[bytes | None, bytes | None, bool]:
        """Produces while a fetch waits. Returns both answers, and whether the fetch had to wait until its time was
        up."""
        await self._start(1, waiting)
        await self._send(0, produced)
        # The two paths take different numbers of loop iterations, so the follower waits until the append has woken the
        # fetch.
        await self._let_wake()
        self._follow()
        answer = await self._answer(0)
        await self._let_wake()
        has_expired = self._end_waits()
        return await self._answer(1), answer, has_expired

    async def _start(self, index: int, frame: bytes, *, refuses: bool = False) -> None:
        await self._send(index, frame)
        self._follow(refuses=refuses)

    async def _send(self, index: int, frame: bytes) -> None:
        self._lines[index].send(frame)
        await self._lines[index].settle()

    async def _let_wake(self) -> None:
        for _ in range(TURNS_TO_WAKE):
            if self._lines[1].is_answered:
                break
            await asyncio.sleep(0)

    def _follow(self, *, refuses: bool = False) -> None:
        """Makes the follower fetch everything that the node has appended."""
        for replica in self._followed:
            if refuses:
                replica.high_watermark_waiters.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            follower, end = replica.state.followers[FOLLOWER], replica.log.log_end_offset
            if follower.log_end_offset != end:
                follower.record_fetch(end, 0, self.node.clock.monotonic(), end, 0)
                replica.advance_high_watermark()

    def _end_waits(self) -> bool:
        """Expires the waiting fetches, as their timers would. Returns whether any was waiting."""
        awaited = [each for line in self._lines for each in line.connection.awaited]
        fetches = {each for each in awaited if isinstance(each, DelayedFetch) and each.is_waiting}
        fetches.update(fetch for replica in self._replicas for fetch in replica.fetches)
        for fetch in fetches:
            fetch.expire()
        return bool(fetches)

    async def _answer(self, index: int) -> bytes | None:
        line = self._lines[index]
        while not line.is_answered:
            await asyncio.sleep(0)
        if line.answers.is_closed or line.connection.admission.state is THROTTLED:
            line.connection.connection_lost(None)
            self._lines[index] = Line(self.node)
        return b"" if line.answers.is_closed else bytes(line.answers.data) or None

    def files(self) -> Iterator[tuple[Any, int, bytes]]:
        """Yields the bytes of every segment."""
        for replica in self._replicas:
            for segment in replica.log.segments:
                yield replica.topic_partition, segment.base_offset, bytes(segment.file().pread(segment.size, 0))

    def state(self) -> Iterator[Any]:
        """Yields all state that requests change, except the files."""
        for replica in self.node.replicas:
            replica.note_fetches()
        for replica in self.node.replicas:
            log, segment = replica.log, replica.log.active
            yield replica.topic_partition, log.log_end_offset, log.high_watermark, log.log_start_offset
            yield [each.base_offset for each in log.segments], segment.size, segment.max_timestamp_and_offset()
            yield [each.encode() for each in segment.read_indexes()]
            yield segment.bytes_since_index_entry, segment.first_timestamp
            for producer_id, entry in log.producer_state.producers.items():
                yield (
                    producer_id,
                    entry.batches,
                    entry.last_timestamp,
                    entry.producer_epoch,
                    entry.current_txn_first_offset,
                )
            yield log.producer_state.map_end_offset, log.last_stable_offset
            yield [astuple(each) for each in replica.state.followers.values()], replica.state.proposed_isr
            yield [getattr(replica.stats, name) for name in replica.stats.__slots__]
        for key in (PRODUCE, FETCH):
            served = self.node.dispatcher.served[key]
            for stats in filter(None, (served.stats, served.follower_stats)):
                yield key, stats.by_version, dict(stats.errors)
        for session in self.node.services.fetch_sessions:
            yield session.id, session.epoch, set(session.active), set(session.unsent), session.reads
            for each in session.partitions.values():
                yield each.fetch_offset, each.high_watermark, each.leader_log_start_offset, each.max_bytes, each.rank
        quotas, authorizer = self.node.client_quotas, self.node.services.authorizer
        for quota in (quotas.produce, quotas.fetch):
            yield [(share, usage.rate.of(quota.now_ms)) for share, usage in quota.usages()]
        if authorizer is not None:
            yield authorizer.allowed, authorizer.denied


@asynccontextmanager
async def twins(
    directory: Path, patch: pytest.MonkeyPatch, time: Time, *, is_secured: bool
) -> AsyncIterator[tuple[Twin, Twin]]:
    """The first of the two nodes uses the fast path. The test needs the mark `virtual_time`."""
    # This comes before the nodes are created, because some of their components keep a reference to the function.
    patch.setattr(LifeClock, "monotonic", time.monotonic)
    patch.setattr(LifeClock, "wall_ms", lambda _: NOW_MS)
    patch.setattr("broker.api.handlers.fetch_without_session.IDLE_FROM", PARTITIONS)
    patch.setattr(os, "fsync", lambda _: None)
    patch.setattr(files, "sync_data", lambda _: None)
    async with AsyncExitStack() as stack:
        nodes = []
        for name in ("short", "general"):
            (directory / name).mkdir()
            node = await stack.enter_async_context(mini_node(directory / name, SETTINGS))
            seeded = random.Random(1)
            patch.setattr(node.random, "uuid", lambda seeded=seeded: seeded.randbytes(16))
            patch.setattr(node.random, "randrange", seeded.randrange)
            node.port = 9092  # Answers may name it.
            await node.publish(node.registration())
            if is_secured:
                await _secure(node)
            for topic, configs in TOPICS.items():
                await node.create_topic(topic, PARTITIONS, configs=configs)
            for topic, isr in REPLICATED.items():
                await node.create_topic(topic, PARTITIONS, replicas=[1, FOLLOWER], isr=isr)
            for key in (PRODUCE, FETCH):
                served = node.dispatcher.served[key]
                served.load(node.services.authorizer)
                if name == "general":
                    served.handle_fast_path = None
            nodes.append(node)
        try:
            yield Twin(nodes[0]), Twin(nodes[1])
        finally:  # The clock stands still, so a node would wait for its pending requests forever.
            for connection in [each for node in nodes for each in node.server._connections]:
                connection.connection_lost(None)


async def _secure(node: MiniNode) -> None:
    """Sets ACLs, and quotas that clients occasionally exceed."""
    node.services.authorizer = authorizer = Authorizer((), None)
    node._quorum.loader.install(authorizer)
    await node.publish(
        *(
            AccessControlEntryRecord(
                id=Uuid(bytes([number]) * 16),
                resource_type=ResourceType.TRANSACTIONAL_ID if name == TRANSACTIONAL_ID else ResourceType.TOPIC,
                resource_name=name,
                pattern_type=PatternType.LITERAL,
                principal="User:ANONYMOUS",
                host="*",
                operation=Operation.ALL,
                permission_type=Permission.ALLOW,
            )
            for number, name in enumerate(sorted({*TOPICS, *REPLICATED, TRANSACTIONAL_ID} - {FORBIDDEN}))
        ),
        quota_record("producer_byte_rate", 20_000.0, user=None),
        quota_record("consumer_byte_rate", 200_000.0, user=None),
    )
