"""Creates, checks, reads and writes the single partition of the `_schemas` topic.

A registry computes each write from the records that it has read, so the write must fail if another registry has written
since. Kafka's idempotent producer provides this compare-and-set, because all Barnabas registries share one producer id.

Suppose that the last record that a registry has read has the sequence number 7. The registry then sends its batch with
the sequence number 8. If another registry has written meanwhile, 8 is already taken, and the broker rejects the batch
or ignores it as a duplicate. So a registry that was formerly the leader cannot write from an outdated state, however
long it was paused.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from typing import Final

from client.client import Client
from client.configs import TOPIC, Resource, alter_configs, describe_configs
from client.errors import ClientError, RefusedError, UnreachableError, check
from client.offsets import offsets_from
from client.topics import NewTopic, create_replicated_topic
from common.times import now_ms
from gateway.registry.options import Options
from gateway.registry.state.records import TopicRecord
from protocol.acls import Operation
from protocol.constants import LATEST
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, Uuid
from protocol.internal_topics import SCHEMAS_PRODUCER_ID, SCHEMAS_TOPIC
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.fetched import Fetched
from protocol.records.record import Record

POLL_MS: Final = 2000
PIECE_BYTES: Final = 1 << 20
_FETCH_BY_ID: Final = 13
"""The first Fetch version that uses topic ids, and so fails if the topic was recreated."""
_PRODUCE_BY_NAME: Final = 12
_FLUSH: Final = "flush.messages"
_POLICY: Final = "cleanup.policy"
_REPEATED: Final = (
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.NOT_ENOUGH_REPLICAS,
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ErrorCode.REQUEST_TIMED_OUT,
)

logger = logging.getLogger(__name__)


class UnsuitableTopicError(ClientError):
    """Raised if the settings of the schemas topic could cause schemas to be lost or reordered."""


class SchemasTopic:
    """Reads and writes the registry's topic. It is not thread-safe, and its methods raise ClientError."""

    def __init__(self, client: Client, options: Options) -> None:
        self._client = client
        self._options = options
        self._partition = TopicPartition(options.topic, 0)
        self._place: tuple[int, Uuid] | None = None
        """The cached (leader's broker id, topic id) of the schemas topic. It is cleared when a request fails."""

    def close(self) -> None:
        self._client.close()

    def find(self) -> tuple[str | None, bool]:
        """Returns the id of the cluster, and whether the topic exists."""
        described = self._client.retry(self._describe)
        return self._client.view().cluster_id, described.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    def check_usable(self) -> None:
        """Checks the login, the ACLs and the topic's settings, without changing anything.

        The check passes if the topic does not exist yet.
        """
        described = self._client.retry(lambda: self._describe(with_operations=True))
        if described.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            return
        self.end()
        operations = described.topic_authorized_operations
        if operations >= 0 and not operations & 1 << Operation.READ:
            check(ErrorCode.TOPIC_AUTHORIZATION_FAILED, operation="read", topic=self._options.topic)
        if not self._options.skips_validation:
            self._check(len(described.partitions), may_change=False)

    def open(self) -> tuple[str | None, Uuid]:
        """Creates the topic if it is missing, and checks its settings. Returns (cluster id, topic id)."""
        described = self._describe()
        if described.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            self._create()
        self._place = None
        _, topic_id = self._retry(self._locate)
        if not self._options.skips_validation:
            self._check(len(self._describe().partitions))
        return self._client.view().cluster_id, topic_id

    def offset(self, place: int = LATEST) -> int:
        """Returns an offset of the topic's partition, without retrying.

        `place` is the timestamp for the ListOffsets request. The default, LATEST, gives the end offset.
        """

        def attempt(leader: int, _: Uuid) -> int:
            found = offsets_from(self._client, leader, {self._partition: place})
            if not found:
                raise UnreachableError(f"Broker {leader} does not lead {self._partition} at this moment")
            return found[self._partition].offset

        return self._at_leader(attempt)

    def end(self) -> int:
        """Returns the offset after the last committed record, retrying while the partition's leader changes."""
        return self._retry(self.offset)

    def fetch(self, offset: int, *, may_wait: bool) -> Fetched:
        """Fetches batches from an offset on, without retrying. With `may_wait`, it waits a while if there are none."""
        wait_ms = POLL_MS if may_wait else 0

        def attempt(leader: int, topic_id: Uuid) -> Fetched:
            part = FetchRequest.FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=PIECE_BYTES)
            wanted = FetchRequest.FetchTopic(topic=self._options.topic, topic_id=topic_id, partitions=[part])
            request = FetchRequest(max_wait_ms=wait_ms, min_bytes=1, max_bytes=PIECE_BYTES, topics=[wanted])
            response = self._client.ask(request, FetchResponse, leader, newest=_FETCH_BY_ID)
            check(response.error_code)
            (result,) = response.responses[0].partitions
            check(result.error_code, operation="read", topic=self._options.topic)
            return Fetched.from_response(self._partition, offset, result)

        return self._at_leader(attempt)

    def append(self, changes: Sequence[TopicRecord], sequence: int) -> int | None:
        """Appends records as one batch with the producer sequence number `sequence`, and returns the batch's offset.

        If another registry has already used that sequence number, there are two possible outcomes. The broker may
        reject the batch, and the result is None. Or the broker may treat the batch as a duplicate, and return the
        offset of the other registry's batch. Retrying is harmless.
        """
        timestamp = now_ms()
        records = [Record(place, timestamp, key, value) for place, (key, value) in enumerate(changes)]
        batch = build_batch(records, producer_id=SCHEMAS_PRODUCER_ID, producer_epoch=0, base_sequence=sequence)
        data = ProduceRequest.PartitionProduceData(index=0, records=batch)
        topics = [ProduceRequest.TopicProduceData(name=self._options.topic, partition_data=[data])]
        request = ProduceRequest(acks=-1, timeout_ms=self._client.request_timeout_ms, topic_data=topics)

        def attempt(leader: int, _: Uuid) -> int | None:
            response = self._client.ask(request, ProduceResponse, leader, newest=_PRODUCE_BY_NAME)
            (written,) = response.responses[0].partition_responses
            if written.error_code in (ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.DUPLICATE_SEQUENCE_NUMBER):
                return None
            check(written.error_code, written.error_message, "write", topic=self._options.topic)
            return written.base_offset

        return self._retry(lambda: self._at_leader(attempt))

    def _retry[T](self, attempt: Callable[[], T]) -> T:
        def once() -> T:
            try:
                return attempt()
            except RefusedError as error:
                if error.code in _REPEATED:
                    raise UnreachableError(f"{self._options.topic}: {error}") from error
                raise

        return self._client.retry(once)

    def _at_leader[T](self, attempt: Callable[[int, Uuid], T]) -> T:
        try:
            return attempt(*self._locate())
        except ClientError:
            self._place = None
            raise

    def _locate(self) -> tuple[int, Uuid]:
        if self._place is None:
            described = self._describe()
            check(described.error_code, operation="read", topic=self._options.topic)
            leader = next((each.leader_id for each in described.partitions if each.partition_index == 0), -1)
            if leader < 0:
                raise UnreachableError(f"{self._partition} currently has no leader")
            self._place = leader, described.topic_id
        return self._place

    def _describe(self, *, with_operations: bool = False) -> MetadataResponse.MetadataResponseTopic:
        wanted = [MetadataRequest.MetadataRequestTopic(name=self._options.topic)]
        request = MetadataRequest(
            topics=wanted, allow_auto_topic_creation=False, include_topic_authorized_operations=with_operations
        )
        response = self._client.ask(request, MetadataResponse)
        self._client.learn(response)
        return response.topics[0]

    def _create(self) -> None:
        name, wanted = self._options.topic, self._options.replication_factor
        configs = {**self._options.topic_configs, _POLICY: "compact"}
        if replicas := create_replicated_topic(self._client, NewTopic(name, 1, wanted, configs=configs)):
            logger.info("created the topic %s with replication factor %d", name, replicas)

    def _check(self, partitions: int, *, may_change: bool = True) -> None:
        name = self._options.topic
        if partitions > 1:
            raise UnsuitableTopicError(f"The topic {name} has {partitions} partitions, and a registry needs exactly 1")
        resource = Resource(TOPIC, name)
        try:
            entries = self._retry(lambda: describe_configs(self._client, [resource], keys=[_POLICY, _FLUSH]))[resource]
        except RefusedError as error:
            if error.missing_permission is None:
                raise
            logger.warning("%s of %s is not checked, and must be compact: %s", _POLICY, name, error)
            return
        policy = next((each.value for each in entries if each.name == _POLICY), None)
        if policy != "compact":
            raise UnsuitableTopicError(
                f"The topic {name} has {_POLICY}={policy}, so the cluster would delete schemas: set it to compact"
            )
        is_synced = name == SCHEMAS_TOPIC or any(each.name == _FLUSH and each.value == "1" for each in entries)
        if may_change and not is_synced:
            self._require_syncs(resource)

    def _require_syncs(self, resource: Resource) -> None:
        """Sets flush.messages=1 on the schemas topic, so that a power failure cannot lose a registered schema.

        If the cluster rejects the change, a warning is logged. The setting is needed only if the topic has a custom
        name, because Barnabas nodes always sync writes to a topic named `_schemas`.
        """
        try:
            alter_configs(self._client, resource, {_FLUSH: "1"})
        except RefusedError as error:
            logger.warning("set %s=1 on %s, or a power failure can lose schemas: %s", _FLUSH, resource.name, error)
