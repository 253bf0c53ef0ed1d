"""Lists, describes, creates and deletes topics. Counterpart: the topic methods of KafkaAdminClient."""

from __future__ import annotations

import math
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from client.client import CONTROLLER, Client, ClusterMetadata
from client.errors import NOT_TRIED, ClientError, RefusedError, UnreachableError, UnsupportedApiError, check
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.schema import Message
from protocol.topic_names import topic_name_problem

if TYPE_CHECKING:
    from protocol.messages.create_topics import CreateTopicsResponse


CLUSTER_DEFAULT: Final = -1
"""Stands for the cluster's default number of partitions or replicas."""
PAGE_PARTITIONS: Final = 2000
BATCH_RECORDS: Final = 1000
DELETIONS_PER_REQUEST: Final = 200
DEFAULT_PARTITIONS_ASSUMED: Final = 50
CREATION_S: Final = 5.0
"""How long to wait for a topic to be auto-created."""
CREATION_PAUSE_S: Final = 0.05


class Partition(NamedTuple):
    number: int
    leader: int | None
    replicas: list[int]
    isr: list[int]
    elr: list[int] | None = None
    """The eligible leader replicas; None if not reported."""
    last_known_elr: list[int] | None = None
    leader_epoch: int = -1

    @property
    def heirs(self) -> list[int]:
        """The brokers that are most likely to have all committed records, and so are the candidates for leader.

        These are normally the ISR. But in a cluster with eligible leader replicas (ELR, KIP-966), the ISR becomes empty
        when its last replica fails. So the result is the first of these lists that is not empty: the ISR, the ELR, the
        last known ELR, and all replicas.
        """
        return self.isr or self.elr or self.last_known_elr or self.replicas


class Topic(NamedTuple):
    name: str
    id: Uuid
    is_internal: bool
    partitions: list[Partition]


class NewTopic(NamedTuple):
    name: str
    partitions: int = CLUSTER_DEFAULT
    replication_factor: int = CLUSTER_DEFAULT
    assignment: Sequence[Sequence[int]] = ()
    configs: Mapping[str, str] = {}


class _Sender:
    """Sends requests that change topics, and remembers whether one of them got no response.

    For example, a request creates a topic, but the response is lost. The retry is then rejected with "topic already
    exists". `has_lost_response` tells the caller that this error may come from its own first attempt.
    """

    def __init__(self, client: Client) -> None:
        self.client = client
        self.has_lost_response = False

    def ask[M: Message](self, request: Message, response_type: type[M], newest: int | None = None) -> M:
        try:
            return self.client.ask(request, response_type, CONTROLLER, newest=newest)
        except UnreachableError as error:
            self.has_lost_response |= error.unanswered is request
            raise


def ask_metadata(client: Client) -> MetadataResponse:
    """Asks for the brokers and all topics. Raises ClientError without retrying."""
    response = client.ask(MetadataRequest(topics=None, allow_auto_topic_creation=False), MetadataResponse)
    check(response.error_code)
    return response


def topic_names(client: Client) -> list[str]:
    """Returns the names of all topics, sorted."""

    def attempt() -> list[str]:
        response = ask_metadata(client)
        return sorted(topic.name for topic in response.topics if topic.name is not None and not topic.error_code)

    return client.retry(attempt)


def all_topics(client: Client) -> list[Topic]:
    """Returns all topics with their partitions, sorted by name. It sends only one request."""
    topics = client.retry(lambda: _describe_by_metadata(client, None))
    return sorted(topics, key=lambda topic: topic.name)


def find_hidden_topics(client: Client, names: Collection[str]) -> list[str]:
    """Returns the topics in `names` that the user may not describe.

    The permission is tested with a ListOffsets request, which can go to any broker. A Metadata request is avoided on
    purpose. A denied Metadata request is the typical sign of an application that lacks an ACL, so it would mislead the
    cluster's operator.
    """
    if not names:
        return []
    first = [ListOffsetsRequest.ListOffsetsPartition(timestamp=-1)]
    wanted = [ListOffsetsRequest.ListOffsetsTopic(name=name, partitions=first) for name in sorted(names)]
    request = ListOffsetsRequest(replica_id=-1, topics=wanted)
    topics = client.retry(lambda: client.ask(request, ListOffsetsResponse)).topics
    denied = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    return [topic.name for topic in topics if any(each.error_code == denied for each in topic.partitions)]


def everything(client: Client) -> tuple[ClusterMetadata, list[Topic]]:
    """Returns the brokers and all topics from one Metadata response."""

    def attempt() -> tuple[ClusterMetadata, list[Topic]]:
        response = ask_metadata(client)
        return client.learn(response), _topics_in(response, is_lenient=True)

    return client.retry(attempt)


def describe_topics(client: Client, names: Sequence[str], page_partitions: int = PAGE_PARTITIONS) -> list[Topic]:
    """Returns the named topics with their partitions. Raises RefusedError for a topic that does not exist."""
    if not names:
        return []

    def attempt() -> list[Topic]:
        try:
            return _describe_in_pages(client, names, page_partitions)
        except UnsupportedApiError:
            return _describe_by_metadata(client, names)

    return client.retry(attempt)


def _describe_in_pages(client: Client, names: Sequence[str], page_partitions: int) -> list[Topic]:
    from protocol.messages.describe_topic_partitions import (
        DescribeTopicPartitionsRequest,
        DescribeTopicPartitionsResponse,
    )

    topics: dict[str, Topic] = {}
    wanted = [DescribeTopicPartitionsRequest.TopicRequest(name=name) for name in sorted(names)]
    request = DescribeTopicPartitionsRequest(topics=wanted, response_partition_limit=page_partitions)
    while True:
        response = client.ask(request, DescribeTopicPartitionsResponse)
        for each in response.topics:
            check(each.error_code, operation="describe", topic=each.name)
            assert each.name is not None
            topic = topics.setdefault(each.name, Topic(each.name, each.topic_id, each.is_internal, []))
            topic.partitions.extend(
                Partition(
                    part.partition_index,
                    part.leader_id if part.leader_id >= 0 else None,
                    part.replica_nodes,
                    part.isr_nodes,
                    part.eligible_leader_replicas or [],
                    part.last_known_elr or [],
                    part.leader_epoch,
                )
                for part in each.partitions
            )
        cursor = response.next_cursor
        if cursor is None:
            return list(topics.values())
        request.topics = [each for each in wanted if each.name >= cursor.topic_name]
        request.cursor = DescribeTopicPartitionsRequest.Cursor(
            topic_name=cursor.topic_name, partition_index=cursor.partition_index
        )


def _describe_by_metadata(client: Client, names: Sequence[str] | None) -> list[Topic]:
    """Describes the named topics, or all topics."""
    wanted = None if names is None else [MetadataRequest.MetadataRequestTopic(name=name) for name in names]
    response = client.ask(MetadataRequest(topics=wanted, allow_auto_topic_creation=False), MetadataResponse)
    return _topics_in(response, is_lenient=names is None)


def _topics_in(response: MetadataResponse, *, is_lenient: bool) -> list[Topic]:
    check(response.error_code)
    topics: list[Topic] = []
    for each in response.topics:
        if each.error_code and is_lenient:
            continue  # It is being created or deleted.
        check(each.error_code, operation="describe", topic=each.name)
        assert each.name is not None
        partitions = [
            Partition(
                part.partition_index,
                part.leader_id if part.leader_id >= 0 else None,
                part.replica_nodes,
                part.isr_nodes,
                leader_epoch=part.leader_epoch,
            )
            for part in sorted(each.partitions, key=lambda part: part.partition_index)
        ]
        topics.append(Topic(each.name, each.topic_id, each.is_internal, partitions))
    return topics


def partitions_to_write(client: Client, topic: str) -> tuple[int, bool]:
    """Returns (a topic's partition count, whether this call has auto-created the topic).

    A missing topic is auto-created if the cluster allows that, as it would be for a producer. Raises RefusedError if
    the topic is missing and is not auto-created.
    """
    wanted = [MetadataRequest.MetadataRequestTopic(name=topic)]
    creates = False

    def attempt() -> int:
        request = MetadataRequest(topics=wanted, allow_auto_topic_creation=creates)
        (found,) = client.ask(request, MetadataResponse).topics
        # This request needs Describe, which Write implies.
        check(found.error_code, topic_name_problem(topic), "create" if creates else "write", topic=topic)
        return len(found.partitions)

    until = math.inf
    while True:
        # Only a request that began after the wait shows that the topic has not come.
        is_last = time.monotonic() > until
        try:
            return client.retry(attempt), creates
        except RefusedError as error:
            # Apache Kafka also returns this code while it creates the topic.
            if error.code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION or is_last:
                raise
            if creates:
                until = min(until, time.monotonic() + CREATION_S)
                time.sleep(CREATION_PAUSE_S)
            creates = True


def create_topic(client: Client, topic: NewTopic, *, validate_only: bool = False) -> tuple[int, int]:
    """Creates a topic, and returns its partition count and replication factor.

    Both numbers are -1 if the user may not see the topic's settings.
    """
    created = create_and_describe(client, topic, validate_only=validate_only)
    return created.partitions, created.replicas


class CreatedTopic(NamedTuple):
    partitions: int
    replicas: int
    settings: dict[str, str]
    """The effective settings. Empty if the user may not see them."""


def create_and_describe(client: Client, topic: NewTopic, *, validate_only: bool = False) -> CreatedTopic:
    sender = _Sender(client)

    def attempt() -> CreatedTopic:
        (result,) = _create(sender, [topic], validate_only)
        check(result.error_code, result.error_message, "create", topic=result.name)
        settings = {each.name: each.value for each in result.configs or () if each.value is not None}
        return CreatedTopic(result.num_partitions, result.replication_factor, settings)

    return client.retry(attempt)


def create_topics(
    client: Client, topics: Sequence[NewTopic], *, validate_only: bool = False
) -> dict[str, RefusedError]:
    """Creates topics in batches, and returns the errors of the rejected ones, by topic name."""

    def attempt(sender: _Sender, batch: Sequence[NewTopic]) -> dict[str, RefusedError]:
        results = [each for each in _create(sender, batch, validate_only) if each.error_code]
        errors = {
            each.name: RefusedError(each.error_code, each.error_message, "create", topic=each.name) for each in results
        }
        for error in errors.values():
            if error.is_retriable:
                raise error
        return errors

    refused: dict[str, RefusedError] = {}
    for batch in _batches(topics):
        refused |= client.retry(partial(attempt, _Sender(client), batch))
    return refused


def _batches(topics: Sequence[NewTopic]) -> Iterator[list[NewTopic]]:
    """Splits the topics into lists that each fit into one CreateTopics request.

    A controller refuses a request that would write more than 10,000 metadata records.
    """
    batch: list[NewTopic] = []
    records = 0
    for topic in topics:
        size = 1 + len(topic.configs) + (topic.partitions if topic.partitions > 0 else DEFAULT_PARTITIONS_ASSUMED)
        if batch and records + size > BATCH_RECORDS:
            yield batch
            batch, records = [], 0
        batch.append(topic)
        records += size
    if batch:
        yield batch


def _create(
    sender: _Sender, topics: Sequence[NewTopic], validate_only: bool
) -> list[CreateTopicsResponse.CreatableTopicResult]:
    from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse

    client = sender.client
    creatable = [
        CreateTopicsRequest.CreatableTopic(
            name=topic.name,
            num_partitions=topic.partitions,
            replication_factor=topic.replication_factor,
            assignments=[
                CreateTopicsRequest.CreatableReplicaAssignment(partition_index=index, broker_ids=list(replicas))
                for index, replicas in enumerate(topic.assignment)
            ],
            configs=[
                CreateTopicsRequest.CreatableTopicConfig(name=name, value=value)
                for name, value in topic.configs.items()
            ],
        )
        for topic in topics
    ]
    request = CreateTopicsRequest(topics=creatable, timeout_ms=client.request_timeout_ms, validate_only=validate_only)
    results = sender.ask(request, CreateTopicsResponse).topics
    if sender.has_lost_response and not validate_only:
        wanted = {topic.name: topic for topic in topics}
        for result in results:
            if result.error_code == ErrorCode.TOPIC_ALREADY_EXISTS and (
                found := _find_equal(client, wanted[result.name])
            ):
                client.warn(f"a response was lost, so {found.name} may have existed before. It is as requested")
                result.error_code = ErrorCode.NONE
                result.num_partitions = len(found.partitions)
                result.replication_factor = len(found.partitions[0].replicas)
    return results


def _find_equal(client: Client, wanted: NewTopic) -> Topic | None:
    """Returns the existing topic if it matches `wanted` in name, partitions, replicas and settings, and otherwise
    None.
    """
    from client.configs import TOPIC, Resource, describe_configs

    resource = Resource(TOPIC, wanted.name)
    try:
        (found,) = _describe_by_metadata(client, [wanted.name])
        entries = describe_configs(client, [resource])[resource] if wanted.configs else []
    except RefusedError as error:
        if error.is_retriable or error.code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise UnreachableError(f"the brokers do not know {wanted.name} yet") from error
        return None
    assignment = [each.replicas for each in found.partitions]
    is_equal = (
        wanted.partitions in (CLUSTER_DEFAULT, len(assignment))
        and all(wanted.replication_factor in (CLUSTER_DEFAULT, len(each)) for each in assignment)
        and (not wanted.assignment or assignment == [list(each) for each in wanted.assignment])
        and wanted.configs.items() <= {each.name: each.value for each in entries}.items()
    )
    return found if is_equal else None


def add_partitions(
    client: Client,
    totals: Mapping[str, int],
    assignment: Sequence[Sequence[int]] | None = None,
    *,
    validate_only: bool = False,
) -> None:
    """Adds partitions to topics.

    `totals` has each topic's new partition count, and `assignment` has the replica list of each new partition.
    """
    from protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsResponse

    make = CreatePartitionsRequest.CreatePartitionsAssignment
    new = None if assignment is None else [make(broker_ids=list(replicas)) for replicas in assignment]
    topics = [
        CreatePartitionsRequest.CreatePartitionsTopic(name=name, count=count, assignments=new)
        for name, count in totals.items()
    ]
    request = CreatePartitionsRequest(topics=topics, timeout_ms=client.request_timeout_ms, validate_only=validate_only)
    sender = _Sender(client)

    def is_done(name: str) -> bool:
        (found,) = _describe_by_metadata(client, [name])
        if len(found.partitions) < totals[name]:
            raise UnreachableError(f"the brokers do not know the new partitions of {name} yet")
        replicas = [each.replicas for each in found.partitions]
        return len(replicas) == totals[name] and (
            not assignment or replicas[-len(assignment) :] == [list(each) for each in assignment]
        )

    def attempt() -> None:
        for result in sender.ask(request, CreatePartitionsResponse).results:
            may_be_done = sender.has_lost_response and result.error_code == ErrorCode.INVALID_PARTITIONS
            if validate_only or not (may_be_done and is_done(result.name)):
                check(result.error_code, result.error_message, "alter", topic=result.name)

    client.retry(attempt)


def delete_topics(client: Client, names: Sequence[str]) -> None:
    """Deletes topics. Raises the error of the first one that is rejected."""
    if failed := delete_many_topics(client, names):
        raise next(iter(failed.values()))


def delete_many_topics(client: Client, names: Sequence[str]) -> dict[str, ClientError]:
    """Deletes topics in batches, and returns the error of each topic that is not known to be deleted, by name.

    Raises ClientError if a request fails before the outcome of any topic is known.
    """
    from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse

    failed: dict[str, ClientError] = {}

    def attempt(sender: _Sender, left: list[str]) -> None:
        request = DeleteTopicsRequest(topic_names=list(left), timeout_ms=client.request_timeout_ms)
        errors = {
            each.name or "": RefusedError(each.error_code, each.error_message, "delete", topic=each.name)
            for each in sender.ask(request, DeleteTopicsResponse, newest=5).responses
            if each.error_code
            and not (sender.has_lost_response and each.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        }
        failed.update((name, error) for name, error in errors.items() if not error.is_retriable)
        left[:] = [name for name, error in errors.items() if error.is_retriable]
        if left:
            raise errors[left[0]]

    for start in range(0, len(names), DELETIONS_PER_REQUEST):
        end = start + DELETIONS_PER_REQUEST
        left = list(names[start:end])
        try:
            client.retry(partial(attempt, _Sender(client), left))
        except ClientError as error:
            if left == list(names[:end]):
                raise
            return failed | dict.fromkeys(left, error) | dict.fromkeys(names[end:], ClientError(NOT_TRIED))
    return failed


def delete_topic_with_id(client: Client, topic_id: Uuid) -> None:
    """Deletes the topic with this id. A newer topic with the same name is never deleted by mistake."""
    from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse

    wanted = DeleteTopicsRequest.DeleteTopicState(topic_id=topic_id)
    request = DeleteTopicsRequest(topics=[wanted], timeout_ms=client.request_timeout_ms)

    def attempt() -> None:
        for result in client.ask(request, DeleteTopicsResponse, CONTROLLER, oldest=6).responses:
            check(result.error_code, result.error_message, "delete", topic=result.name)

    client.retry(attempt)


def create_replicated_topic(client: Client, topic: NewTopic) -> int | None:
    """Creates a topic, lowering its replication factor to the number of brokers if necessary.

    Brokers that are down count too, so that a topic created during an outage still gets enough replicas.

    Returns the replication factor used, or None if the topic already exists.
    """
    from client.cluster import describe_brokers  # Its messages are slow to import, and most commands need none.

    counts = [len(client.view().nodes)]
    with suppress(UnsupportedApiError, RefusedError):  # Older clusters do not list fenced brokers.
        counts.insert(0, len(describe_brokers(client, include_fenced=True)))
    factors = [min(topic.replication_factor, count) for count in counts]
    for replicas in factors:
        try:
            create_topic(client, topic._replace(replication_factor=replicas))
            return replicas
        except RefusedError as error:
            if error.code == ErrorCode.TOPIC_ALREADY_EXISTS:
                break
            # A broker that was decommissioned but is still registered takes no replicas.
            if error.code != ErrorCode.INVALID_REPLICATION_FACTOR or replicas == factors[-1]:
                raise
    return None
