"""A streams group (KIP-1071): its state, and the rules for its offsets.

Only `put` and `remove` change the members, when records are replayed. The group has the states of every group with
epochs, and one more: it is NotReady while topics of its topology are missing or have the wrong numbers of partitions.
Counterpart: StreamsGroup.
"""

from __future__ import annotations

from typing import Final

from broker.coordinator.groups.group import GroupType
from broker.coordinator.groups.modern.committing_group import CommittingGroup
from broker.coordinator.groups.modern.modern_group import FIRST_EPOCH
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.streams.endpoints import Endpoints
from broker.coordinator.groups.streams.layout import TopologyLayout, layout_of
from broker.coordinator.groups.streams.members import StreamsMember, TaskOffsets
from broker.coordinator.groups.streams.reconciliation import OtherOwners
from broker.coordinator.groups.streams.records import group_tombstones
from broker.coordinator.groups.streams.statuses import Status
from broker.coordinator.groups.streams.tasks import Task, Tasks
from broker.coordinator.groups.streams.topology import Topology
from protocol.coordinator.serde import CoordinatorRecord
from protocol.coordinator.streams_group import StreamsGroupMetadataValue
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition

NOT_READY: Final = "NotReady"


class StreamsGroup(CommittingGroup[StreamsMember, Tasks]):
    def __init__(self, group_id: str, topics: TopicMetadataCache) -> None:
        super().__init__(group_id)
        self._topics = topics
        self.metadata = StreamsGroupMetadataValue(epoch=FIRST_EPOCH)
        """The last record of the epoch. The next one keeps its fields about topology descriptions for Apache Kafka."""
        self.topology: Topology | None = None
        self.holders: dict[Task, set[str]] = {}
        """The ids of the members that have a task in any role, or have not given it up yet."""
        # The rest is soft state.
        self.task_offsets: dict[str, TaskOffsets] = {}
        self.shutdown_by: str | None = None
        """The member that has asked all instances of the application to stop. The request ends with the last member."""
        self.is_delayed = False
        """Whether the first assignment waits for further members."""
        self.endpoints = Endpoints()
        self._layout: tuple[int, TopologyLayout] | None = None

    # ---- records

    def replay_epoch(self, value: StreamsGroupMetadataValue, timestamp_ms: int) -> None:
        super().replay_epoch(value, timestamp_ms)
        self.metadata = value

    def put(self, member: StreamsMember) -> None:
        """Adds a member, or replaces it with its next state."""
        before = self.members.get(member.member_id)
        self.members[member.member_id] = member
        self._follow(member.member_id, before, member)

    def remove(self, member_id: str) -> None:
        self._follow(member_id, self.members.pop(member_id, None), None)
        self.task_offsets.pop(member_id, None)
        if not self.members:
            self.shutdown_by = None

    def _follow(self, member_id: str, before: StreamsMember | None, after: StreamsMember | None) -> None:
        self._note_instance_id(before, after)
        had, has = _held(before), _held(after)
        for task in has - had:
            self.holders.setdefault(task, set()).add(member_id)
        for task in had - has:
            self.holders[task].remove(member_id)
            if not self.holders[task]:
                del self.holders[task]

    def hard_state(self) -> tuple[object, ...]:
        return (*super().hard_state(), self.metadata, self.topology and self.topology.value, self.holders)

    def deletion(self) -> list[CoordinatorRecord]:
        if not self.is_empty:
            raise ApiError(ErrorCode.NON_EMPTY_GROUP)
        return group_tombstones(self.group_id)

    # ---- its state

    @property
    def kind(self) -> GroupType:
        return GroupType.STREAMS

    @property
    def protocol_type(self) -> str:
        return "streams"

    @property
    def state_name(self) -> str:
        is_ready = self.topology is not None and self.topology.epoch == self.metadata.validated_topology_epoch
        return super().state_name if is_ready or self.is_empty else NOT_READY

    @property
    def problem(self) -> Status | None:
        """The reason why the group is not ready, as of the last heartbeat."""
        return None if self._layout is None else self._layout[1].problem

    def layout(self, topology: Topology) -> tuple[int, TopologyLayout]:
        """Returns the hash of the topics as they are now, and the layout for them. `topology` is the group's own, or
        the one that it is about to get."""
        metadata_hash = self.hash_of(topology.topics, self._topics)
        if self._layout is not None and self._layout[0] == metadata_hash and topology is self.topology:
            return self._layout
        by_name = self._topics.image.by_name
        existing = {name: len(by_name[name].partitions) for name in topology.topics if name in by_name}
        self._layout = metadata_hash, layout_of(topology, existing)
        return self._layout

    def note_offsets(self, member_id: str, offsets: TaskOffsets) -> None:
        if member_id not in self.members:  # The last join may have failed, and left its offsets.
            self.task_offsets = {each: known for each, known in self.task_offsets.items() if each in self.members}
        self.task_offsets[member_id] = offsets

    def others(self, member_id: str, process_id: str) -> OtherOwners:
        """Returns the task ownership of all members except this one."""

        def holders(task: Task) -> list[StreamsMember]:
            return [self.members[each] for each in self.holders.get(task, ()) if each != member_id]

        return OtherOwners(
            lambda task: any(task in each.active_since for each in holders(task)),
            lambda task: any(each.process_id == process_id for each in holders(task)),
        )

    def described(self) -> None:
        """Only StreamsGroupDescribe describes a streams group."""

    # ---- rules

    def is_subscribed_to(self, topic: str) -> bool:
        return not self.is_empty and self.topology is not None and topic in self.topology.readers

    def check_classic_join(self) -> None:
        """An application changes its protocol only while all its instances are stopped."""
        if not self.is_empty:
            raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

    def _has_had(self, member: StreamsMember, epoch: int, partition: TopicPartition) -> bool:
        reader = None if self.topology is None else self.topology.readers.get(partition.topic)
        since = None if reader is None else member.active_since.get((reader, partition.partition))
        return since is not None and epoch >= since


def _held(member: StreamsMember | None) -> frozenset[Task]:
    return frozenset() if member is None else member.assigned.in_any_role | member.revoking.in_any_role
