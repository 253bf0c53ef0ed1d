"""A member of a streams group: one thread of an application. The threads of one instance share a process id and a state
directory. Counterparts: StreamsGroupMember, MemberTaskOffsets."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from broker.coordinator.groups.modern.members import JOINING_EPOCH, MemberWithEpoch
from broker.coordinator.groups.streams.tasks import NO_TASKS, Task, Tasks


class Endpoint(NamedTuple):
    """The address at which a Kafka Streams instance answers interactive queries (application.server)."""

    host: str
    port: int


class StreamsMember(MemberWithEpoch, frozen=True, kw_only=True):
    previous_epoch: int = JOINING_EPOCH
    topology_epoch: int = -1
    process_id: str = ""
    endpoint: Endpoint | None = None
    tags: Mapping[str, str] = {}
    assigned: Tasks = NO_TASKS
    revoking: Tasks = NO_TASKS
    """The tasks pending revocation, which the member may still use."""
    active_since: Mapping[Task, int] = {}
    """Maps each active task to the member epoch in which the member got it. Includes tasks pending revocation."""

    @property
    def placement(self) -> tuple[object, ...]:
        """The member's properties that may influence which tasks it is assigned."""
        return self.topology_epoch, self.rack_id, self.tags, self.process_id


class TaskOffsets(NamedTuple):
    """How far a member has restored the state of its tasks, as it last reported. This is kept only in memory.

    `reached` has each task's current offset, and `ends` has each task's end offset. Both are sums over the task's
    changelog topics.
    """

    reached: Mapping[Task, int] = {}
    ends: Mapping[Task, int] = {}


NO_OFFSETS: Final = TaskOffsets()
