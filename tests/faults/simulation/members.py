"""Members of a consumer group: the classic protocol, with rebalances as members join, leave and stall.

The group leader assigns the partitions round-robin. Now and then a member leaves, or sleeps longer than its session and
then continues as if nothing had happened.
"""

from __future__ import annotations

from typing import Final

from protocol.errors import ErrorCode
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from protocol.schema import decode, encode
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.group_member import LEAVES, SESSION_S, SLEEPS, GroupMember

JOIN, SYNC, HEARTBEAT, LEAVE = 9, 5, 4, 5
"""Versions."""
PROTOCOL: Final = "in-turn"
PROTOCOL_VERSION: Final = 0

Join = JoinGroupResponse
Assignments = SyncGroupRequest.SyncGroupRequestAssignment


class Member(GroupMember):
    async def run(self) -> None:
        known_as = ""
        while not self.is_stopping:
            joined = await self._join()
            asked_at = self.loop.now
            assigned = None if joined is None else await self._sync(joined)
            if assigned is None:
                await self.pause(0.5)
                continue
            self._generation = -1 if joined is None else joined.generation_id
            if known_as != self._member_id:
                known_as = self._member_id
                self._history.joined(self._generation)
            self._history.assigned(self.name, self._generation, assigned, self.loop.now, self.loop.now - asked_at)
            await self._work(assigned)
        await self._leave()
        while await self._begin(list(range(self._partitions))) is None:
            await self.pause(0.3)

    # Joining a generation.

    async def _join(self) -> Join | None:
        subscription = ConsumerProtocolSubscription(topics=[TOPIC])
        protocol = JoinGroupRequest.JoinGroupRequestProtocol(name=PROTOCOL, metadata=_versioned(subscription))
        request = JoinGroupRequest(
            group_id=self.group,
            session_timeout_ms=int(SESSION_S * 1000),
            rebalance_timeout_ms=int(SESSION_S * 1000),
            member_id=self._member_id,
            protocol_type="consumer",
            protocols=[protocol],
        )
        answer = await self.coordinator.ask(request, JoinGroupResponse, JOIN)
        if answer is None:
            return None
        if answer.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            self._member_id = answer.member_id
            return None
        if not self._is_member(answer.error_code):
            return None
        self._member_id = answer.member_id
        return answer

    async def _sync(self, joined: Join) -> list[int] | None:
        dealt: list[Assignments] = []
        if joined.leader == joined.member_id:
            members = sorted(each.member_id for each in joined.members)
            dealt = [self._deal(member, members.index(member), len(members)) for member in members]
        request = SyncGroupRequest(
            group_id=self.group,
            generation_id=joined.generation_id,
            member_id=self._member_id,
            protocol_type="consumer",
            protocol_name=PROTOCOL,
            assignments=dealt,
        )
        answer = await self.coordinator.ask(request, SyncGroupResponse, SYNC)
        if answer is None or not self._is_member(answer.error_code):
            return None
        assignment = decode(ConsumerProtocolAssignment, PROTOCOL_VERSION, bytes(answer.assignment), 2)
        return [partition for topic in assignment.assigned_partitions for partition in topic.partitions]

    def _deal(self, member: str, number: int, members: int) -> Assignments:
        partitions = list(range(number, self._partitions, members))
        topic = ConsumerProtocolAssignment.TopicPartition(topic=TOPIC, partitions=partitions)
        return Assignments(
            member_id=member, assignment=_versioned(ConsumerProtocolAssignment(assigned_partitions=[topic]))
        )

    def _is_member(self, code: int) -> bool:
        """Returns False after an error. A member that is no longer known has to join as a new one."""
        if code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID):
            self._member_id = ""
        if code in (ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION, ErrorCode.UNKNOWN_MEMBER_ID):
            return False
        return self.coordinator.is_good(code)

    # Within a generation.

    async def _work(self, partitions: list[int]) -> None:
        positions = await self._begin(partitions)
        while positions is not None and not self.is_stopping:
            for partition in partitions:
                if not await self._read_one(partition, positions):
                    return
            if not partitions:
                await self.pause(0.5)
            chance = self.rng.random()
            if chance < LEAVES:
                return await self._leave()
            if chance < LEAVES + SLEEPS:
                await self.pause(3 * SESSION_S)
            elif not await self._beat():
                return

    async def _beat(self) -> bool:
        request = HeartbeatRequest(group_id=self.group, generation_id=self._generation, member_id=self._member_id)
        answer = await self.coordinator.ask(request, HeartbeatResponse, HEARTBEAT)
        return answer is None or self._is_member(answer.error_code) or self._is_in_generation(answer.error_code)

    def _is_in_generation(self, code: int) -> bool:
        return code not in (
            ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION, ErrorCode.UNKNOWN_MEMBER_ID,
        )  # fmt: skip

    async def _leave(self) -> None:
        """Sends the request once; if it is lost, the session expires instead."""
        member = LeaveGroupRequest.MemberIdentity(member_id=self._member_id)
        await self.coordinator.ask(
            LeaveGroupRequest(group_id=self.group, members=[member]), LeaveGroupResponse, LEAVE
        )  # fmt: skip
        self._member_id = ""
        await self.pause(1.0)


def _versioned(message: ConsumerProtocolAssignment | ConsumerProtocolSubscription) -> bytes:
    return PROTOCOL_VERSION.to_bytes(2, "big") + encode(message, PROTOCOL_VERSION)
