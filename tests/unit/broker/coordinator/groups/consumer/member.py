"""A consumer as the coordinator sees it: it sends heartbeats, and takes and revokes partitions as instructed."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.runtime.results import ResultOrFuture
from protocol.errors import ErrorCode
from protocol.ids import TopicIdPartition, TopicPartition, Uuid
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from tests.unit.broker.coordinator.groups.bench import GROUP, HOST, REBALANCE_MS, Bench, now

Request = ConsumerGroupHeartbeatRequest
Response = ConsumerGroupHeartbeatResponse


GONE = (ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND)
"""On these errors a member gives up its whole assignment and rejoins."""


def heartbeat(bench: Bench, member_id: str, epoch: int, *, version: int = 1, **fields: Any) -> ResultOrFuture[Response]:
    """Sends a heartbeat with only the given fields."""
    request = Request(**{"group_id": GROUP, "member_id": member_id, "member_epoch": epoch, **fields})
    hidden = bench.hidden_topics
    return bench.coordinator.consumer.heartbeat(ClientInfo("client", HOST, version), request, hidden.intersection)


def described(bench: Bench, group_id: str = GROUP) -> Any:
    (group,) = now(bench.coordinator.consumer.describe([group_id]))
    return group


class Member:
    def __init__(
        self,
        bench: Bench,
        member_id: str,
        *topics: str,
        pattern: str | None = None,
        instance_id: str | None = None,
        assignor: str | None = None,
        rack_id: str | None = None,
        group_id: str = GROUP,
    ) -> None:
        self.bench = bench
        self.member_id = member_id
        self.topics = list(topics)
        self.pattern = pattern
        self.instance_id = instance_id
        self.assignor = assignor
        self.rack_id = rack_id
        self.group_id = group_id
        self.epoch = 0
        self.held: set[TopicIdPartition] = set()
        self.assigned: set[TopicIdPartition] = set()
        """The assignment in the last response."""
        self.interval_ms = 0
        self.is_waiting = False
        """Whether the last heartbeat still lacks a successful response."""

    # ---- requests

    def ask(self, *, is_full: bool = False, epoch: int | None = None) -> ResultOrFuture[Response]:
        """Sends a heartbeat with the member's current state. It is a full heartbeat if the last response was lost."""
        is_joining, is_full = self.epoch == 0, is_full or self.is_waiting
        self.is_waiting = True
        fields: dict[str, Any] = {"topic_partitions": [] if is_joining else self._listed()}
        if is_joining or is_full:
            fields |= {
                "subscribed_topic_names": self.topics,
                "subscribed_topic_regex": self.pattern,
                "rebalance_timeout_ms": REBALANCE_MS,
                "server_assignor": self.assignor,
                "rack_id": self.rack_id,
            }
        return heartbeat(
            self.bench,
            self.member_id,
            self.epoch if epoch is None else epoch,
            instance_id=self.instance_id,
            group_id=self.group_id,
            **fields,
        )

    def take(self, response: Response, *, is_slow: bool = False) -> ErrorCode:
        """Applies a response. Partitions are revoked at once, unless the member `is_slow`, and the next heartbeat
        reports that. New partitions are taken afterwards."""
        error = ErrorCode(response.error_code)
        self.is_waiting = error != ErrorCode.NONE
        if error in GONE:
            self.epoch = 0
            self.held.clear()
            self.assigned.clear()
        if error:
            return error
        self.epoch, self.interval_ms = response.member_epoch, response.heartbeat_interval_ms
        if response.assignment is not None:
            names = self.bench.topic_names
            self.assigned = {
                TopicIdPartition(each.topic_id, names[each.topic_id], partition)
                for each in response.assignment.topic_partitions
                for partition in each.partitions
            }
        if not is_slow:
            self.held = set(self.assigned)
        return error

    def heartbeat(self, **how: Any) -> ErrorCode:
        return self.take(now(self.ask(**how)))

    def leave(self, *, for_good: bool = True) -> ErrorCode:
        error = ErrorCode(now(self.ask(epoch=-1 if for_good else -2)).error_code)
        self.epoch = 0
        self.held.clear()
        return error

    def subscribe(self, *topics: str) -> ErrorCode:
        self.topics = list(topics)
        return self.heartbeat(is_full=True)

    def _listed(self) -> list[Request.TopicPartitions]:
        partitions: dict[Uuid, list[int]] = {}
        for topic_id, _, partition in sorted(self.held):
            partitions.setdefault(topic_id, []).append(partition)
        return [Request.TopicPartitions(topic_id=topic_id, partitions=each) for topic_id, each in partitions.items()]

    @property
    def owned(self) -> set[TopicPartition]:
        return {each.topic_partition for each in self.held}

    @property
    def count(self) -> int:
        return len(self.held)


def settle(bench: Bench, members: Iterable[Member], rounds: int = 6) -> None:
    """Lets all members send heartbeats until everything is assigned."""
    for _ in range(rounds):
        for member in members:
            assert member.heartbeat() == ErrorCode.NONE
        bench.time.pass_ms(1_000)
    assert described(bench).group_state == "Stable"
