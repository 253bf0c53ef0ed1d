"""Checks whether a share group may use a dead letter topic, creates the topic, and sends batches to the topic's
partition leaders.

`config/dead_letters.py` has the rules. Counterpart: ShareGroupDLQStateManager, ShareGroupDLQMetadataCacheHelper.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from broker.metadata.image import ConfigResource, ConfigResourceType
from broker.network.broker_links import BrokerConnections
from broker.replication.leader.internal_producer import TIMEOUT_MS, InternalProducer
from broker.sharing.context import SharingContext
from config.dead_letters import ENABLE, problem_with_topic
from config.definition import as_int
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse

_NEW_TOPIC: Final = {ENABLE: "true", "message.timestamp.type": "CreateTime"}
_CONTENT_ERRORS: Final = frozenset(
    {ErrorCode.INVALID_RECORD, ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE}
)
_CREATED: Final = frozenset({ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS})


class UnusableTopicError(Exception):
    """The dead letter topic cannot take the records, and a retry would not help."""


class RefusedBatchError(UnusableTopicError):
    """The dead letter topic has rejected a batch because of the batch's content. The topic may accept other batches."""


class Destination(NamedTuple):
    topic: str
    topic_id: Uuid
    partition: int
    leader_id: int
    max_message_bytes: int


class DeadLetterTopics:
    """Creates and writes to dead letter topics. Its methods raise UnusableTopicError for a permanent failure, and
    ApiError, OSError or StorageError if a retry may succeed.
    """

    def __init__(self, context: SharingContext) -> None:
        self._context = context
        self._producer = InternalProducer(context.replicas, BrokerConnections(context.endpoint_of, context.connect))

    async def destination(self, name: str, source_partition: int) -> Destination:
        if name not in self._context.image().topics.by_name:
            self._check_rules(name, is_enabled=None)
            await self._create(name)
        image = self._context.image()
        topic = image.topics.by_name.get(name)
        if topic is None or not topic.partitions:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"{name} is being created")
        values = self._context.layers().topic_values(image.configs.of(ConfigResource(ConfigResourceType.TOPIC, name)))
        self._check_rules(name, is_enabled=bool(values[ENABLE]))
        partition = source_partition % len(topic.partitions)
        leader_id = topic.partitions[partition].leader
        return Destination(name, topic.id, partition, leader_id, as_int(values["max.message.bytes"]))

    async def produce(self, destination: Destination, batch: bytes) -> None:
        topic, topic_id, partition, leader_id, _ = destination
        try:
            await self._producer.produce(topic, topic_id, partition, leader_id, batch)
        except ApiError as error:
            _check(error.code, f"topic {topic} refuses them")

    def close(self) -> None:
        self._producer.close()

    def _check_rules(self, name: str, *, is_enabled: bool | None) -> None:
        config = self._context.layers().effective
        prefix = config.errors_deadletterqueue_topic_name_prefix or ""
        may_create = config.errors_deadletterqueue_auto_create_topics_enable
        if problem := problem_with_topic(name, prefix, may_create=may_create, is_enabled=is_enabled):
            raise UnusableTopicError(problem)

    async def _create(self, name: str) -> None:
        configs = [CreateTopicsRequest.CreatableTopicConfig(name=key, value=value) for key, value in _NEW_TOPIC.items()]
        topic = CreateTopicsRequest.CreatableTopic(name=name, num_partitions=-1, replication_factor=-1, configs=configs)
        response = await self._context.controller.send(CreateTopicsRequest(topics=[topic], timeout_ms=TIMEOUT_MS))
        assert isinstance(response, CreateTopicsResponse)
        for result in response.topics:
            if result.error_code not in _CREATED:
                _check(ErrorCode(result.error_code), f"{name!r} cannot be created: {result.error_message}")


def _check(code: ErrorCode, problem: str) -> None:
    if code == ErrorCode.NONE:
        return
    message = f"{problem} ({code.name})"
    # A letter has this node's present time, so a refused timestamp only means that the nodes' clocks differ.
    if code.retriable or code == ErrorCode.INVALID_TIMESTAMP:
        raise ApiError(code, message)
    raise RefusedBatchError(message) if code in _CONTENT_ERRORS else UnusableTopicError(message)
