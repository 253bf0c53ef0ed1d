"""Builds a streams group's description for StreamsGroupDescribe."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from broker.coordinator.groups.streams import sticky
from broker.coordinator.groups.streams.members import NO_OFFSETS, StreamsMember
from broker.coordinator.groups.streams.streams_group import StreamsGroup
from broker.coordinator.groups.streams.tasks import NO_TASKS, Task, Tasks
from broker.coordinator.groups.streams.topology import TopicInfo, Topology
from protocol.errors import ApiError
from protocol.messages.streams_group_describe import StreamsGroupDescribeResponse as Response

DescribedGroup = Response.DescribedGroup


def describe_group(group: StreamsGroup) -> DescribedGroup:
    return DescribedGroup(
        group_id=group.group_id,
        group_state=group.state_name,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=sticky.NAME,
        topology=None
        if group.topology is None
        else _topology(group.topology, _internal_partition_counts(group, group.topology)),
        members=[_member(group, member) for member in group.members.values()],
    )


def _internal_partition_counts(group: StreamsGroup, topology: Topology) -> Mapping[str, int]:
    """Maps the Streams application's internal topics to their partition counts. Empty until all of these topics
    exist."""
    try:
        _, layout = group.layout(topology)
    except ApiError:  # The members get this error. The description helps to find its cause.
        return {}
    return layout.partition_counts if layout.problem is None else {}


def _topology(topology: Topology, decided: Mapping[str, int]) -> Response.Topology:
    subtopologies = [
        Response.Subtopology(
            subtopology_id=name,
            source_topics=sorted(each.source_topics),
            repartition_sink_topics=sorted(each.repartition_sink_topics),
            state_changelog_topics=_internal_topics(each.state_changelog_topics, decided),
            repartition_source_topics=_internal_topics(each.repartition_source_topics, decided),
        )
        for name, each in sorted(topology.subtopologies.items())
    ]
    return Response.Topology(epoch=topology.epoch, subtopologies=subtopologies)


def _internal_topics(topics: Iterable[TopicInfo], decided: Mapping[str, int]) -> list[Response.TopicInfo]:
    return [
        Response.TopicInfo(
            name=topic.name,
            partitions=decided.get(topic.name, topic.partitions),
            replication_factor=topic.replication_factor,
            topic_configs=[Response.KeyValue(key=each.key, value=each.value) for each in topic.topic_configs],
        )
        for topic in sorted(topics, key=lambda topic: topic.name)
    ]


def _member(group: StreamsGroup, member: StreamsMember) -> Response.Member:
    offsets, endpoint = group.task_offsets.get(member.member_id, NO_OFFSETS), member.endpoint
    return Response.Member(
        member_id=member.member_id,
        member_epoch=member.epoch,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        client_id=member.client_id,
        client_host=member.client_host,
        topology_epoch=member.topology_epoch,
        process_id=member.process_id,
        user_endpoint=None if endpoint is None else Response.Endpoint(host=endpoint.host, port=endpoint.port),
        client_tags=[Response.KeyValue(key=key, value=value) for key, value in member.tags.items()],
        task_offsets=_offsets(offsets.reached),
        task_end_offsets=_offsets(offsets.ends),
        assignment=_assignment(member.assigned.union(member.revoking)),
        target_assignment=_assignment(group.target.get(member.member_id, NO_TASKS)),
    )


def _offsets(offsets: Mapping[Task, int]) -> list[Response.TaskOffset]:
    return [
        Response.TaskOffset(subtopology_id=name, partition=partition, offset=offset)
        for (name, partition), offset in sorted(offsets.items())
    ]


def _assignment(tasks: Tasks) -> Response.Assignment:
    active, standby, warmup = tasks.listed(Response.TaskIds)
    return Response.Assignment(active_tasks=active, standby_tasks=standby, warmup_tasks=warmup)
