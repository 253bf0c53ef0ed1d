"""A streams group (KIP-1071): its state, and the rules for its offsets.

The members change only when records are replayed, through `put` and `remove`. A streams group has the same states as a
consumer group, and one more: it is NotReady while topics of its topology are missing or have the wrong numbers of
partitions. Counterpart: StreamsGroup.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from broker.coordinator.groups.group import GroupType
from broker.coordinator.groups.modern.committing_group import CommittingGroup
from broker.coordinator.groups.modern.modern_group import FIRST_EPOCH
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.streams.layout import TopologyLayout, layout_of
from broker.coordinator.groups.streams.members import Endpoint, StreamsMember, TaskOffsets
from broker.coordinator.groups.streams.reconciliation import OtherOwners
from broker.coordinator.groups.streams.records import group_tombstones
from broker.coordinator.groups.streams.statuses import Status
from broker.coordinator.groups.streams.tasks import Task, Tasks, by_subtopology
from broker.coordinator.groups.streams.topology import Topology, inputs_of
from broker.metadata.image import TopicImage
from protocol.coordinator.serde import CoordinatorRecord
from protocol.coordinator.streams_group import StreamsGroupMetadataValue
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatResponse

NOT_READY: Final = "NotReady"

Entry = StreamsGroupHeartbeatResponse.EndpointToPartitions

_EPOCHS: Final = 2**31


class StreamsGroup(CommittingGroup[StreamsMember, Tasks]):
    def __init__(self, group_id: str, topics: TopicMetadataCache) -> None:
        super().__init__(group_id)
        self._topics = topics
        self.metadata = StreamsGroupMetadataValue(epoch=FIRST_EPOCH)
        """The group's last metadata record.

        Only Apache Kafka uses the record's two `*_description_topology_epoch` fields. The whole record is kept here, so
        that those fields can be copied into the group's next metadata record.
        """
        self.topology: Topology | None = None
        self.holders: dict[Task, set[str]] = {}
        """For each task, the ids of the members that hold it in any role. This includes members that have yet to give
        the task up."""
        # The rest is soft state.
        self.task_offsets: dict[str, TaskOffsets] = {}
        self.shutdown_by: str | None = None
        """The id of the member that asked all application instances to stop.

        This field is cleared when the group becomes empty.
        """
        self.is_delayed = False
        """Whether the group's first assignment is being delayed, so that more members can join."""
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
        had, has = _held_tasks(before), _held_tasks(after)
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
        """The reason why no tasks can be assigned, such as a missing topic, as of the last heartbeat. None if the group
        is ready.
        """
        return None if self._layout is None else self._layout[1].problem

    @property
    def missing_topics(self) -> list[str]:
        """The application's internal topics that were missing at the last heartbeat."""
        return [] if self._layout is None else [topic.name for topic in self._layout[1].to_create]

    def layout(self, topology: Topology) -> tuple[int, TopologyLayout]:
        """Returns (hash, layout) for a topology. The hash covers the current metadata of the topology's topics. The
        layout describes the topology's tasks and internal topics.

        `topology` is the group's current topology, or the first topology of a new group.
        """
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
        """Returns two functions that tell whether a member other than `member_id` holds a task.

        The first checks whether any other member has the task as an active task. The second checks whether another
        member of the same process has the task in any role.
        """

        def holders(task: Task) -> list[StreamsMember]:
            return [self.members[each] for each in self.holders.get(task, ()) if each != member_id]

        return OtherOwners(
            lambda task: any(task in each.active_since for each in holders(task)),
            lambda task: any(each.process_id == process_id for each in holders(task)),
        )

    def described(self) -> None:
        """Returns None, because only StreamsGroupDescribe describes a streams group."""

    # ---- rules

    def is_subscribed_to(self, topic: str) -> bool:
        """Whether members may be reading the topic. True for every topic if the group has members but no known
        topology.
        """
        return not self.is_empty and (self.topology is None or topic in self.topology.readers)

    def check_classic_join(self) -> None:
        """Rejects a member that uses the classic group protocol, unless the group is empty. An application may change
        its protocol only while it is stopped.
        """
        if not self.is_empty:
            raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

    def _has_had(self, member: StreamsMember, epoch: int, partition: TopicPartition) -> bool:
        reader = None if self.topology is None else self.topology.readers.get(partition.topic)
        since = None if reader is None else member.active_since.get((reader, partition.partition))
        return since is not None and epoch >= since


def _held_tasks(member: StreamsMember | None) -> frozenset[Task]:
    return frozenset() if member is None else member.assigned.in_any_role | member.revoking.in_any_role


class _EntryInputs(NamedTuple):
    """The inputs from which one member's `EndpointToPartitions` entry is built, used as its cache key."""

    endpoint: Endpoint
    tasks: Tasks
    metadata_hash: int


class Endpoints:
    """The list of a Streams application's endpoints, with the partitions that each endpoint hosts.

    The application's instances use the list to route interactive queries to each other.

    The list has its own epoch. Each heartbeat carries the last epoch that the member has received, and the response
    includes the list if that epoch is outdated. The list is kept only in memory. Counterpart:
    EndpointToPartitionsManager.
    """

    def __init__(self) -> None:
        self.epoch = 0
        self._entries: dict[_EntryInputs, Entry] = {}

    def change(self) -> None:
        self.epoch = (self.epoch + 1) % _EPOCHS

    def restart(self, now_ms: int) -> None:
        """Gives the endpoint list a new epoch, derived from the clock, after the group is loaded.

        The members still send the epoch that they got from the previous coordinator. If the new list had that same
        epoch, the members would keep their outdated list. That can happen in Apache Kafka, where each new coordinator
        counts the epochs from 0 again.
        """
        self.epoch = now_ms % _EPOCHS

    def listed(
        self, members: Iterable[StreamsMember], topology: Topology, metadata_hash: int, topics: Mapping[str, TopicImage]
    ) -> list[Entry]:
        """Returns an entry for each member that has an endpoint: the endpoint, and the partitions that the member
        hosts.

        Entries are cached, because every member asks for the whole list whenever the list changes.
        """
        bases = [
            _EntryInputs(each.endpoint, each.assigned, metadata_hash) for each in members if each.endpoint is not None
        ]
        self._entries = {basis: self._entries.get(basis) or _entry(basis, topology, topics) for basis in bases}
        return [self._entries[basis] for basis in bases]


def _entry(basis: _EntryInputs, topology: Topology, topics: Mapping[str, TopicImage]) -> Entry:
    return Entry(
        user_endpoint=StreamsGroupHeartbeatResponse.Endpoint(host=basis.endpoint.host, port=basis.endpoint.port),
        active_partitions=_partitions(basis.tasks.active, topology, topics),
        standby_partitions=_partitions(basis.tasks.standby | basis.tasks.warmup, topology, topics),
    )


def _partitions(
    tasks: Iterable[Task], topology: Topology, topics: Mapping[str, TopicImage]
) -> list[StreamsGroupHeartbeatResponse.TopicPartition]:
    """Returns the partitions that the tasks read.

    Partitions that do not exist are left out: a topic may be deleted, or have fewer partitions than there are tasks.
    """
    listed = []
    for subtopology_id, numbers in by_subtopology(tasks).items():
        for name in inputs_of(topology.subtopologies[subtopology_id]):
            count = len(topics[name].partitions) if name in topics else 0
            if partitions := [number for number in numbers if number < count]:
                listed.append(StreamsGroupHeartbeatResponse.TopicPartition(topic=name, partitions=partitions))
    return listed
