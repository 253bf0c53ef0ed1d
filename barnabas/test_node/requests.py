"""Reads and changes topics and settings for the test API, by sending ordinary Kafka requests to the internal listener.

A result of None means that another node has the data, or that the data is not available yet. The caller then retries.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from typing import Any, Final

from barnabas.testing.messages import ConfigureGroup, CreateTopic, Leaders, Produce, Read, Record
from barnabas.testing.timeouts import scale_timeout
from broker.environment.environment import Environment
from broker.metadata.image import ConfigResourceType
from broker.network.peer import Peer, PeerSettings
from broker.node.node import Node
from client.reader import waiting_text
from credentials.outgoing import OPEN
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.messages.fetch import FetchRequest
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from protocol.messages.produce import ProduceRequest
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.builder import build_batch
from protocol.records.fetched import Fetched, is_abort, next_offset
from protocol.records.record import Record as StoredRecord
from protocol.schema import Message

CLIENT_ID: Final = "barnabas-testing"
TIMEOUT_S: Final = 20.0
RETRY_S: Final = 0.02
READ_BYTES: Final = 8 * 1024 * 1024
FETCH_VERSION: Final = 12
PRODUCE_VERSION: Final = 12
"""The Produce version that the test API uses.

Tests refer to topics by name, and this is the newest version that identifies topics by name rather than by id.
FETCH_VERSION is chosen for the same reason.
"""
_ELSEWHERE: Final = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.REPLICA_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    }
)


class InternalRequests:
    def __init__(self, host: str, port: int, environment: Environment, node: Node) -> None:
        self._timeout_s = scale_timeout(TIMEOUT_S)
        settings = PeerSettings(CLIENT_ID, OPEN, request_timeout_s=self._timeout_s)
        self._peer = Peer(host, port, settings, environment.clock, environment.random)
        self._metadata = node.quorum.cache
        self._replicas = node.broker.replicas
        self._cluster_file = node.cluster_file

    async def create_topic(self, requested: CreateTopic) -> None:
        """Creates a topic. Raises ApiError if that fails."""
        topic = CreateTopicsRequest.CreatableTopic(
            name=requested.topic,
            num_partitions=requested.partitions,
            replication_factor=requested.replication_factor,
            configs=[
                CreateTopicsRequest.CreatableTopicConfig(name=key, value=value)
                for key, value in requested.settings.items()
            ],
        )
        await self._create(topic)

    async def _create(self, topic: CreateTopicsRequest.CreatableTopic) -> None:
        [result] = (await self._ask(CreateTopicsRequest(topics=[topic]))).topics
        if result.error_code:
            raise ApiError(ErrorCode(result.error_code), result.error_message)

    def topics(self) -> list[str]:
        return sorted(name for name in self._metadata.image.topics.by_name if not name.startswith("__"))

    async def leaders(self, requested: Leaders) -> dict[int, tuple[int, int]]:
        topics = self._metadata.image.topics.by_name
        if requested.creates and requested.topic not in topics:
            default = CreateTopicsRequest.CreatableTopic(name=requested.topic, num_partitions=-1, replication_factor=-1)
            try:
                await self._create(self._cluster_file.topics.get(requested.topic, default))
            except ApiError as error:
                if error.code != ErrorCode.TOPIC_ALREADY_EXISTS:
                    raise
            topics = self._metadata.image.topics.by_name
        partitions = topics[requested.topic].partitions if requested.topic in topics else {}
        return {partition: (known.leader_epoch, known.leader) for partition, known in partitions.items()}

    async def produce(self, requested: Produce) -> tuple[int, int] | None:
        records = build_batch([StoredRecord(0, requested.timestamp, requested.key, requested.value, requested.headers)])
        data = ProduceRequest.PartitionProduceData(index=requested.partition, records=records)
        request = ProduceRequest(
            acks=-1,
            timeout_ms=int(self._timeout_s * 1000),
            topic_data=[ProduceRequest.TopicProduceData(name=requested.topic, partition_data=[data])],
        )
        result = (await self._ask(request, PRODUCE_VERSION)).responses[0].partition_responses[0]
        if is_elsewhere(result.error_code, result.error_message):
            return None
        return result.base_offset, requested.timestamp if result.log_append_time_ms < 0 else result.log_append_time_ms

    async def read(self, requested: Read) -> list[Record] | None:
        records: list[Record] = []
        for partition in requested.partitions:
            part = await self._read_partition(requested, partition, requested.offsets.get(partition, 0))
            if part is None:
                return None
            records += part
        return records

    async def _read_partition(self, requested: Read, partition: int, offset: int) -> list[Record] | None:
        """Returns a partition's records from `offset` on, or None if another node leads the partition.

        The fetch uses read_uncommitted, because read_committed would stop at the first open transaction. Uncommitted
        records are filtered out afterwards, unless the request asks for them.
        """
        batches: list[RecordBatch] = []
        end_offset, progress_s = None, time.monotonic()
        while True:
            wanted = FetchRequest.FetchPartition(
                partition=partition, fetch_offset=offset, partition_max_bytes=READ_BYTES
            )
            request = FetchRequest(topics=[FetchRequest.FetchTopic(topic=requested.topic, partitions=[wanted])])
            found = (await self._ask(request, FETCH_VERSION)).responses[0].partitions[0]
            if found.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                offset = self._skip_deleted(requested.topic, partition, offset)
                continue
            if is_elsewhere(found.error_code):
                return None
            if end_offset is None:
                # Fix the end, so that concurrent writes cannot keep the read from finishing.
                end_offset = found.high_watermark
            assert isinstance(found.records, bytes | bytearray | memoryview | None)
            fetched = Fetched(TopicPartition(requested.topic, partition), offset, bytes(found.records or b""))
            if not batches:
                start_offset = offset
            batches += iter_batches(fetched.data, partial_tail=True)
            offset = next_offset(fetched)
            if offset >= end_offset:
                return [
                    Record(requested.topic, partition, each.offset, each.timestamp, each.key, each.value, each.headers)
                    for batch in (batches if requested.uncommitted else _committed_batches(batches))
                    if not batch.is_control
                    for each in batch.records()
                    if each.offset >= start_offset
                ]
            if offset > fetched.start:
                progress_s = time.monotonic()
            elif time.monotonic() - progress_s > self._timeout_s:
                raise ApiError(ErrorCode.REQUEST_TIMED_OUT, waiting_text(requested.topic))
            else:
                await asyncio.sleep(RETRY_S)

    def _skip_deleted(self, topic: str, partition: int, offset: int) -> int:
        """Returns the offset at which to continue reading after a fetch at `offset` failed with OFFSET_OUT_OF_RANGE.

        The result is the log start offset, which the fetch response does not include. Raises ApiError if the fetch
        failed because `offset` is past the end of the log.
        """
        start_offset = self._replicas.replica(topic, partition).log.log_start_offset
        if offset >= start_offset:
            message = f"the committed offset {offset} is past the end of {topic}-{partition}"
            raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE, message)
        return start_offset

    async def configure_group(self, requested: ConfigureGroup) -> None:
        """Sets a group's configuration. Raises ApiError if that fails."""
        request = IncrementalAlterConfigsRequest
        configs = [request.AlterableConfig(name=key, value=value) for key, value in requested.settings.items()]
        resource = request.AlterConfigsResource(ConfigResourceType.GROUP, requested.group, configs)
        [result] = (await self._ask(request(resources=[resource]))).responses
        if result.error_code:
            raise ApiError(ErrorCode(result.error_code), result.error_message)

    async def _ask(self, request: Message, version: int | None = None) -> Any:
        return await self._peer.send(request, version=version)


def _committed_batches(batches: Sequence[RecordBatch]) -> list[RecordBatch]:
    """Returns the data batches that are not part of an open or aborted transaction."""
    is_committed: dict[int, bool] = {}
    """For each producer id, whether that producer's first transaction marker after the current batch is a commit."""
    kept = []
    for batch in reversed(batches):
        if batch.is_control:
            is_committed[batch.producer_id] = not is_abort(batch)
        elif not batch.is_transactional or is_committed.get(batch.producer_id, False):
            kept.append(batch)
    return kept[::-1]


def is_elsewhere(error_code: int, message: str | None = None) -> bool:
    """Whether a response's error code says that the request must be sent to another node.

    Returns False for a successful response. Raises ApiError for an error that means anything else.
    """
    if error_code and error_code not in _ELSEWHERE:
        raise ApiError(ErrorCode(error_code), message)
    return error_code != 0
