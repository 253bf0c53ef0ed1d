"""`__remote_log_metadata`: creates the topic, writes events to it, and provides the state that is built from these
events.

A write returns once the broker's own reader has read the events back and applied them, so the state never holds
anything uncommitted. A retried write may be stored twice, and the duplicate may even follow later writes. The state
ignores such duplicates.

The topic is never compacted, even if its `cleanup.policy` asks for compaction. Its records are synced to disk before
they are committed. A local segment is deleted once the record of its remote copy is committed, so a power failure must
not lose that record.

Counterpart: TopicBasedRemoteLogMetadataManager, ProducerManager, RemoteLogMetadataTopicPartitioner.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from struct import Struct
from typing import Final

from broker.environment.retry import RetryBackoff
from broker.replication.leader.internal_producer import InternalProducer
from broker.replication.replica import Replica
from broker.tiering.context import TieringContext
from broker.tiering.metadata_reader import MetadataReader
from client.produce import partition_for_key
from common.backoff import Backoff
from config.tiered_topics import plan_metadata_topic
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.ids import Uuid
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.remote.partition_state import PartitionKey, RemoteLogState, RemotePartition
from storage.remote.segment_metadata import SegmentEvent, encode_event

logger = logging.getLogger(__name__)

WRITE_TIMEOUT_S: Final = 60.0
FIRST_RETRY_S: Final = 0.05
LONGEST_RETRY_S: Final = 2.0
EVENTS_PER_BATCH: Final = 200
_ID_WORDS: Final = Struct(">4I")


def metadata_partition(topic_id: Uuid, partition: int, partitions: int) -> int:
    """Returns the partition of `__remote_log_metadata` that holds a user partition's events.

    As in Kafka, the choice is based on the murmur2 hash of the user partition's Java hash code.
    """
    words = _ID_WORDS.unpack(topic_id)
    code = 1
    for value in (words[2] ^ words[3], words[0] ^ words[1], partition):
        code = (31 * code + value) & 0xFFFFFFFF
    return partition_for_key(code.to_bytes(4), partitions)


def key_of(replica: Replica) -> PartitionKey:
    return replica.topic_id, replica.topic_partition.partition


class MetadataTopic:
    def __init__(self, context: TieringContext, on_change: Callable[[SegmentEvent | None], None]) -> None:
        """Creates the topic's reader and producer.

        Once a partition of `__remote_log_metadata` is loaded, `on_change` is called with each further event from that
        partition. `on_change` is called with None when a partition finishes loading, and when the reader has to skip
        deleted records or start over.
        """
        self._context = context
        self._reader = MetadataReader(context, on_change)
        self._producer = InternalProducer(context.replicas, context.new_connections())
        self._creation = RetryBackoff(logger, f"the creation of {REMOTE_LOG_METADATA_TOPIC}", first_s=0, longest_s=0)

    def on_metadata(self) -> None:
        self._reader.follow(self._context.image().topics.by_name.get(REMOTE_LOG_METADATA_TOPIC))

    async def close(self) -> None:
        await self._reader.close()
        self._producer.close()

    # The state.

    @property
    def exists(self) -> bool:
        return self._reader.topic is not None

    @property
    def state(self) -> RemoteLogState:
        return self._reader.state

    @property
    def is_complete(self) -> bool:
        return self._reader.is_complete

    def is_loaded(self, key: PartitionKey) -> bool:
        cursors = self._reader.cursors
        return bool(cursors) and cursors[metadata_partition(*key, len(cursors))].is_loaded

    def is_complete_for(self, key: PartitionKey) -> bool:
        """Whether this broker knows all remote segments of the user partition `key`. Two conditions must hold:

        - The broker has loaded the partition of `__remote_log_metadata` that holds the events for `key`.
        - The broker has found no unreadable record in any partition of `__remote_log_metadata`.
        """
        return self.is_loaded(key) and not self._reader.has_unreadable_records

    def segments_of(self, replica: Replica) -> RemotePartition:
        """Returns the remote segments of the replica's partition. Raises ApiError if their metadata has not been loaded
        yet.
        """
        key = key_of(replica)
        if not self.is_loaded(key):
            raise ApiError(ErrorCode.REPLICA_NOT_AVAILABLE, f"{REMOTE_LOG_METADATA_TOPIC} is not loaded yet")
        return self.state.partition(*key)

    def is_led_here(self, key: PartitionKey) -> bool:
        """Whether this broker leads the `__remote_log_metadata` partition that holds the events of the user partition
        `key`.
        """
        topic = self._reader.topic
        if topic is None:
            return False
        leader_id = topic.partitions[metadata_partition(*key, len(topic.partitions))].leader
        return leader_id == self._context.config.node_id

    # Changes.

    async def create(self) -> None:
        """Makes one attempt to create the topic `__remote_log_metadata`. A failure is logged."""
        config = self._context.config
        plan = plan_metadata_topic(config, len(self._context.image().cluster.brokers))
        topic = CreateTopicsRequest.CreatableTopic(
            name=REMOTE_LOG_METADATA_TOPIC,
            num_partitions=plan.partitions,
            replication_factor=plan.replication_factor,
            configs=[CreateTopicsRequest.CreatableTopicConfig(name=k, value=v) for k, v in plan.settings.items()],
        )
        try:
            response = await self._context.controller.send(
                CreateTopicsRequest(topics=[topic], timeout_ms=config.request_timeout_ms)
            )
        except (ApiError, OSError) as error:
            self._creation.failed(error)
            return
        assert isinstance(response, CreateTopicsResponse)
        (result,) = response.topics
        if result.error_code in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
            self._creation.succeeded()
        else:
            self._creation.failed(f"{result.error_message} ({ErrorCode(result.error_code).name})")

    async def write(self, events: Sequence[SegmentEvent]) -> None:
        """Writes up to EVENTS_PER_BATCH events about one partition's remote segments to `__remote_log_metadata`. If
        this raises ApiError, the events may have been written anyway.
        """
        now_ms = self._context.clock.wall_ms()
        batch = build_batch(Record(number, now_ms, None, encode_event(each)) for number, each in enumerate(events))
        cause: object = "no response"
        try:
            async with asyncio.timeout(WRITE_TIMEOUT_S):
                backoff = Backoff(FIRST_RETRY_S, LONGEST_RETRY_S)
                while True:
                    try:
                        return await self._write_once(events[0], batch, len(events))
                    except (ApiError, OSError, StorageError) as error:
                        cause = error
                    await asyncio.sleep(backoff.next_delay())
        except TimeoutError:
            message = f"{REMOTE_LOG_METADATA_TOPIC} cannot be written: {cause}"
            raise ApiError(ErrorCode.REQUEST_TIMED_OUT, message) from None

    async def _write_once(self, first: SegmentEvent, batch: bytes, count: int) -> None:
        reader, topic = self._reader, self._reader.topic
        if topic is None:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        partition = metadata_partition(first.topic_id, first.partition, len(topic.partitions))
        cursor, leader_id = reader.cursors[partition], topic.partitions[partition].leader
        end_offset = await self._producer.produce(topic.name, topic.id, partition, leader_id, batch) + count
        while cursor.offset < end_offset:
            await reader.progress.wait(WRITE_TIMEOUT_S)
