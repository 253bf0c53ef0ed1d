"""A consumer that uses the classic protocol, in a group of either type.

`poll` performs its next step. A leader assigns the partitions in turn, as clients do."""

from __future__ import annotations

from typing import Any

from broker.coordinator.groups.group import ClientInfo
from protocol.errors import ErrorCode
from protocol.ids import TopicIdPartition, TopicPartition
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.messages.join_group import JoinGroupRequest
from protocol.versioned import decode_versioned, encode_versioned
from tests.unit.broker.coordinator.groups.bench import GROUP, HOST, REBALANCE_MS, SESSION_MS, Bench, is_parked, now


class ClassicConsumer:
    def __init__(
        self, bench: Bench, *topics: str, instance_id: str | None = None, is_cooperative: bool = False
    ) -> None:
        """One that `is_cooperative` keeps its partitions while it joins again."""
        self.bench = bench
        self.topics = list(topics)
        self.instance_id = instance_id
        self.is_cooperative = is_cooperative
        self.member_id = ""
        self.generation_id = -1
        self.held: set[TopicIdPartition] = set()
        self._joining: Any = None
        self._syncing: Any = None
        self.is_in = False
        """Whether it has its partitions, and sends heartbeats."""
        self._leads_with: dict[str, int] | None = None
        """The sizes of the topics that it assigned as the leader. It rejoins when they change."""

    @property
    def owned(self) -> set[TopicPartition]:
        return {each.topic_partition for each in self.held}

    @property
    def count(self) -> int:
        return len(self.held)

    def _sizes(self) -> dict[str, int] | None:
        if self._leads_with is None:
            return None
        topics = self.bench.image.topics.by_name
        return {topic: len(topics[topic].partitions) for topic in self._leads_with if topic in topics}

    def poll(self) -> None:
        if self._joining is not None:
            self._end_join()
        elif self._syncing is not None:
            self._end_sync()
        elif self.is_in and self._leads_with == self._sizes():
            error = self.bench.heartbeat(self.member_id, self.generation_id, instance_id=self.instance_id)
            if error:
                self._join_again(error)
        else:
            self._join()

    def leave(self) -> None:
        self.bench.leave((self.member_id, self.instance_id))
        self._join_again(ErrorCode.UNKNOWN_MEMBER_ID)

    def _join(self) -> None:
        owned: dict[str, list[int]] = {}
        for topic, partition in sorted(self.owned):
            owned.setdefault(topic, []).append(partition)
        subscription = ConsumerProtocolSubscription(
            topics=self.topics,
            owned_partitions=[
                ConsumerProtocolSubscription.TopicPartition(topic=topic, partitions=partitions)
                for topic, partitions in owned.items()
            ],
        )
        request = JoinGroupRequest(
            group_id=GROUP,
            session_timeout_ms=SESSION_MS,
            rebalance_timeout_ms=REBALANCE_MS,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
            protocol_type="consumer",
            protocols=[
                JoinGroupRequest.JoinGroupRequestProtocol(name="range", metadata=encode_versioned(subscription, 1))
            ],
        )
        self._joining = self.bench.coordinator.classic.join(ClientInfo("classic", HOST, 9), request)
        self._end_join()

    def _end_join(self) -> None:
        if is_parked(self._joining):
            return
        joined, self._joining = now(self._joining), None
        if joined.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            self.member_id = joined.member_id
            self._join()
            return
        if joined.error_code:
            self._join_again(joined.error_code)
            return
        self.member_id, self.generation_id = joined.member_id, joined.generation_id
        assignments, self._leads_with = None, None
        if joined.leader == self.member_id:
            assignments = self._shared_out(joined.members)
        self._syncing = self.bench.sync(
            self.member_id, self.generation_id, assignments, instance_id=self.instance_id, protocol_name="range"
        )
        self._end_sync()

    def _shared_out(self, members: list[Any]) -> dict[str, bytes]:
        partitions: dict[str, dict[str, list[int]]] = {each.member_id: {} for each in members}
        topics = self.bench.image.topics.by_name
        wanted = {
            each.member_id: decode_versioned(ConsumerProtocolSubscription, each.metadata)[0].topics for each in members
        }
        used = sorted({topic for each in wanted.values() for topic in each})
        self._leads_with = {topic: len(topics[topic].partitions) for topic in used if topic in topics}
        for topic in self._leads_with:
            subscribers = [member_id for member_id, names in wanted.items() if topic in names]
            for index in topics[topic].partitions:
                partitions[subscribers[index % len(subscribers)]].setdefault(topic, []).append(index)
        return {
            member_id: encode_versioned(
                ConsumerProtocolAssignment(
                    assigned_partitions=[
                        ConsumerProtocolAssignment.TopicPartition(topic=topic, partitions=indexes)
                        for topic, indexes in of_member.items()
                    ]
                ),
                1,
            )
            for member_id, of_member in partitions.items()
        }

    def _end_sync(self) -> None:
        if is_parked(self._syncing):
            return
        synced, self._syncing = now(self._syncing), None
        if synced.error_code:
            self._join_again(synced.error_code)
            return
        assignment, _ = decode_versioned(ConsumerProtocolAssignment, synced.assignment)
        topics = self.bench.image.topics.by_name
        self.held = {
            TopicIdPartition(topics[each.topic].id, each.topic, index)
            for each in assignment.assigned_partitions
            if each.topic in topics
            for index in each.partitions
        }
        self.is_in = True

    def _join_again(self, error: int) -> None:
        """Rejoins in the next step, with its state cleared if it was removed."""
        self.is_in = False
        is_known = error in (ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION)
        if not is_known:
            self.member_id = ""
        if not (is_known and self.is_cooperative):
            self.held.clear()
