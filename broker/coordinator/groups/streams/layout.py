"""Uses the existing topics to compute each subtopology's task count and each internal topic's partition count.

    repartition topic   Its partition count is the highest count among the inputs of the subtopology that writes it,
                        unless the application gives a number.
    copartition group   Topics that are joined must have equally many partitions. The counts of repartition topics are
                        adjusted to match.
    changelog topic     It has a partition for each task of its subtopology.

Whenever Apache Kafka can compute the partition counts, this module computes the same ones. That way, this broker and
Kafka accept each other's internal topics.

This module also handles one case in which Kafka fails. The case is a join that reads only repartition topics:

1. Kafka looks at every repartition topic with an explicit partition count, even if the join does not read that topic.
2. If these counts differ from each other or from the existing topics, Kafka gives up.
3. This module makes a second attempt, and looks only at the join's own topics. The classic protocol does the same.

The functions have no side effects. Counterparts: InternalTopicManager, RepartitionTopics, CopartitionedTopicsEnforcer,
ChangelogTopics.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from broker.coordinator.groups.streams.statuses import Status, StatusCode, some_of
from broker.coordinator.groups.streams.topology import UNDECIDED, Subtopology, Topology, inputs_of, invalid
from protocol.messages.create_topics import CreateTopicsRequest

TASKS_MAX: Final = 100_000
"""The maximum number of tasks in a topology. A larger assignment would not fit into a record batch of the
default size.
"""

_BROKER_DEFAULT: Final = -1


class TopologyLayout(NamedTuple):
    problem: Status | None = None
    """The reason why no tasks can be assigned yet."""
    task_counts: Mapping[str, int] = {}
    """The number of tasks, by subtopology id."""
    partition_counts: Mapping[str, int] = {}
    """The number of partitions of each internal topic."""
    to_create: tuple[CreateTopicsRequest.CreatableTopic, ...] = ()


class _MismatchError(Exception):
    """The partition counts of a topology's topics are incompatible."""


def layout_of(topology: Topology, existing: Mapping[str, int]) -> TopologyLayout:
    """Computes a topology's task counts and internal topics. Raises ApiError if the topology is invalid.

    `existing` maps each existing topic of the topology to its partition count.
    """
    sources = {topic for each in topology.subtopologies.values() for topic in each.source_topics}
    if missing := sorted(sources - existing.keys()):
        return TopologyLayout(
            Status(StatusCode.MISSING_SOURCE_TOPICS, f"Source topics {some_of(missing)} are missing.")
        )
    with suppress(_MismatchError):
        return _layout(topology, existing, joins_follow_others=True)
    try:
        return _layout(topology, existing, joins_follow_others=False)
    except _MismatchError as mismatch:
        return TopologyLayout(Status(StatusCode.INCORRECTLY_PARTITIONED_TOPICS, str(mismatch)))


def _layout(topology: Topology, existing: Mapping[str, int], *, joins_follow_others: bool) -> TopologyLayout:
    """Computes a topology's task counts and internal topics. Raises `_MismatchError` if partition counts conflict.

    `joins_follow_others` matters only for a join whose inputs are all repartition topics. Such a join takes its
    partition count from repartition topics that have an explicit count. The flag says which topics with an explicit
    count are considered:

    - True: all such topics in the topology, as in Kafka.
    - False: only those that the join reads.
    """
    subtopologies = topology.subtopologies.values()
    repartitioned = [topic for each in subtopologies for topic in each.repartition_source_topics]
    fixed = {topic.name: topic.partitions for topic in repartitioned if topic.partitions != UNDECIDED}
    decided = _repartition_counts(subtopologies, fixed, existing)
    if unwritten := [topic.name for topic in repartitioned if topic.name not in decided]:
        raise invalid(f"No subtopology writes the repartition topics {some_of(unwritten)}.")
    counts = ChainMap(dict(existing), decided)
    internal = {topic.name for topic in repartitioned}
    for group in _copartition_groups(subtopologies):
        relevant = fixed.keys() if joins_follow_others else fixed.keys() & group
        decided.update(dict.fromkeys(group & internal, _common_count(group, internal, relevant, counts)))
    task_counts = {each.subtopology_id: _task_count(each, counts) for each in subtopologies}
    if (total := sum(task_counts.values())) > TASKS_MAX:
        raise invalid(f"The topology has {total} tasks; the limit is {TASKS_MAX}.")
    for each in subtopologies:
        decided.update({topic.name: task_counts[each.subtopology_id] for topic in each.state_changelog_topics})
    expected = {name: fixed.get(name, decided[name]) for name in sorted(topology.internal_topics)}
    to_create = tuple(_missing_topics(topology, expected, existing))
    detail = f"Internal topics are missing: {some_of([topic.name for topic in to_create])}"
    problem = Status(StatusCode.MISSING_INTERNAL_TOPICS, detail) if to_create else None
    return TopologyLayout(problem, task_counts, expected, to_create)


def _repartition_counts(
    subtopologies: Collection[Subtopology], fixed: Mapping[str, int], existing: Mapping[str, int]
) -> dict[str, int]:
    """Returns the partition count of each repartition topic, propagated downstream from the source topics."""
    decided = dict(fixed)
    waiting = [each for each in subtopologies if each.repartition_sink_topics]
    while waiting:
        left = []
        for each in waiting:
            known = [existing[topic] for topic in each.source_topics]
            known += [decided[topic.name] for topic in each.repartition_source_topics if topic.name in decided]
            undecided = [topic for topic in each.repartition_sink_topics if topic not in decided]
            if known:
                decided.update(dict.fromkeys(undecided, max(known)))
            elif undecided:
                left.append(each)
        if len(left) == len(waiting):
            names = some_of([each.subtopology_id for each in left], "more")
            raise invalid(f"No source topic leads to the subtopologies {names}; they may form a loop.")
        waiting = left
    return decided


def _copartition_groups(subtopologies: Collection[Subtopology]) -> Iterator[set[str]]:
    for each in subtopologies:
        for group in each.copartition_groups:
            names = {each.source_topics[index] for index in group.source_topics}
            names |= {each.repartition_source_topics[index].name for index in group.repartition_source_topics}
            if names:
                yield names


def _common_count(group: set[str], internal: set[str], fixed: Collection[str], counts: Mapping[str, int]) -> int:
    """Returns the partition count that all topics of a copartition group must have.

    If the group has source topics, they determine the count. Otherwise the repartition topics with an explicit count
    (`fixed`) determine it. If the group has neither kind of topic, its highest partition count is used.
    """
    deciding = group - internal or fixed
    if not deciding:
        return max(counts[topic] for topic in group)
    count, *others = {counts[topic] for topic in deciding}
    if others:
        listed = ", ".join(f"{topic}={counts[topic]}" for topic in sorted(deciding))
        raise _MismatchError(f"Following topics do not have the same number of partitions: [{{{listed}}}]")
    for topic in sorted(group.intersection(fixed)):
        if counts[topic] != count:
            raise _MismatchError(
                f"Number of partitions [{counts[topic]}] of repartition topic [{topic}] doesn't match number of "
                f"partitions [{count}] of the source topic."
            )
    return count


def _task_count(subtopology: Subtopology, counts: Mapping[str, int]) -> int:
    inputs = inputs_of(subtopology)
    if not inputs:
        raise invalid(f"No source topics found for subtopology {subtopology.subtopology_id}")
    return max(counts[topic] for topic in inputs)


def _missing_topics(
    topology: Topology, expected: Mapping[str, int], existing: Mapping[str, int]
) -> Iterator[CreateTopicsRequest.CreatableTopic]:
    for name, count in expected.items():
        if name not in existing:
            topic = topology.internal_topics[name]
            yield CreateTopicsRequest.CreatableTopic(
                name=name,
                num_partitions=count,
                replication_factor=topic.replication_factor or _BROKER_DEFAULT,
                configs=[
                    CreateTopicsRequest.CreatableTopicConfig(name=each.key, value=each.value)
                    for each in topic.topic_configs
                ],
            )
        elif existing[name] != count:
            raise _MismatchError(
                f"Existing topic {name} has different number of partitions: expected {count}, found {existing[name]}"
            )
