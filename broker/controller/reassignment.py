"""Begins, cancels and lists reassignments, which move partitions to other brokers. This module does not complete them:
a reassignment completes as part of an ISR change.

During a reassignment, the partition's replica list has the target replicas first, and then the replicas to be removed.
The partition's metadata also says which replicas are being added and which are being removed.

`barnabas cluster reassign` marks its replication throttles for automatic removal (protocol/throttled_replicas.py). The
controller removes a marked throttle when the reassignment ends, so no tool has to wait for the end. A user's own
throttle has no mark, and stays. In Apache Kafka, only the reassignment tool removes throttles.

Counterpart: the reassignment parts of ReplicationControlManager (KIP-455, KIP-860).
"""

from __future__ import annotations

from collections.abc import Iterable

from broker.controller.event_queue import Steps
from broker.controller.partition_change import ElectionType, PartitionChange, Reassignment, ReassignmentRevert
from broker.controller.topics import check_manual_replicas
from broker.controller.view import ControllerResult, ControllerView, ResultError, check_record_count
from broker.metadata.image import ConfigResourceType, MetadataImage, TopicImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import PartitionRegistration, without
from protocol.errors import ApiError, ErrorCode
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)
from protocol.metadata.configs import ConfigRecord
from protocol.metadata.topics import PartitionChangeRecord, RemoveTopicRecord
from protocol.throttled_replicas import RATES, REPLICAS, ThrottledReplicas


def alter_partition_reassignments(
    view: ControllerView, request: AlterPartitionReassignmentsRequest
) -> Steps[ControllerResult[AlterPartitionReassignmentsResponse]]:
    if not request.topics:
        return ControllerResult([], AlterPartitionReassignmentsResponse())
    records: list[VersionedRecord] = []
    response = AlterPartitionReassignmentsResponse(
        allow_replication_factor_change=request.allow_replication_factor_change, error_message=None
    )
    for topic in request.topics:
        topic_result = AlterPartitionReassignmentsResponse.ReassignableTopicResponse(name=topic.name)
        response.responses.append(topic_result)
        for entry in topic.partitions:
            result = AlterPartitionReassignmentsResponse.ReassignablePartitionResponse(
                partition_index=entry.partition_index, error_message=None
            )
            topic_result.partitions.append(result)
            try:
                record = _reassign(view, topic.name, entry, request.allow_replication_factor_change)
            except ApiError as error:
                result.error_code, result.error_message = ResultError.of(error)
            else:
                if record is not None:
                    records.append(record)
            yield
    check_record_count(records)
    return ControllerResult(records, response, is_atomic=True)


def _reassign(
    view: ControllerView,
    topic_name: str,
    target: AlterPartitionReassignmentsRequest.ReassignablePartition,
    allow_replication_factor_change: bool,
) -> VersionedRecord | None:
    topic = view.image.topics.by_name.get(topic_name)
    if topic is None:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"There is no topic {topic_name}.")
    partition = topic.partitions.get(target.partition_index)
    if partition is None:
        raise ApiError(
            ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"There is no partition {topic_name}-{target.partition_index}."
        )
    change = PartitionChange(view, topic, target.partition_index, partition)
    if target.replicas is None:
        _cancel(view, topic, partition, change)
    else:
        check_manual_replicas(view, target.replicas, None)
        if not allow_replication_factor_change:
            _check_replication_factor(partition, len(target.replicas))
        reassignment = Reassignment.between(partition.replicas, target.replicas)
        change.replicas = reassignment.replicas
        # A reassignment that replaces another must neither remove a target replica nor wait for one that it removes.
        change.removing = reassignment.removing
        change.adding = reassignment.adding or without(partition.adding_replicas, reassignment.removing)
    return change.build()


def _cancel(view: ControllerView, topic: TopicImage, partition: PartitionRegistration, change: PartitionChange) -> None:
    if not partition.is_reassigning:
        raise ApiError(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS)
    revert = ReassignmentRevert.of(partition)
    allows_unclean = view.allows_unclean_election(topic.name)
    if revert.is_unclean and not allows_unclean:
        raise ApiError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "Cancelling this reassignment would need an unclean election, which the topic does not allow.",
        )
    if allows_unclean:
        change.election = ElectionType.UNCLEAN
    change.replicas, change.isr = revert.replicas, revert.isr
    change.removing = change.adding = ()


def _check_replication_factor(partition: PartitionRegistration, wanted: int) -> None:
    current = partition.replication_factor
    if current != wanted:
        raise ApiError(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"The replication factor is {current}, and the request, which may not change it, asks for {wanted}.",
        )


def list_partition_reassignments(
    image: MetadataImage, request: ListPartitionReassignmentsRequest
) -> Steps[ListPartitionReassignmentsResponse]:
    """Handles ListPartitionReassignments: lists the ongoing reassignments in the committed metadata."""
    response = ListPartitionReassignmentsResponse(error_message=None)
    wanted: Iterable[tuple[TopicImage, Iterable[int]]]
    if request.topics is None:
        wanted = ((topic, topic.partitions) for topic in image.topics.by_name.values())
    else:
        wanted = (
            (image.topics.by_name[entry.name], entry.partition_indexes)
            for entry in request.topics
            if entry.name in image.topics.by_name
        )
    for topic, indexes in wanted:
        ongoing: list[ListPartitionReassignmentsResponse.OngoingPartitionReassignment] = []
        for index in indexes:
            yield
            partition = topic.partitions.get(index)
            if partition is not None and partition.is_reassigning:
                ongoing.append(
                    ListPartitionReassignmentsResponse.OngoingPartitionReassignment(
                        partition_index=index,
                        replicas=list(partition.replicas),
                        adding_replicas=list(partition.adding_replicas),
                        removing_replicas=list(partition.removing_replicas),
                    )
                )
        if ongoing:
            response.topics.append(
                ListPartitionReassignmentsResponse.OngoingTopicReassignment(name=topic.name, partitions=ongoing)
            )
    return response


def ended_throttles(
    before: MetadataImage, after: MetadataImage, records: Iterable[VersionedRecord]
) -> list[VersionedRecord]:
    """Returns records that remove the replication throttles of reassignments that have just ended.

    `records` are the changes that led from the image `before` to the image `after`.
    """
    touched = {
        record.topic_id
        for record, _ in records
        if isinstance(record, RemoveTopicRecord)
        or (isinstance(record, PartitionChangeRecord) and [] in (record.adding_replicas, record.removing_replicas))
    }
    ended: list[str] = []
    brokers: set[int] = set()
    for topic in filter(None, map(before.topics.by_id.get, touched)):
        there = after.topics.by_id.get(topic.id)
        lists = ThrottledReplicas.of(before.configs.of_topic(topic.name))
        if lists.is_marked and not (there and any(each.is_reassigning for each in there.partitions.values())):
            brokers |= lists.brokers
            ended += [] if there is None else [topic.name]  # The settings of a deleted topic go with it.
    if not brokers and not ended:
        return []
    for resource, settings in after.configs.resources.items():
        if resource.type == ConfigResourceType.TOPIC and resource.name not in ended:
            others = ThrottledReplicas.of(settings)
            brokers -= others.brokers if others.is_marked else set()
    changes = [(ConfigResourceType.TOPIC, name, key) for name in ended for key in REPLICAS]
    changes += [
        (ConfigResourceType.BROKER, str(broker), key)
        for broker in sorted(brokers)
        for key in RATES
        if key in after.configs.of_broker(broker)
    ]
    return [
        (ConfigRecord(resource_type=kind, resource_name=name, name=key, value=None), 0) for kind, name, key in changes
    ]
