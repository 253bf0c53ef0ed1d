"""Finds the Kafka Streams applications that added partitions stop. Pure.

An application's changelog and repartition topics have as many partitions as the largest of the topics that feed them.
Nothing enlarges them later, so the application refuses to run once such an input has more.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

from admin import stream_topics
from client.groups import DerivedTopic, Topology
from common.listing import some_of

RESET_ADVICE: Final = (
    "reset it with Apache Kafka's kafka-streams-application-reset, which deletes its internal topics and so its state"
)


class SizeLimit(NamedTuple):
    """An internal topic whose partition count an input topic must not exceed."""

    internal_topic: str
    partitions: int
    is_certain: bool


def read_limits(topology: Topology, topic: str) -> Iterator[SizeLimit]:
    """Yields the limits that the topology of a streams group sets for one of its inputs."""
    for each in topology.derived:
        count = topology.partitions.get(each.name)
        if topic in each.inputs and count and (each.is_certain or count == _count_tasks(topology, each)):
            yield SizeLimit(each.name, count, each.is_certain)


def guess_limits(group: str, groups: Collection[str], counts: Mapping[str, int], topic: str) -> Iterator[SizeLimit]:
    """Yields the possible limits for an input of a classic group, whose topology only its members know.

    `groups` has the ids of all groups, and `counts` the partition count of each topic.
    """
    for name, kind in stream_topics.find_for_group(counts, group, groups).items():
        count = counts[name]
        # A smaller internal topic is not fed by this input, or the application would not have started.
        if kind.library == stream_topics.KAFKA_STREAMS and name != topic and count >= counts.get(topic, 0):
            yield SizeLimit(name, count, is_certain=False)


def describe_risk(group: str, limits: Collection[SizeLimit], new_count: int | None) -> str | None:
    """Returns a warning if an input with `new_count` partitions exceeds a limit. None stands for any count."""
    exceeded = [each for each in limits if new_count is None or new_count > each.partitions]
    if not exceeded:
        return None
    limit = min(exceeded, key=lambda each: (not each.is_certain, each.partitions, each.internal_topic))
    return (
        f"the Kafka Streams application {group} {'will' if limit.is_certain else 'may'} stop when this topic has more "
        f"partitions than its internal topic {limit.internal_topic}, which has {limit.partitions}. To run it after "
        f"that, {RESET_ADVICE}"
    )


def describe_other_inputs(group: str, counts: Mapping[str, int], new_count: int | None) -> str | None:
    """Returns a warning if the partition `counts` of an application's other inputs differ from `new_count`."""
    differing = [f"{name} ({count})" for name, count in sorted(counts.items()) if count != new_count]
    if not differing:
        return None
    return (
        f"the Kafka Streams application {group} has other inputs, which need the same number of partitions if it "
        f"joins them with this topic: {some_of(differing)}"
    )


def describe_mismatch(topology: Topology) -> str | None:
    """Returns which internal topic no longer fits its inputs, if the topology proves that of one."""
    for each in topology.derived:
        count, needed = topology.partitions.get(each.name), _count_tasks(topology, each)
        if each.is_certain and count and needed and count != needed:
            largest = max(each.inputs, key=topology.partitions.__getitem__)
            return f"the number of partitions is {needed} in {largest}, but {count} in its internal topic {each.name}"
    return None


def _count_tasks(topology: Topology, derived: DerivedTopic) -> int | None:
    if topology.missing(derived.inputs):
        return None
    return max((topology.partitions[each] for each in derived.inputs), default=None)
