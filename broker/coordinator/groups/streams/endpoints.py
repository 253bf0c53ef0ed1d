"""The partitions at each endpoint of an application, by which an instance routes interactive queries to the others.

The list has an epoch of its own. A member repeats the last one that it has heard, and gets the list again when the two
differ. All of this is soft state. Counterpart: EndpointToPartitionsManager.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple, TypeAlias

from broker.coordinator.groups.streams.members import Endpoint, StreamsMember
from broker.coordinator.groups.streams.tasks import Task, Tasks, by_subtopology
from broker.coordinator.groups.streams.topology import Topology, inputs_of
from broker.metadata.image import TopicImage
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatResponse

Entry: TypeAlias = StreamsGroupHeartbeatResponse.EndpointToPartitions

_EPOCHS: Final = 2**31


class _EntryInputs(NamedTuple):
    """The values that an entry is made from."""

    endpoint: Endpoint
    tasks: Tasks
    metadata_hash: int


class Endpoints:
    def __init__(self) -> None:
        self.epoch = 0
        self._entries: dict[_EntryInputs, Entry] = {}

    def change(self) -> None:
        self.epoch = (self.epoch + 1) % _EPOCHS

    def restart(self, now_ms: int) -> None:
        """Members repeat an epoch of the last coordinator. If this one counted from 0 as Kafka does, it could come to
        the same number with another list."""
        self.epoch = now_ms % _EPOCHS

    def listed(
        self, members: Iterable[StreamsMember], topology: Topology, metadata_hash: int, topics: Mapping[str, TopicImage]
    ) -> list[Entry]:
        """Every member asks after each change, so the entries of unchanged members are used again."""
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
    """Returns the partitions that the tasks read. A topic may have fewer than there are tasks, or be deleted."""
    listed = []
    for subtopology_id, numbers in by_subtopology(tasks).items():
        for name in inputs_of(topology.subtopologies[subtopology_id]):
            count = len(topics[name].partitions) if name in topics else 0
            if partitions := [number for number in numbers if number < count]:
                listed.append(StreamsGroupHeartbeatResponse.TopicPartition(topic=name, partitions=partitions))
    return listed
