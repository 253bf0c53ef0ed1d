"""Dead letter topics: whether a group may use one, its creation, and the way to its leader.

`config/dead_letters.py` has the rules. Counterpart: ShareGroupDLQStateManager, ShareGroupDLQMetadataCacheHelper.
"""

from __future__ import annotations

import asyncio
from typing import Final, NamedTuple

from broker.metadata.image import ConfigResource, ResourceType
from broker.metadata.registrations import Endpoint
from broker.network.peer import Peer
from broker.replication.leader.delayed import DelayedProduce
from broker.replication.replica import ACKS_ALL, Replica
from broker.sharing.context import SharingContext
from config.dead_letters import ENABLE, problem_with_topic
from config.definition import as_int
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from storage.validation import prepare_append

TIMEOUT_MS: Final = 25_000
_NEW_TOPIC: Final = {ENABLE: "true", "message.timestamp.type": "CreateTime"}
_CONTENT_ERRORS: Final = frozenset(
    {ErrorCode.INVALID_RECORD, ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE}
)
_CREATED: Final = frozenset({ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS})


class UnusableTopicError(Exception):
    """The topic does not take the records, and another attempt would not help."""


class RefusedBatchError(UnusableTopicError):
    """The topic refuses a batch for its content, and may take other records."""


class Destination(NamedTuple):
    topic: str
    topic_id: Uuid
    partition: int
    leader_id: int
    max_message_bytes: int


class DeadLetterTopics:
    """Its calls raise UnusableTopicError, or else ApiError, OSError or StorageError if a later attempt may succeed."""

    def __init__(self, context: SharingContext) -> None:
        self._context = context
        self._peers: dict[int, tuple[Endpoint, Peer]] = {}

    async def destination(self, name: str, source_partition: int) -> Destination:
        if name not in self._context.image().topics.by_name:
            self._check_rules(name, is_enabled=None)
            await self._create(name)
        image = self._context.image()
        topic = image.topics.by_name.get(name)
        if topic is None or not topic.partitions:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"{name} is being created")
        values = self._context.layers().topic_values(image.configs.of(ConfigResource(ResourceType.TOPIC, name)))
        self._check_rules(name, is_enabled=bool(values[ENABLE]))
        partition = source_partition % len(topic.partitions)
        leader_id = topic.partitions[partition].leader
        return Destination(name, topic.id, partition, leader_id, as_int(values["max.message.bytes"]))

    async def produce(self, destination: Destination, batch: bytes) -> None:
        replica = self._context.replicas.find_by_id(destination.topic_id, destination.partition)
        try:
            if replica is not None and replica.state.is_leader:
                code = await self._append(replica, batch)
            else:
                code = await self._send(destination, batch)
        except ApiError as error:
            code = error.code
        _check(code, f"topic {destination.topic} refuses them")

    def close(self) -> None:
        for _, peer in self._peers.values():
            peer.close()
        self._peers.clear()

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

    async def _append(self, replica: Replica, batch: bytes) -> ErrorCode:
        now_ms, leader_epoch = self._context.clock.wall_ms(), replica.state.leader_epoch
        appended = replica.append_or_enqueue(
            prepare_append(batch, replica.settings.rules, now_ms=now_ms), ACKS_ALL, now_ms
        )
        info = (await appended).info if isinstance(appended, asyncio.Future) else appended
        if not replica.leads_in(leader_epoch):
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        if replica.log.high_watermark > info.last_offset:
            return replica.state.acknowledgement
        outcomes: list[ErrorCode] = []
        delayed = DelayedProduce(asyncio.get_running_loop(), TIMEOUT_MS / 1000)
        delayed.wait_for(replica.high_watermark_waiters, info.last_offset + 1, outcomes.append)
        await delayed.future
        return outcomes[0]

    async def _send(self, destination: Destination, batch: bytes) -> ErrorCode:
        endpoint = self._context.endpoint_of(destination.leader_id)
        if endpoint is None:
            return ErrorCode.LEADER_NOT_AVAILABLE
        known = self._peers.get(destination.leader_id)
        if known is None or known[0] != endpoint:
            if known is not None:
                known[1].close()
            known = self._peers[destination.leader_id] = endpoint, self._context.connect(endpoint)
        partition = ProduceRequest.PartitionProduceData(index=destination.partition, records=batch)
        topic = ProduceRequest.TopicProduceData(
            name=destination.topic, topic_id=destination.topic_id, partition_data=[partition]
        )
        response = await known[1].send(ProduceRequest(acks=ACKS_ALL, timeout_ms=TIMEOUT_MS, topic_data=[topic]))
        assert isinstance(response, ProduceResponse)
        return ErrorCode(response.responses[0].partition_responses[0].error_code)


def _check(code: ErrorCode, problem: str) -> None:
    if code == ErrorCode.NONE:
        return
    message = f"{problem} ({code.name})"
    if code.retriable:
        raise ApiError(code, message)
    raise RefusedBatchError(message) if code in _CONTENT_ERRORS else UnusableTopicError(message)
