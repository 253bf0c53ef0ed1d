"""Static members of a classic group, which restart again and again, and often with other topics.

The leader notes in each assignment the topics for which it has made it. A member must never get an assignment that was
made for other topics than its own. They read nothing: `members.py` checks that.
"""

from __future__ import annotations

from typing import Final

from protocol.errors import ErrorCode
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from protocol.versioned import decode_versioned, encode_versioned
from tests.faults.simulation.group_client import GroupClient
from tests.faults.simulation.group_member import SESSION_S
from tests.faults.simulation.members import HEARTBEAT, JOIN, PROTOCOL, SYNC

RESTARTS: Final = 0.25
"""The chance of a restart after each heartbeat."""


class StaticMember(GroupClient):
    def __init__(self, *arguments, partitions, violation, counts, **options):
        """`partitions` has the number of partitions of each topic that it may subscribe to."""
        super().__init__(*arguments, group="static", **options)
        self._partitions = partitions
        self._violation = violation
        self._counts = counts
        self._member_id = ""
        self._topics = sorted(partitions)

    async def run(self) -> None:
        while not self.is_stopping:
            joined = await self._join()
            if joined is None or not await self._sync(joined):
                await self.pause(0.5)
                continue
            while not self.is_stopping and await self._beat(joined.generation_id):
                await self.pause(1.0)
                if self.rng.random() < RESTARTS:
                    self._restart()
                    break

    def _restart(self) -> None:
        self._member_id = ""
        if self.rng.random() < 0.6:
            names = sorted(self._partitions)
            before, self._topics = self._topics, sorted(self.rng.sample(names, self.rng.randint(1, len(names))))
            self._counts["changed subscriptions"] += before != self._topics

    async def _join(self) -> JoinGroupResponse | None:
        subscription = encode_versioned(ConsumerProtocolSubscription(topics=self._topics), 0)
        request = JoinGroupRequest(
            **self._identity(),
            session_timeout_ms=int(SESSION_S * 1000),
            rebalance_timeout_ms=int(SESSION_S * 1000),
            protocol_type="consumer",
            protocols=[JoinGroupRequest.JoinGroupRequestProtocol(name=PROTOCOL, metadata=subscription)],
        )
        response = await self.coordinator.ask(request, JoinGroupResponse, JOIN)
        if response is None or not self._is_good(response.error_code):
            return None
        self._member_id = response.member_id
        return response

    async def _sync(self, joined: JoinGroupResponse) -> bool:
        assignments = [] if joined.skip_assignment else self._assign(joined.members)
        request = SyncGroupRequest(
            **self._identity(),
            generation_id=joined.generation_id,
            protocol_type="consumer",
            protocol_name=PROTOCOL,
            assignments=assignments,
        )
        response = await self.coordinator.ask(request, SyncGroupResponse, SYNC)
        if response is None or not self._is_good(response.error_code):
            return False
        assignment, _ = decode_versioned(ConsumerProtocolAssignment, bytes(response.assignment))
        made_for = bytes(assignment.user_data).decode().split()
        if made_for != self._topics:
            self._violation(f"{self.name} subscribes to {self._topics}, and gets an assignment for {made_for}")
        return True

    def _assign(self, members) -> list[SyncGroupRequest.SyncGroupRequestAssignment]:
        topics = {
            each.member_id: decode_versioned(ConsumerProtocolSubscription, bytes(each.metadata))[0].topics
            for each in members
        }
        assignments = []
        for member_id, names in topics.items():
            assignment = ConsumerProtocolAssignment(user_data=" ".join(names).encode())
            for name in names:
                readers = [each for each in topics if name in topics[each]]
                partitions = list(range(readers.index(member_id), self._partitions[name], len(readers)))
                assignment.assigned_partitions.append(assignment.TopicPartition(topic=name, partitions=partitions))
            data = encode_versioned(assignment, 0)
            assignments.append(SyncGroupRequest.SyncGroupRequestAssignment(member_id=member_id, assignment=data))
        return assignments

    async def _beat(self, generation_id: int) -> bool:
        request = HeartbeatRequest(**self._identity(), generation_id=generation_id)
        response = await self.coordinator.ask(request, HeartbeatResponse, HEARTBEAT)
        return response is None or self._is_good(response.error_code)

    def _identity(self) -> dict[str, str]:
        return {"group_id": self.group, "member_id": self._member_id, "group_instance_id": self.name}

    def _is_good(self, code: int) -> bool:
        assert code != ErrorCode.INCONSISTENT_GROUP_PROTOCOL
        if code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID):
            self._member_id = ""
        return code != ErrorCode.REBALANCE_IN_PROGRESS and self.coordinator.is_good(code)
