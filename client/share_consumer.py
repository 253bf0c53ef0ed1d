"""A member of a share group: it acquires records, and acknowledges them. Not thread-safe.

This consumer acquires no more records than its caller asks for (KIP-1206). librdkafka cannot keep to such a limit,
because it always acquires whole batches. The surplus records would have to be released unread, and each release counts
as a failed delivery. The broker would eventually archive records that nobody had processed.

Counterpart: KafkaShareConsumer.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from enum import IntEnum
from itertools import groupby
from typing import Final, NamedTuple
from uuid import uuid4

from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError, check
from client.share_groups import where_served
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, Uuid, by_topic
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.share_acknowledge import ShareAcknowledgeRequest, ShareAcknowledgeResponse
from protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from protocol.schema import RecordBytes
from protocol.wire import Buffer

FETCH_BYTES: Final = 8 << 20
PAUSE_S: Final = 0.1
"""The pause after a failure.

A member also sends heartbeats at this short interval while a subscribed topic is still missing from its assignment.
"""
QUIET_S: Final = 5.0
"""How long a retriable error must last before it is reported.

Short-lived errors are normal for a cluster's first share group, which has to wait until the internal topics are
created.
"""
_RECORD_LIMIT: Final = 1
_OPEN: Final = 0
_CLOSE: Final = -1
"""The special epoch that a member sends to leave its group, or to close a share session."""
_BEGIN_AGAIN: Final = (
    *(ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.UNKNOWN_TOPIC_ID),
    *(ErrorCode.SHARE_SESSION_NOT_FOUND, ErrorCode.INVALID_SHARE_SESSION_EPOCH, ErrorCode.SHARE_SESSION_LIMIT_REACHED),
    *(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.REQUEST_TIMED_OUT, ErrorCode.FENCED_STATE_EPOCH),
)


class Acknowledgement(IntEnum):
    GAP = 0
    """The offset has no record to deliver.

    Either a transaction marker is at this offset, or compaction has removed the record.
    """
    ACCEPT = 1
    RELEASE = 2
    REJECT = 3


class AcquiredRecords(NamedTuple):
    """The records of one partition that a share fetch has acquired for this member."""

    partition: TopicPartition
    data: Buffer
    """The fetched batches.

    The batches may also contain records outside the acquired offset ranges (`runs`). This member has not acquired those
    records.
    """
    runs: list[ShareFetchResponse.AcquiredRecords]


class _Session:
    def __init__(self) -> None:
        self.epoch = _OPEN
        self.partitions: set[TopicPartition] = set()


class ShareConsumer:
    def __init__(
        self,
        client: Client,
        group: str,
        topics: Collection[str],
        on_error: Callable[[str], None] = lambda text: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Creates a member of the share group `group`. `on_error` is called with each retriable error."""
        self._client = client
        self._group = group
        self._topics = sorted(topics)
        self._on_error = on_error
        self._clock = clock
        self.member_id = str(uuid4())
        self._epoch = _OPEN
        self._beat_s = 0.0
        self._assignment: list[ShareGroupHeartbeatResponse.TopicPartitions] = []
        self._ids: dict[str, Uuid] = {}
        self._leaders: dict[TopicPartition, int] | None = None
        """The leaders of the assigned partitions. None if they must be looked up again."""
        self._sessions: dict[int, _Session] = {}
        self._acquired_at: dict[TopicPartition, int] = {}
        self._turn = 0
        self._worked_s = clock()
        self.is_reading = False
        """Whether the last poll fetched from all assigned partitions without an error."""

    def poll(self, timeout_s: float, records_max: int) -> list[AcquiredRecords]:
        """Acquires up to `records_max` records. The partition leaders are asked in turn, until one of them returns
        records.

        Raises ClientError for non-retriable errors.
        """
        self.is_reading = False
        try:
            if self._clock() >= self._beat_s:
                self._heartbeat()
            found = self._fetch(timeout_s, records_max)
            self._worked_s = self._clock()
            return found
        except (UnreachableError, RefusedError) as error:
            if isinstance(error, RefusedError) and not _is_retriable(error):
                raise
            self._leaders = None
            # The errors of tiered storage alternate with empty responses, so they never seem to last.
            is_urgent = isinstance(error, UnreachableError) or error.code == ErrorCode.KAFKA_STORAGE_ERROR
            if is_urgent or self._clock() - self._worked_s > QUIET_S:
                self._on_error(str(error))
            time.sleep(PAUSE_S)
            return []

    def acknowledge(self, partition: TopicPartition, outcomes: Mapping[int, Acknowledgement]) -> None:
        """Sends acknowledgements for acquired records to the partition's leader. `outcomes` is keyed by offset.

        If that fails, the error goes to `on_error`, and the records may be delivered again.
        """
        make = ShareAcknowledgeRequest
        batches = [
            make.AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=[int(outcome)])
            for first, last, outcome in _runs(outcomes)
        ]
        one = make.AcknowledgePartition(partition_index=partition.partition, acknowledgement_batches=batches)
        topics = [make.AcknowledgeTopic(topic_id=self._ids[partition.topic], partitions=[one])]
        try:
            response = self._ask(self._acquired_at[partition], make(topics=topics), ShareAcknowledgeResponse)
            for each in (each for topic in response.responses for each in topic.partitions):
                check(each.error_code, each.error_message, "read", topic=partition.topic, group=self._group)
        except (UnreachableError, RefusedError) as error:
            self._on_error(f"Records of {partition} are not acknowledged, and may be delivered again: {error}")

    def close(self) -> None:
        """Releases the unacknowledged records, and leaves the group. If that fails, the broker does both itself after a
        timeout."""
        for broker, session in list(self._sessions.items()):
            session.epoch = _CLOSE
            with suppress(ClientError):
                self._ask(broker, ShareAcknowledgeRequest(), ShareAcknowledgeResponse)
        if self._epoch != _OPEN:
            self._epoch = _CLOSE
            with suppress(ClientError):
                self._heartbeat()

    def _heartbeat(self) -> None:
        request = ShareGroupHeartbeatRequest(group_id=self._group, member_id=self.member_id, member_epoch=self._epoch)
        if self._epoch == _OPEN:
            request.subscribed_topic_names = self._topics
        address = self._client.coordinator(self._group, is_new=True).address
        with where_served():
            response = self._client.ask_at(address, request, ShareGroupHeartbeatResponse)
            if response.error_code in _BEGIN_AGAIN:
                self._epoch = _OPEN
            check(response.error_code, response.error_message, "read", group=self._group)
        self._epoch = response.member_epoch
        if response.assignment is not None:
            self._assignment, self._leaders = response.assignment.topic_partitions, None
        interval_s = response.heartbeat_interval_ms / 1000
        self._beat_s = self._clock() + (interval_s if len(self._assignment) >= len(self._topics) else PAUSE_S)

    def _find_leaders(self) -> dict[TopicPartition, int]:
        wanted = [MetadataRequest.MetadataRequestTopic(name=name) for name in self._topics]
        response = self._client.ask(MetadataRequest(topics=wanted, allow_auto_topic_creation=False), MetadataResponse)
        self._client.learn(response)
        assigned = {each.topic_id: each.partitions for each in self._assignment}
        found: dict[TopicPartition, int] = {}
        for topic in response.topics:
            if topic.name is not None and topic.topic_id in assigned:
                self._ids[topic.name] = topic.topic_id
                for each in topic.partitions:
                    if each.partition_index in assigned[topic.topic_id] and each.leader_id >= 0:
                        found[TopicPartition(topic.name, each.partition_index)] = each.leader_id
        return found

    def _fetch(self, timeout_s: float, records_max: int) -> list[AcquiredRecords]:
        leaders = self._find_leaders() if self._leaders is None else self._leaders
        is_whole = len(leaders) == sum(len(each.partitions) for each in self._assignment)
        self._leaders = leaders if is_whole else None
        brokers = sorted(set(leaders.values()))
        if not brokers:
            time.sleep(min(timeout_s, PAUSE_S))
        for _ in brokers:
            self._turn += 1
            broker = brokers[self._turn % len(brokers)]
            partitions = {partition for partition, leader in leaders.items() if leader == broker}
            if found := self._fetch_from(broker, partitions, timeout_s / len(brokers), records_max):
                return found
        self.is_reading = bool(brokers) and is_whole
        return []

    def _fetch_from(
        self, broker: int, partitions: set[TopicPartition], wait_s: float, count: int
    ) -> list[AcquiredRecords]:
        session, make = self._sessions.setdefault(broker, _Session()), ShareFetchRequest
        request = make(
            max_wait_ms=round(wait_s * 1000),
            min_bytes=1,
            max_bytes=FETCH_BYTES,
            max_records=count,
            batch_size=count,
            share_acquire_mode=_RECORD_LIMIT,
            topics=[
                make.FetchTopic(topic_id=topic, partitions=[make.FetchPartition(partition_index=n) for n in numbers])
                for topic, numbers in self._by_id(partitions - session.partitions).items()
            ],
            forgotten_topics_data=[
                make.ForgottenTopic(topic_id=topic, partitions=numbers)
                for topic, numbers in self._by_id(session.partitions - partitions).items()
            ],
        )
        response = self._ask(broker, request, ShareFetchResponse)
        session.partitions = partitions
        names = {topic_id: name for name, topic_id in self._ids.items()}
        responses = [(names.get(topic.topic_id, ""), each) for topic in response.responses for each in topic.partitions]
        found = [
            AcquiredRecords(
                TopicPartition(name, each.partition_index), _concatenate(each.records), each.acquired_records
            )
            for name, each in responses
            if name and each.acquired_records
        ]
        self._acquired_at |= {each.partition: broker for each in found}
        for name, each in responses:
            if each.error_code:
                self._leaders = None
                if not found:
                    raise RefusedError(each.error_code, each.error_message, "read", topic=name, group=self._group)
        return found

    def _ask[R: (ShareFetchResponse, ShareAcknowledgeResponse)](
        self, broker: int, request: ShareFetchRequest | ShareAcknowledgeRequest, response_type: type[R]
    ) -> R:
        """Sends a request in this member's share session with `broker`. If the request fails, the session ends."""
        session = self._sessions.pop(broker, None)
        if session is None:
            raise RefusedError(ErrorCode.SHARE_SESSION_NOT_FOUND)
        request.group_id, request.member_id, request.share_session_epoch = self._group, self.member_id, session.epoch
        response = self._client.ask(request, response_type, broker)
        check(response.error_code, response.error_message, "read", group=self._group)
        session.epoch += 1
        self._sessions[broker] = session
        return response

    def _by_id(self, partitions: Iterable[TopicPartition]) -> dict[Uuid, list[int]]:
        return {self._ids[topic]: numbers for topic, numbers in by_topic(partitions).items()}


def _is_retriable(error: RefusedError) -> bool:
    return error.is_retriable or error.code in _BEGIN_AGAIN


def _concatenate(data: RecordBytes) -> Buffer:
    return b"" if data is None else data if isinstance(data, bytes | bytearray | memoryview) else b"".join(data)


def _runs(outcomes: Mapping[int, Acknowledgement]) -> Iterator[tuple[int, int, Acknowledgement]]:
    """Merges consecutive offsets that have the same acknowledgement into ranges.

    Yields (first offset, last offset, acknowledgement) for each range.
    """
    numbered = enumerate(sorted(outcomes))
    for (_, outcome), run in groupby(numbered, lambda pair: (pair[1] - pair[0], outcomes[pair[1]])):
        offsets = [offset for _, offset in run]
        yield offsets[0], offsets[-1], outcome
