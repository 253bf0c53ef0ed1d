"""The topology of a streams group: its subtopologies, and their source and internal topics.

The group's first member sends the topology, which then stays the same until the group is deleted. Counterpart:
StreamsTopology.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec

from protocol.coordinator.partitioning import java_string_hash
from protocol.coordinator.streams_group import StreamsGroupTopologyValue
from protocol.errors import ApiError, ErrorCode
from protocol.internal_topics import COORDINATOR_TOPICS
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest
from protocol.topic_names import topic_name_problem

Subtopology = StreamsGroupTopologyValue.Subtopology
TopicInfo = StreamsGroupTopologyValue.TopicInfo

SUBTOPOLOGIES_MAX: Final = 2_000
UNDECIDED: Final = 0
"""Stands for an internal topic's partition count or replication factor that the application has left unspecified."""


class Topology:
    def __init__(self, value: StreamsGroupTopologyValue) -> None:
        self.value = value
        self.epoch = value.epoch
        self.subtopologies = {each.subtopology_id: each for each in _in_kafkas_order(value.subtopologies)}
        self.readers = {topic: name for name, each in self.subtopologies.items() for topic in inputs_of(each)}
        """For each input topic, the id of the subtopology that reads it."""
        self.internal_topics = {topic.name: topic for each in value.subtopologies for topic in internal_topics_of(each)}
        self.topics = frozenset((*self.readers, *self.internal_topics))
        """The names of all topics that must exist before tasks are assigned."""

    @classmethod
    def of_request(cls, topology: StreamsGroupHeartbeatRequest.Topology) -> Topology:
        """Converts a heartbeat request's topology. The request and the stored record use the same fields for it."""
        return cls(msgspec.convert(topology, StreamsGroupTopologyValue, from_attributes=True))

    def is_same(self, other: Topology) -> bool:
        return (self.epoch, self.subtopologies) == (other.epoch, other.subtopologies)


def inputs_of(subtopology: Subtopology) -> list[str]:
    return [*subtopology.source_topics, *(each.name for each in subtopology.repartition_source_topics)]


def internal_topics_of(subtopology: Subtopology) -> list[TopicInfo]:
    return [*subtopology.repartition_source_topics, *subtopology.state_changelog_topics]


def topics_named(subtopologies: Iterable[Any]) -> list[str]:
    """Returns the distinct names of all topics in the subtopologies. The subtopologies may come from a request, a
    stored record or a group description."""
    names: dict[str, None] = {}
    for each in subtopologies:
        internal = (topic.name for topic in internal_topics_of(each))
        names.update(dict.fromkeys((*each.source_topics, *each.repartition_sink_topics, *internal)))
    return list(names)


def _in_kafkas_order(subtopologies: list[Subtopology]) -> list[Subtopology]:
    """Sorts subtopologies into the iteration order of a Java HashMap that is keyed by their ids.

    Kafka computes the partition counts of repartition topics in that order. A different order could give counts that do
    not match the topics that Kafka has created.
    """
    buckets = 16
    while len(subtopologies) > buckets * 3 // 4:
        buckets *= 2

    def bucket(subtopology: Subtopology) -> int:
        code = java_string_hash(subtopology.subtopology_id) & 0xFFFF_FFFF
        return (code ^ code >> 16) % buckets

    return sorted(subtopologies, key=bucket)


# ---- checks


def check_names(names: list[str]) -> None:
    """Raises ApiError if a topology uses an invalid topic name, or a coordinator's topic such as
    `__consumer_offsets`.
    """
    if internal := [name for name in names if name in COORDINATOR_TOPICS]:
        raise invalid(f"Use of Kafka internal topics {','.join(internal)} in a Kafka Streams topology is prohibited.")
    if illegal := [name for name in names if topic_name_problem(name)]:
        raise invalid(f"Topic names {','.join(illegal)} are not valid topic names.")


def check_topology(topology: StreamsGroupHeartbeatRequest.Topology) -> None:
    """Rejects a topology that is invalid regardless of the existing topics."""
    if topology.epoch < 0:
        raise ApiError(ErrorCode.STREAMS_INVALID_TOPOLOGY_EPOCH, f"The topology epoch can't be {topology.epoch}.")
    count = len(topology.subtopologies)
    if count > SUBTOPOLOGIES_MAX:
        raise invalid(f"The topology has {count} subtopologies; the limit is {SUBTOPOLOGIES_MAX}.")
    if len({each.subtopology_id for each in topology.subtopologies}) < count:
        raise invalid("Two subtopologies have the same id.")
    for subtopology in topology.subtopologies:
        problem = next(_validation_errors(subtopology), None)
        if problem is not None:
            raise invalid(problem)


def _validation_errors(subtopology: StreamsGroupHeartbeatRequest.Subtopology) -> Iterator[str]:
    name = subtopology.subtopology_id
    for topic in subtopology.state_changelog_topics:
        if topic.partitions != UNDECIDED:
            yield (
                f"Changelog topic {topic.name} must have an undefined partition count, "
                f"but it is set to {topic.partitions}."
            )
    for topic in subtopology.repartition_source_topics:
        if topic.partitions < 0:
            yield f"Repartition topic {topic.name} can't have {topic.partitions} partitions."
    for group in subtopology.copartition_groups:
        for indexes, count in (
            (group.source_topics, len(subtopology.source_topics)),
            (group.repartition_source_topics, len(subtopology.repartition_source_topics)),
        ):
            if not all(0 <= index < count for index in indexes):
                yield f"A copartition group of subtopology {name} refers to a topic that the subtopology does not read."


def invalid(message: str) -> ApiError:
    return ApiError(ErrorCode.STREAMS_INVALID_TOPOLOGY, message)
