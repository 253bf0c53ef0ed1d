"""Members of a streams group (KIP-1071) that process nothing, built on those of `group_members.py`.

Each is an instance of an application with one thread. The topology has one stateful subtopology, so a task is a
partition of the group's topic, and the broker creates a changelog topic. The group is to have one standby copy.
"""

from __future__ import annotations

import time
from typing import Final

from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest as Heartbeat
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatResponse
from tests.support.group_members import REBALANCE_TIMEOUT_MS, Group, Member

SUBTOPOLOGY: Final = "0"


class StreamsGroup(Group):
    def add(self, paused_s: float | None = None) -> None:
        self.members.append(StreamsMember(self, paused_s or time.monotonic()))

    def _is_shared_out(self, shares: list[int]) -> bool:
        """Whether each task has a member, and a copy."""
        copies = sum(len(member.standby) for member in self.members if isinstance(member, StreamsMember))
        return sum(shares) == copies == self.partitions


class StreamsMember(Member):
    def __init__(self, group: Group, paused_s: float) -> None:
        super().__init__(group, paused_s)
        self.standby: list[int] = []
        self._reported_standby: list[int] = []

    @property
    def is_settled(self) -> bool:
        return super().is_settled and self._reported_standby == self.standby

    async def _ask(self, owned: list[int]) -> tuple[int, list[int] | None, int]:
        request = Heartbeat(group_id=self._group.id, member_id=self.id, member_epoch=self.epoch)
        if self.epoch == 0:
            self.standby = []
            request.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS
            request.process_id, request.topology = self.id, self._topology()
        if (self._reported, self._reported_standby) != (owned, self.standby):
            request.active_tasks, request.standby_tasks = _listed(owned), _listed(self.standby)
            request.warmup_tasks = []
        answer = await self._connection.ask(request, 1, StreamsGroupHeartbeatResponse)
        self._check(answer.error_code)
        self._reported_standby, active = self.standby, None
        if answer.active_tasks is not None:
            active, self.standby = _partitions(answer.active_tasks), _partitions(answer.standby_tasks or [])
        return answer.member_epoch, active, answer.heartbeat_interval_ms

    async def _say_goodbye(self) -> None:
        request = Heartbeat(group_id=self._group.id, member_id=self.id, member_epoch=-1)
        self._check((await self._connection.ask(request, 1, StreamsGroupHeartbeatResponse)).error_code)

    def _topology(self) -> Heartbeat.Topology:
        subtopology = Heartbeat.Subtopology(
            subtopology_id=SUBTOPOLOGY,
            source_topics=[self._group.topic],
            state_changelog_topics=[
                Heartbeat.TopicInfo(name=f"{self._group.id}-store-changelog", replication_factor=1)
            ],
        )
        return Heartbeat.Topology(subtopologies=[subtopology])


def _listed(partitions: list[int]) -> list[Heartbeat.TaskIds]:
    return [Heartbeat.TaskIds(subtopology_id=SUBTOPOLOGY, partitions=partitions)] if partitions else []


def _partitions(listed: list[StreamsGroupHeartbeatResponse.TaskIds]) -> list[int]:
    return sorted(partition for each in listed for partition in each.partitions)
