"""Members of a consumer group that speak the consumer protocol (KIP-848) and read nothing: a thousand fit in a process.

They behave as Java's consumer does. Each has its own connection, heartbeats when the coordinator wants it, and answers
a new assignment at once. It fetches the offsets of the partitions that it gets. It commits now and then, and before it
gives a partition up. The simulator's `EpochHistory` judges everything that they are told.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Collection, Sequence
from itertools import cycle
from typing import Final

from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID, Uuid, uuid_to_string
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest as Heartbeat
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.schema import Message
from tests.faults.simulation.check_groups import EpochHistory
from tests.support.wire import WireClient

Address = tuple[str, int]

GROUP: Final = "members"
BACKOFF_S, BACKOFF_MAX_S = 0.1, 1.0
REBALANCE_TIMEOUT_MS: Final = 300_000
LOOK_S: Final = 0.01
_FENCED: Final = frozenset({ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH})
_ELSEWHERE: Final = frozenset({ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE})
_PASSING: Final = frozenset(
    {ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.STALE_MEMBER_EPOCH, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
)


class RetryError(Exception):
    """The member has to try again, beginning with a heartbeat."""


class Group:
    """All members and their observations. Times come from `time.monotonic`."""

    def __init__(self, bootstrap: str, topic: str, partitions: int, commit_interval_s: float, seed: int = 0) -> None:
        self.brokers = [(host, int(port)) for host, port in (each.split(":") for each in bootstrap.split(","))]
        self.id = GROUP
        self.topic = topic
        self.partitions = partitions
        self.commit_interval_s = commit_interval_s
        self.rng = random.Random(seed)
        self.members: list[Member] = []
        self.violations: list[str] = []
        self.history = EpochHistory(self.violations.append)
        self.longest_pause_s = 0.0
        """From the stop of a member until its successor could read."""
        self.longest_wait_s = 0.0
        """From a heartbeat until a good answer, with all retries."""

    def add(self, paused_s: float | None = None) -> None:
        self.members.append(Member(self, paused_s or time.monotonic()))

    async def restart(self, member: Member) -> None:
        """The member commits and leaves, and a new one joins."""
        paused_s = time.monotonic()
        await member.leave()
        self.members.remove(member)
        self.add(paused_s)

    def kill(self, member: Member) -> None:
        """The coordinator sees the same as after `kill -9`: the connection closes without a request."""
        member.kill()
        self.members.remove(member)

    def close(self) -> None:
        for member in list(self.members):
            self.kill(member)

    @property
    def is_stable(self) -> bool:
        """Whether all members are in one epoch, and read equal shares of all partitions."""
        epoch = self.members[0].epoch
        if not all(member.epoch == epoch and member.is_settled for member in self.members):
            return False
        return self._is_shared_out([len(member.positions) for member in self.members])

    def _is_shared_out(self, shares: list[int]) -> bool:
        return sum(shares) == self.partitions and max(shares) - min(shares) <= 1

    async def until_stable(self, deadline_s: float = 120.0) -> None:
        async with asyncio.timeout(deadline_s):
            while not self.is_stable and not self.violations:
                await asyncio.sleep(LOOK_S)
        assert not self.violations, self.violations[:5]


class _Connection:
    """A member's connection to its coordinator."""

    def __init__(self, group_id: str, brokers: Sequence[Address], rng: random.Random) -> None:
        self._group_id = group_id
        self._brokers = cycle(rng.sample(brokers, len(brokers)))
        self._client: WireClient | None = None

    async def ask[R: Message](self, request: Message, version: int, answer: type[R]) -> R:
        try:
            if self._client is None:
                await self._find()
            return await self._exchange(request, version, answer)
        except (OSError, asyncio.IncompleteReadError) as error:
            self.close()
            raise RetryError from error

    async def _find(self) -> None:
        asked = next(self._brokers)
        self._client = WireClient(*await asyncio.open_connection(*asked))
        found = await self._exchange(FindCoordinatorRequest(key=self._group_id), 3, FindCoordinatorResponse)
        if found.error_code:
            raise ConnectionError("there is no coordinator")
        if (found.host, found.port) != asked:
            self.close()
            self._client = WireClient(*await asyncio.open_connection(found.host, found.port))

    async def _exchange[R: Message](self, request: Message, version: int, answer: type[R]) -> R:
        assert self._client is not None
        return await self._client.ask(request, version, answer, "member")

    def close(self) -> None:
        if self._client is not None:
            self._client.writer.transport.abort()
            self._client = None


class Member:
    def __init__(self, group: Group, paused_s: float) -> None:
        self._group = group
        self.id = uuid_to_string(Uuid(group.rng.randbytes(16)))
        self.epoch = 0
        self.positions: dict[int, int] = {}
        """The next offset of each partition that it reads."""
        self._assigned: list[int] = []
        self._reported: list[int] | None = None
        """The partitions that the coordinator knows it to have. None makes the next heartbeat a full one."""
        self._topic_id = ZERO_UUID
        self._connection = _Connection(group.id, group.brokers, group.rng)
        self._paused_s: float | None = paused_s
        self._asked_s: float | None = None
        self._commit_at_s = time.monotonic() + group.commit_interval_s
        self._is_leaving = False
        self._wake: asyncio.Future[None] | None = None
        self._task = asyncio.create_task(self._run())
        self._task.add_done_callback(self._on_done)

    @property
    def is_settled(self) -> bool:
        return self.epoch > 0 and self._reported == self._assigned

    async def leave(self) -> None:
        self._is_leaving = True
        self._wake_up()
        await self._task

    def kill(self) -> None:
        self._task.cancel()

    def _on_done(self, task: asyncio.Task[None]) -> None:
        self._connection.close()
        if not task.cancelled() and task.exception() is not None:
            self._group.violations.append(f"{self.id} fails: {task.exception()!r}")

    async def _run(self) -> None:
        backoff_s = BACKOFF_S
        while True:
            try:
                if self._is_leaving and self._reported is not None:
                    return await self._leave()
                await self._turn()
                backoff_s = BACKOFF_S
            except RetryError:
                self._reported = None
                await asyncio.sleep(backoff_s * self._group.rng.uniform(0.8, 1.2))
                backoff_s = min(2 * backoff_s, BACKOFF_MAX_S)

    async def _turn(self) -> None:
        interval_s = await self._heartbeat()
        next_s = time.monotonic() + interval_s
        if not self.is_settled:
            return await self._reconcile()
        if time.monotonic() >= self._commit_at_s:
            await self._commit(self.positions)
            self._commit_at_s = time.monotonic() + self._group.commit_interval_s
        if not self._is_leaving:
            loop = asyncio.get_running_loop()
            self._wake = loop.create_future()
            loop.call_later(next_s - time.monotonic(), self._wake_up)
            await self._wake

    def _wake_up(self) -> None:
        if self._wake is not None and not self._wake.done():
            self._wake.set_result(None)

    async def _heartbeat(self) -> float:
        """Returns the time until the next one."""
        group, owned = self._group, sorted(self.positions)
        self._asked_s = self._asked_s or time.monotonic()
        epoch, assigned, interval_ms = await self._ask(owned)
        waited_s = time.monotonic() - self._asked_s
        group.longest_wait_s = max(group.longest_wait_s, waited_s)
        self._asked_s, self._reported = None, owned
        if assigned is not None or epoch != self.epoch:
            self.epoch, self._assigned = epoch, self._assigned if assigned is None else assigned
            group.history.assigned(self.id, self.epoch, self._assigned, time.monotonic(), waited_s)
        return interval_ms / 1000

    async def _ask(self, owned: list[int]) -> tuple[int, list[int] | None, int]:
        """Sends a heartbeat. Returns the epoch, the partitions if the answer has them, and the interval."""
        request = Heartbeat(group_id=self._group.id, member_id=self.id, member_epoch=self.epoch)
        if self._reported != owned:
            listed = Heartbeat.TopicPartitions(topic_id=self._topic_id, partitions=owned)
            request.topic_partitions = [listed] if owned else []
        if self._reported is None:
            request.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS
            request.subscribed_topic_names = [self._group.topic]
        answer = await self._connection.ask(request, 1, ConsumerGroupHeartbeatResponse)
        self._check(answer.error_code)
        assigned: list[int] | None = None
        if answer.assignment is not None:
            assigned = []
            for topic in answer.assignment.topic_partitions:
                self._topic_id, assigned = topic.topic_id, sorted(topic.partitions)
        return answer.member_epoch, assigned, answer.heartbeat_interval_ms

    async def _reconcile(self) -> None:
        revoked = [partition for partition in self.positions if partition not in self._assigned]
        await self._commit(revoked)
        for partition in revoked:
            del self.positions[partition]
        await self._resume([partition for partition in self._assigned if partition not in self.positions])
        if self.positions and self._paused_s is not None:
            self._group.longest_pause_s = max(self._group.longest_pause_s, time.monotonic() - self._paused_s)
            self._paused_s = None

    async def _resume(self, partitions: list[int]) -> None:
        if not partitions:
            return
        history = self._group.history
        known = {partition: history.known(partition) for partition in partitions}
        topic = OffsetFetchRequest.OffsetFetchRequestTopics(name=self._group.topic, partition_indexes=partitions)
        asked = OffsetFetchRequest.OffsetFetchRequestGroup(
            group_id=self._group.id, member_id=self.id, member_epoch=self.epoch, topics=[topic]
        )
        (answer,) = (await self._connection.ask(OffsetFetchRequest(groups=[asked]), 9, OffsetFetchResponse)).groups
        self._check(answer.error_code)
        for each in answer.topics[0].partitions:
            self._check(each.error_code)
            history.resumed(self.id, each.partition_index, each.committed_offset, known[each.partition_index])
            self.positions[each.partition_index] = max(each.committed_offset, 0)

    async def _commit(self, partitions: Collection[int]) -> None:
        """Commits one more record of each partition."""
        if not partitions:
            return
        history, positions = self._group.history, self.positions
        for partition in partitions:
            history.processed(partition, positions[partition], positions[partition] + 1)
            positions[partition] += 1
        offsets = [
            OffsetCommitRequest.OffsetCommitRequestPartition(partition_index=each, committed_offset=positions[each])
            for each in partitions
        ]
        topic = OffsetCommitRequest.OffsetCommitRequestTopic(name=self._group.topic, partitions=offsets)
        request = OffsetCommitRequest(
            group_id=self._group.id, generation_id_or_member_epoch=self.epoch, member_id=self.id, topics=[topic]
        )
        sent_s = time.monotonic()
        for each in (await self._connection.ask(request, 9, OffsetCommitResponse)).topics[0].partitions:
            self._check(each.error_code)
            history.committed(self.id, self.epoch, each.partition_index, positions[each.partition_index], sent_s)

    async def _leave(self) -> None:
        await self._commit(self.positions)
        self.positions = {}
        await self._say_goodbye()

    async def _say_goodbye(self) -> None:
        request = Heartbeat(group_id=self._group.id, member_id=self.id, member_epoch=-1)
        self._check((await self._connection.ask(request, 1, ConsumerGroupHeartbeatResponse)).error_code)

    def _check(self, code: int) -> None:
        if not code:
            return
        if code in _FENCED:
            self.epoch, self.positions, self._assigned = 0, {}, []
        elif code in _ELSEWHERE:
            self._connection.close()
        else:
            assert code in _PASSING, ErrorCode(code).name
        raise RetryError
