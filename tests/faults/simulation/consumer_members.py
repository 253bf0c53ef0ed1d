"""Members of a consumer group that use the consumer protocol (KIP-848): the coordinator gives them their partitions.
They give up and take over some while they go on with the others.

Now and then a member leaves, or sleeps longer than its session and then continues as if nothing had happened.
"""

from __future__ import annotations

from typing import Any, Final

from broker.coordinator.groups.group import MEMBER_EPOCH_VERSION
from broker.coordinator.groups.modern.members import JOINING_EPOCH, LEAVING_EPOCH
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID, Uuid, uuid_to_string
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.group_member import LEAVES, SESSION_S, SLEEPS, GroupMember

HEARTBEAT: Final = 1
"""The version."""
_OVER: Final = frozenset({ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH})


class ConsumerMember(GroupMember):
    commit_version = MEMBER_EPOCH_VERSION

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._member_id = uuid_to_string(Uuid(self.rng.randbytes(16)))
        self._generation = JOINING_EPOCH
        self._topic_id = ZERO_UUID
        self._owned: list[int] = []
        self._positions: dict[int, int] = {}
        """The read positions of its partitions, once it has fetched them."""
        self._told: list[int] | None = None
        """The owned partitions last reported to the coordinator, if it responded."""

    async def run(self) -> None:
        while not self.is_stopping:
            if not await self._beat():
                await self.pause(0.5)
                continue
            await self._work()
            chance = self.rng.random()
            if chance < LEAVES:
                await self._leave()
            elif chance < LEAVES + SLEEPS:
                await self.pause(3 * SESSION_S)
        await self._leave()
        while await self._begin(list(range(self._partitions))) is None:
            await self.pause(0.3)

    async def _work(self) -> None:
        for partition in self._owned:
            if partition not in self._positions:
                self._positions |= await self._begin([partition]) or {}
            elif not await self._read_one(partition, self._positions):
                return
        if not self._owned:
            await self.pause(0.5)

    async def _beat(self) -> bool:
        """Returns False if it is not a member or got no response."""
        joins = self._generation == JOINING_EPOCH
        request = self._heartbeat()
        if joins or self._owned != self._told:
            listed = ConsumerGroupHeartbeatRequest.TopicPartitions(topic_id=self._topic_id, partitions=self._owned)
            request.topic_partitions = [listed] if self._owned else []
        if joins or self._told is None:
            request.rebalance_timeout_ms = int(SESSION_S * 1000)
            request.subscribed_topic_names = [TOPIC]
        self._told, asked_at = None, self.loop.now
        answer = await self.coordinator.ask(request, ConsumerGroupHeartbeatResponse, HEARTBEAT)
        if answer is None or not self._is_member(answer.error_code):
            return False
        self._told = self._owned
        if answer.assignment is not None:
            self._owned = sorted(part for topic in answer.assignment.topic_partitions for part in topic.partitions)
            self._positions = {part: offset for part, offset in self._positions.items() if part in self._owned}
            self._topic_id = next((each.topic_id for each in answer.assignment.topic_partitions), self._topic_id)
        if joins:
            self._history.joined(answer.member_epoch)
        if answer.assignment is not None or answer.member_epoch != self._generation:
            self._generation = answer.member_epoch
            self._history.assigned(self.name, self._generation, self._owned, self.loop.now, self.loop.now - asked_at)
        return True

    def _heartbeat(self) -> ConsumerGroupHeartbeatRequest:
        return ConsumerGroupHeartbeatRequest(
            group_id=self.group, member_id=self._member_id, member_epoch=self._generation
        )

    def _is_member(self, code: int) -> bool:
        if code in _OVER:
            self._forget()
        return code not in _OVER and code != ErrorCode.STALE_MEMBER_EPOCH and self.coordinator.is_good(code)

    def _is_in_generation(self, code: int) -> bool:
        return code not in _OVER and code != ErrorCode.STALE_MEMBER_EPOCH

    def _forget(self) -> None:
        self._generation = JOINING_EPOCH
        self._owned, self._positions, self._told = [], {}, None

    async def _leave(self) -> None:
        """Sends the request once; if it is lost, the session expires instead."""
        self._generation = LEAVING_EPOCH
        await self.coordinator.ask(self._heartbeat(), ConsumerGroupHeartbeatResponse, HEARTBEAT)
        self._forget()
        await self.pause(1.0)
