"""Creating and deleting topics, and adding partitions.

Each topic succeeds or fails on its own. The records of all successful topics form one atomic batch. Names are checked
against metadata that includes uncommitted changes, so two concurrent requests cannot both create the same topic.

Many frameworks ask for one replica by default. So the controller raises the replication factor in an application's
request to `barnabas.topic.min.replicas`. If too few brokers are available for that minimum, the controller uses the
number of available brokers as the minimum. Without this fallback, a working application could start to fail after
`barnabas cluster grow` has increased the setting.

Counterpart: ReplicationControlManager and the topic handlers of ControllerApis (KIP-4, KIP-195, KIP-464, KIP-516,
KIP-525).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from broker.controller.configs import ConfigOperation, set_records
from broker.controller.copies import require_copy, without_migration
from broker.controller.event_queue import Steps
from broker.controller.placement import ReplicaPlacer, default_directory, replication_error
from broker.controller.protection import check_deletion
from broker.controller.view import (
    MAX_PARTITIONS_PER_REQUEST,
    ControllerResult,
    ControllerView,
    ResultError,
    check_record_count,
)
from broker.environment.environment import Random
from broker.metadata.image import ConfigResource, ConfigResourceType, TopicImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import PartitionRegistration
from broker.security.quotas.client_quotas import NO_CHARGE, Charge
from config.dynamic import READ_ONLY_TOPIC_KEYS
from config.restore_keys import READ_ONLY
from protocol.errors import ApiError, ErrorCode
from protocol.ids import ZERO_UUID, Uuid
from protocol.internal_topics import FIXED_SIZE_TOPICS, INTERNAL_TOPICS, SCHEMAS_TOPIC
from protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsResponse
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.metadata.topics import RemoveTopicRecord, TopicRecord
from protocol.topic_names import (
    CLUSTER_METADATA_TOPIC,
    colliding_topic,
    topic_name_problem,
)

BROKER_DEFAULT = -1
# From this version on the response has the configuration of the topic (KIP-525).
FIRST_VERSION_WITH_CONFIGS = 5


def create_topics(
    view: ControllerView,
    request: CreateTopicsRequest,
    random: Random,
    version: int,
    charge: Charge = NO_CHARGE,
    *,
    is_application: bool = False,
    is_migration: bool = False,
) -> Steps[ControllerResult[CreateTopicsResponse]]:
    _check_partition_total(view, request)
    placer = _create_placer(view, random)
    response_configs = _ResponseConfigs(view) if version >= FIRST_VERSION_WITH_CONFIGS else None
    min_replicas = _choose_min_replicas(view, placer, is_application)
    counts = Counter(topic.name for topic in request.topics)
    folders = {name.lower(): name for name in view.image.topics.by_name} if view.settings.ignores_letter_case else None
    records: list[VersionedRecord] = []
    response = CreateTopicsResponse()
    for topic in request.topics:
        if counts[topic.name] == 0:
            continue  # A duplicate; its first occurrence gets the result.
        try:
            if counts[topic.name] > 1:
                counts[topic.name] = 0
                raise ApiError(ErrorCode.INVALID_REQUEST, "The request names this topic more than once.")
            _check_new_name(view, topic.name, folders)
            result, topic_records = yield from _create_topic(
                view, topic, random.uuid(), placer, min_replicas, response_configs, charge
            )
            records += topic_records if is_migration else without_migration(topic_records)
            if folders is not None:
                folders[topic.name.lower()] = topic.name
        except ApiError as error:
            failure = ResultError.of(error)
            result = CreateTopicsResponse.CreatableTopicResult(
                name=topic.name, error_code=failure.code, error_message=failure.message
            )
        response.topics.append(result)
        yield
    check_record_count(records)
    return ControllerResult([] if request.validate_only else records, response, is_atomic=True)


def _create_placer(view: ControllerView, random: Random) -> ReplicaPlacer:
    return ReplicaPlacer(
        view.image.cluster,
        random,
        view.avoided_brokers(),
        uses_stopping=view.min_replicas() > 1,
        listener=view.settings.inter_broker_listener,
    )


def _choose_min_replicas(view: ControllerView, placer: ReplicaPlacer, is_application: bool) -> int:
    if not is_application:
        return 1
    return min(view.min_replicas(), placer.max_replicas)


def _check_partition_total(view: ControllerView, request: CreateTopicsRequest) -> None:
    total = 0
    for topic in request.topics:
        if topic.assignments:
            total += len(topic.assignments)
        elif topic.num_partitions == BROKER_DEFAULT:
            total += view.settings.num_partitions
        else:
            total += max(0, topic.num_partitions)
    _check_total(total)


def _check_total(total: int) -> None:
    if total > MAX_PARTITIONS_PER_REQUEST:
        raise ApiError(
            ErrorCode.POLICY_VIOLATION,
            f"The request creates {total} partitions; {MAX_PARTITIONS_PER_REQUEST} are allowed in one.",
        )


def _create_topic(
    view: ControllerView,
    topic: CreateTopicsRequest.CreatableTopic,
    topic_id: Uuid,
    placer: ReplicaPlacer,
    min_replicas: int,
    response_configs: _ResponseConfigs | None,
    charge: Charge,
) -> Steps[tuple[CreateTopicsResponse.CreatableTopicResult, list[VersionedRecord]]]:
    config_records = _creation_config(view, topic)
    if topic.assignments:
        partitions = yield from _manual_partitions(view, topic)
    else:
        partitions = yield from _placed_partitions(view, topic, placer, min_replicas)
    charge.take(len(partitions))
    records: list[VersionedRecord] = [(TopicRecord(name=topic.name, topic_id=topic_id), 0), *config_records]
    records += yield from _partition_records(view, topic.name, topic_id, 0, partitions)
    result = CreateTopicsResponse.CreatableTopicResult(name=topic.name, topic_id=topic_id, error_message=None)
    # Old versions do not send this field, but the audit log reads it.
    result.replication_factor = len(partitions[0].replicas)
    if response_configs is not None:
        result.num_partitions = len(partitions)
        result.configs = response_configs.of(topic)
    return result, records


def _check_new_name(view: ControllerView, name: str, folders: Mapping[str, str] | None) -> None:
    """Raises ApiError unless a new topic may have this name.

    On a case-insensitive file system, `folders` maps the lowercase name of each existing topic to its real name.
    Elsewhere `folders` is None. The map is used to detect, for example, that `Orders` would share partition folders
    with `orders`.
    """
    if name == CLUSTER_METADATA_TOPIC:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"{name} is the cluster's own log and cannot be created.")
    existing = view.image.topics.by_name
    if name in existing:
        raise ApiError(ErrorCode.TOPIC_ALREADY_EXISTS, f"Topic '{name}' already exists.")
    problem = topic_name_problem(name)
    if problem is not None:
        raise ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
    colliding = colliding_topic(name, existing)
    if colliding is not None:
        raise ApiError(
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            f"The topic '{name}' would collide with the topic '{colliding}': metric names do not tell '.' from '_'.",
        )
    neighbour = None if folders is None else folders.get(name.lower())
    if neighbour is not None:
        raise ApiError(
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            f"The topic '{name}' would share folders with the topic '{neighbour}': the file system of node "
            f"{view.settings.node_id} is case-insensitive.",
        )


def _creation_config(view: ControllerView, topic: CreateTopicsRequest.CreatableTopic) -> list[VersionedRecord]:
    without_value = [config.name for config in topic.configs if config.value is None]
    if without_value:
        raise ApiError(ErrorCode.INVALID_CONFIG, f"These keys have no value: {', '.join(without_value)}.")
    if not topic.configs:
        return []
    resource = ConfigResource(ConfigResourceType.TOPIC, topic.name)
    operations = {config.name: (ConfigOperation.SET, config.value) for config in topic.configs}
    return set_records(view, resource, operations)


def _manual_partitions(
    view: ControllerView, topic: CreateTopicsRequest.CreatableTopic
) -> Steps[list[PartitionRegistration]]:
    if topic.replication_factor != BROKER_DEFAULT or topic.num_partitions != BROKER_DEFAULT:
        raise ApiError(
            ErrorCode.INVALID_REQUEST,
            "With a manual replica assignment, the replication factor and the number of partitions must be -1.",
        )
    by_index: dict[int, PartitionRegistration] = {}
    replication_factor: int | None = None
    for assignment in topic.assignments:
        index = assignment.partition_index
        if index in by_index:
            raise ApiError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, f"Partition {index} is assigned more than once.")
        check_manual_replicas(view, assignment.broker_ids, replication_factor)
        replication_factor = len(assignment.broker_ids)
        by_index[index] = _manual_partition(view, index, assignment.broker_ids)
        yield
    if sorted(by_index) != list(range(len(by_index))):
        raise ApiError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT, "Partitions must be numbered from 0 on, with none left out."
        )
    return [by_index[index] for index in range(len(by_index))]


def check_manual_replicas(view: ControllerView, replicas: Sequence[int], replication_factor: int | None) -> None:
    """Validates a manual replica assignment for one partition. Raises INVALID_REPLICA_ASSIGNMENT.

    The replicas must be distinct, registered brokers, each with a log directory that is not cordoned. If
    `replication_factor` is given, their number must equal it.
    """
    problem = None
    if not replicas:
        problem = "The assignment has a partition without replicas."
    elif len(set(replicas)) != len(replicas):
        problem = "The assignment names a broker more than once for one partition."
    elif replication_factor is not None and len(replicas) != replication_factor:
        problem = f"The assignment has a partition of {len(replicas)} replica(s) beside ones of {replication_factor}."
    for broker_id in sorted(replicas):
        broker = view.image.cluster.brokers.get(broker_id)
        if broker is None:
            problem = f"The assignment names broker {broker_id}, which is not registered."
        elif not broker.has_uncordoned_directory:
            problem = f"The assignment names broker {broker_id}, of which all log directories are cordoned."
    if problem is not None:
        raise ApiError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, problem)


def _manual_partition(view: ControllerView, index: int, replicas: Sequence[int]) -> PartitionRegistration:
    partition = _new_partition(view, replicas)
    if partition is None:
        raise ApiError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            f"All brokers assigned to partition {index} are fenced or shutting down.",
        )
    return partition


def _placed_partitions(
    view: ControllerView, topic: CreateTopicsRequest.CreatableTopic, placer: ReplicaPlacer, min_replicas: int
) -> Steps[list[PartitionRegistration]]:
    if topic.replication_factor < BROKER_DEFAULT or topic.replication_factor == 0:
        raise ApiError(
            ErrorCode.INVALID_REPLICATION_FACTOR, "The replication factor must be positive, or -1 for the default."
        )
    if topic.num_partitions < BROKER_DEFAULT or topic.num_partitions == 0:
        raise ApiError(
            ErrorCode.INVALID_PARTITIONS, "The number of partitions must be positive, or -1 for the default."
        )
    count = view.settings.num_partitions if topic.num_partitions == BROKER_DEFAULT else topic.num_partitions
    factor = topic.replication_factor
    if factor == BROKER_DEFAULT:
        factor = view.settings.default_replication_factor
    return (yield from _place(view, count, max(factor, min_replicas), placer))


def _place(
    view: ControllerView, count: int, replication_factor: int, placer: ReplicaPlacer
) -> Steps[list[PartitionRegistration]]:
    partitions = []
    for replicas in placer.place(count, replication_factor):
        partition = _new_partition(view, replicas)
        if partition is None:
            raise replication_error(
                replication_factor, "all brokers are fenced or shutting down, so none can be the leader"
            )
        partitions.append(partition)
        yield
    return partitions


def _new_partition(view: ControllerView, replicas: Sequence[int]) -> PartitionRegistration | None:
    """Returns the initial state of a new partition. The replicas on active brokers form the ISR, and the first of them
    leads. Returns None if no replica is on an active broker."""
    cluster = view.image.cluster
    isr = tuple(broker_id for broker_id in replicas if cluster.is_active(broker_id))
    if not isr:
        return None
    has_directory_ids = view.image.features.metadata_version.is_directory_assignment_supported
    return PartitionRegistration(
        replicas=tuple(replicas),
        directories=tuple(
            default_directory(cluster, broker_id, has_directory_ids=has_directory_ids) for broker_id in replicas
        ),
        isr=isr,
        leader=isr[0],
    )


def _partition_records(
    view: ControllerView, name: str, topic_id: Uuid, first_index: int, partitions: Sequence[PartitionRegistration]
) -> Steps[list[VersionedRecord]]:
    features = view.image.features
    version, elr_enabled = features.metadata_version, features.is_elr_enabled
    records: list[VersionedRecord] = []
    leader_epoch = view.image.topics.first_leader_epoch(name)
    for index, placed in enumerate(partitions, first_index):
        partition = replace(placed, leader_epoch=leader_epoch)
        records.append(partition.to_record(topic_id, index, version, elr_enabled=elr_enabled))
        yield
    return records


class _ResponseConfigs:
    """Builds the topic configurations that a CreateTopics response lists. Topics with the same settings share one
    result."""

    def __init__(self, view: ControllerView) -> None:
        self._view = view
        self._known: dict[tuple[tuple[str, str], ...], list[CreateTopicsResponse.CreatableTopicConfigs]] = {}

    def of(self, topic: CreateTopicsRequest.CreatableTopic) -> list[CreateTopicsResponse.CreatableTopicConfigs]:
        own = tuple((config.name, config.value or "") for config in topic.configs)
        told = self._known.get(own)
        if told is None:
            told = self._known[own] = self._make(dict(own))
        return told

    def _make(self, own: dict[str, str]) -> list[CreateTopicsResponse.CreatableTopicConfigs]:
        view, configs = self._view, self._view.image.configs
        return [
            CreateTopicsResponse.CreatableTopicConfigs(
                name=entry.name,
                value=None if entry.is_sensitive else entry.value,
                read_only=entry.name in READ_ONLY_TOPIC_KEYS,
                config_source=entry.source,
                is_sensitive=entry.is_sensitive,
            )
            for entry in view.rules.effective_topic_config(
                own, configs.of_broker(view.settings.node_id), configs.of_cluster()
            )
        ]


class _TopicReference(NamedTuple):
    """The name or the id by which a DeleteTopics request identifies a topic."""

    name: str | None
    topic_id: Uuid


def delete_topics(
    view: ControllerView,
    request: DeleteTopicsRequest,
    version: int,
    charge: Charge = NO_CHARGE,
    *,
    is_migration: bool = False,
) -> Steps[ControllerResult[DeleteTopicsResponse]]:
    if not view.settings.delete_topic_enable:
        # This error code came with version 3.
        code = ErrorCode.INVALID_REQUEST if version < 3 else ErrorCode.TOPIC_DELETION_DISABLED
        raise ApiError(code, "Topic deletion is disabled (delete.topic.enable).")
    if view.image.configs.of_cluster().get(READ_ONLY) == "true":
        raise ApiError(
            ErrorCode.POLICY_VIOLATION, "This cluster is a read-only copy of a backup, and deletes no topics."
        )
    wanted = [_TopicReference(name, ZERO_UUID) for name in request.topic_names]
    wanted += [_TopicReference(topic.name, topic.topic_id) for topic in request.topics]
    counts = Counter(wanted)
    found = Counter(topic.id for topic in (_find(view, named) for named in counts) if topic is not None)
    records: list[VersionedRecord] = []
    response = DeleteTopicsResponse()
    for named in counts:
        yield
        topic = _find(view, named)
        if named.name is None and topic is not None and found[topic.id] > 1:
            continue  # Its entry by name gets the result.
        result = DeleteTopicsResponse.DeletableTopicResult(name=named.name, topic_id=named.topic_id)
        response.responses.append(result)
        try:
            _check_deletion(named, counts[named], topic, found)
            assert topic is not None
            result.name, result.topic_id = topic.name, topic.id
            check_deletion(view.image, topic.name)
            if is_migration:
                require_copy(view.image, topic.name)
            charge.take(len(topic.partitions))
        except ApiError as error:
            if topic is not None and found[topic.id] > 1:
                result.topic_id = topic.id
            result.error_code, result.error_message = ResultError.of(error)
            continue
        records.append((RemoveTopicRecord(topic_id=topic.id), 0))
    check_record_count(records)
    return ControllerResult(records, response, is_atomic=True)


def _find(view: ControllerView, named: _TopicReference) -> TopicImage | None:
    if named.name is None:
        return view.image.topics.by_id.get(named.topic_id)
    return view.image.topics.by_name.get(named.name)


def _check_deletion(named: _TopicReference, count: int, topic: TopicImage | None, found: Counter[Uuid]) -> None:
    if named.name is None and named.topic_id == ZERO_UUID:
        raise ApiError(ErrorCode.INVALID_REQUEST, "Neither a topic name nor a topic id is given.")
    if named.name is not None and named.topic_id != ZERO_UUID:
        raise ApiError(ErrorCode.INVALID_REQUEST, "Both a topic name and a topic id are given.")
    if count > 1:
        raise ApiError(ErrorCode.INVALID_REQUEST, "The request names this topic more than once.")
    if topic is None:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID if named.name is None else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    if found[topic.id] > 1:
        raise ApiError(ErrorCode.INVALID_REQUEST, "The request names this topic by its name and by its id.")


def create_partitions(
    view: ControllerView, request: CreatePartitionsRequest, random: Random, charge: Charge = NO_CHARGE
) -> Steps[ControllerResult[CreatePartitionsResponse]]:
    present = view.image.topics.by_name
    _check_total(
        sum(max(0, each.count - len(present[each.name].partitions)) for each in request.topics if each.name in present)
    )
    placer = _create_placer(view, random)
    counts = Counter(topic.name for topic in request.topics)
    records: list[VersionedRecord] = []
    response = CreatePartitionsResponse()
    for topic in request.topics:
        if counts[topic.name] == 0:
            continue
        result = CreatePartitionsResponse.CreatePartitionsTopicResult(name=topic.name)
        response.results.append(result)
        try:
            if counts[topic.name] > 1:
                counts[topic.name] = 0
                raise ApiError(ErrorCode.INVALID_REQUEST, "The request names this topic more than once.")
            records += yield from _create_partitions(view, topic, placer, charge)
        except ApiError as error:
            result.error_code, result.error_message = ResultError.of(error)
    check_record_count(records)
    return ControllerResult([] if request.validate_only else records, response, is_atomic=True)


def _create_partitions(
    view: ControllerView, request: CreatePartitionsRequest.CreatePartitionsTopic, placer: ReplicaPlacer, charge: Charge
) -> Steps[list[VersionedRecord]]:
    topic = view.image.topics.by_name.get(request.name)
    if topic is None:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    present = len(topic.partitions)
    added = request.count - present
    if added == 0:
        # Programs that repeat the request recognize this case by Kafka's words.
        raise ApiError(ErrorCode.INVALID_PARTITIONS, f"Topic already has {present} partition(s).")
    if added < 0:
        raise ApiError(
            ErrorCode.INVALID_PARTITIONS,
            f"The topic {topic.name} currently has {present} partition(s), "
            f"and {request.count} would not be an increase.",
        )
    if topic.name in FIXED_SIZE_TOPICS:
        raise ApiError(
            ErrorCode.INVALID_PARTITIONS,
            f"The internal topic {topic.name} must keep its {present} partition(s): that number decides which "
            f"partition has each record, so {INTERNAL_TOPICS[topic.name].users} would no longer find theirs.",
        )
    if topic.name == SCHEMAS_TOPIC:
        raise ApiError(
            ErrorCode.INVALID_PARTITIONS,
            f"The internal topic {topic.name} cannot get more partitions: a schema registry needs exactly one.",
        )
    if request.assignments is not None and len(request.assignments) != added:
        raise ApiError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            f"{added} partition(s) are to be added, but {len(request.assignments)} assignment(s) are given.",
        )
    charge.take(added)
    replication_factor = topic.partitions[0].replication_factor
    if request.assignments is None:
        partitions = yield from _place(view, added, replication_factor, placer)
    else:
        partitions = []
        for index, assignment in enumerate(request.assignments, present):
            check_manual_replicas(view, assignment.broker_ids, replication_factor)
            partitions.append(_manual_partition(view, index, assignment.broker_ids))
            yield
    return (yield from _partition_records(view, topic.name, topic.id, present, partitions))
