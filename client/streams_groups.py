"""Streams groups (KIP-1071): their topology, and their members' tasks.

These groups commit offsets as consumer groups do.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence

from client.client import Client, Node
from client.errors import check
from client.groups import CLASSIC, STREAMS, DerivedTopic, Group, Member, StreamsMember, Task, Tasks, Topology
from client.offsets import leaders
from protocol.ids import TopicPartition
from protocol.messages.streams_group_describe import StreamsGroupDescribeRequest, StreamsGroupDescribeResponse


def describe_once(client: Client, coordinator: Node, group: str) -> Group:
    """Describes a streams group, without retries.

    Raises RefusedError with GROUP_ID_NOT_FOUND for a group of another type.
    """
    request = StreamsGroupDescribeRequest(group_ids=[group])
    (found,) = client.ask_at(coordinator.address, request, StreamsGroupDescribeResponse).groups
    check(found.error_code, found.error_message, "describe", group=group)
    topology = _topology(client, found.topology or StreamsGroupDescribeResponse.Topology())
    members = [_member(each, topology) for each in found.members]
    epochs = found.group_epoch, found.assignment_epoch
    assignor = found.assignor_name or ""
    return Group(group, found.group_state, assignor, coordinator, members, *epochs, type=STREAMS, topology=topology)


def _topology(client: Client, found: StreamsGroupDescribeResponse.Topology) -> Topology:
    parts = found.subtopologies or []
    inputs = {
        each.subtopology_id: [*each.source_topics, *(topic.name for topic in each.repartition_source_topics)]
        for each in parts
    }
    sources = sorted({topic for each in parts for topic in each.source_topics})
    internal = sorted(
        {topic.name for each in parts for topic in (*each.repartition_source_topics, *each.state_changelog_topics)}
    )
    counts = Counter(each.topic for each in leaders(client, {*sources, *internal}))
    return Topology(found.epoch, inputs, sources, internal, counts, list(_derived_topics(parts, inputs)))


def _derived_topics(
    parts: Sequence[StreamsGroupDescribeResponse.Subtopology], inputs: Mapping[str, Sequence[str]]
) -> Iterator[DerivedTopic]:
    writers = Counter(name for each in parts for name in each.repartition_sink_topics)
    # While the topics fit, the coordinator fills in all counts, which hides those that the application has set.
    unsized = {
        topic.name
        for each in parts
        for topic in each.repartition_source_topics
        if not topic.partitions and len(inputs[each.subtopology_id]) == writers[topic.name] == 1
    }
    for each in parts:
        own = inputs[each.subtopology_id]
        yield from (
            DerivedTopic(topic.name, own, True) for topic in each.state_changelog_topics if topic.name not in own
        )
        yield from (DerivedTopic(name, own, name in unsized) for name in each.repartition_sink_topics)


def _member(found: StreamsGroupDescribeResponse.Member, topology: Topology) -> Member:
    tasks, target = _tasks(found.assignment), _tasks(found.target_assignment)
    return Member(
        found.member_id,
        found.instance_id,
        found.client_id,
        found.client_host,
        _partitions(tasks.active, topology.inputs, topology.partitions),
        found.member_epoch,
        _partitions(target.active, topology.inputs, topology.partitions),
        topology.sources,
        CLASSIC if found.is_classic else STREAMS,
        StreamsMember(found.process_id, found.topology_epoch, tasks, target),
    )


def _tasks(found: StreamsGroupDescribeResponse.Assignment) -> Tasks:
    def listed(ids: Iterable[StreamsGroupDescribeResponse.TaskIds]) -> list[Task]:
        return sorted(Task(each.subtopology_id, partition) for each in ids for partition in each.partitions)

    return Tasks(listed(found.active_tasks), listed(found.standby_tasks), listed(found.warmup_tasks))


def _partitions(
    tasks: Iterable[Task], inputs: Mapping[str, Sequence[str]], counts: Mapping[str, int]
) -> list[TopicPartition]:
    """Returns the partitions that these Streams tasks read.

    A task with partition number N reads partition N of each input topic of its subtopology. An input topic that has no
    partition N is skipped.
    """
    return [
        TopicPartition(topic, task.partition)
        for task in tasks
        for topic in inputs.get(task.subtopology, ())
        if task.partition < counts.get(topic, 0)
    ]
