"""The load of the churn benchmark: rounds of requests that create state on a node, and then delete or abandon it.

Each round has its own connections, client id, topic, producer ids, transactional id and groups of all four kinds. In
even rounds the clients end in good order. In odd rounds they vanish, and the node has to expire their state. With
`SETTINGS` that takes at most `EXPIRY_S`, so the memory of a node without leaks reaches a steady state.

The load runs on any event loop, also on that of the simulator.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, Final

from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.messages.share_acknowledge import ShareAcknowledgeRequest, ShareAcknowledgeResponse
from protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.schema import Message
from tests.support.wire import WireClient

SESSION_MS: Final = 10_000
EXPIRY_S: Final = 100.0
"""After this time nothing is left of a round."""
SETTINGS: Final = {
    "group.initial.rebalance.delay.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
    **{
        f"group.{kind}.{bound}{key}": str(value)
        for kind in ("consumer", "share", "streams")
        for bound in ("", "min.")
        for key, value in (("session.timeout.ms", SESSION_MS), ("heartbeat.interval.ms", 1000))
    },
    "offsets.retention.minutes": "1",
    "offsets.retention.check.interval.ms": "5000",
    "producer.id.expiration.ms": "20000",
    "producer.id.expiration.check.interval.ms": "5000",
    "transactional.id.expiration.ms": "20000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "5000",
    "share.coordinator.state.topic.prune.interval.ms": "10000",
    "share.coordinator.cold.partition.snapshot.interval.ms": "10000",
    "max.incremental.fetch.session.cache.slots": "5",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "5000",
    "log.segment.delete.delay.ms": "1000",
    "log.cleaner.delete.retention.ms": "10000",
    "log.roll.ms": "30000",
    "metadata.log.max.snapshot.interval.ms": "60000",
    "metadata.log.segment.ms": "60000",
    "metadata.max.retention.ms": "60000",
    **{
        f"{topic}.num.partitions": "2"
        for topic in ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")
    },
}
SHARED_TOPIC: Final = "retained"
"""The topic that outlives all rounds. Retention deletes its segments."""
_SHARED_CONFIG: Final = {"retention.ms": "10000", "segment.ms": "5000"}
_VALUE: Final = bytes(2000)
_ATTEMPTS: Final = 200
_RETRY_S: Final = 0.25
_ACCEPT: Final = 1
_LEAVE_EPOCH: Final = -1
_RETRIED: Final = frozenset(
    {
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.CONCURRENT_TRANSACTIONS,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.NON_EMPTY_GROUP,
    }
)


class LoadError(Exception):
    """The node refused a request of the load, so the run is invalid."""


def _first_error(value: object) -> int:
    """Returns the first error code at any depth of a response, or 0."""
    if isinstance(value, list):
        return next(filter(None, map(_first_error, value)), 0)
    if not isinstance(value, Message):
        return 0
    code: int = getattr(value, "error_code", 0) or getattr(value, "acknowledge_error_code", 0)
    return code or _first_error([getattr(value, name) for name in value.__struct_fields__])


class Connection(WireClient):
    def __init__(self, client_id: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        super().__init__(reader, writer)
        self.client_id = client_id

    async def call(self, request: Message, version: int, response_type: type[Message], allowed: int = 0) -> Any:
        """Returns the response. Raises LoadError for an error code other than `allowed` that retries do not end."""
        for _ in range(_ATTEMPTS):
            response = await self.ask(request, version, response_type, self.client_id)
            code = _first_error(response)
            if code in (0, allowed):
                return response
            if code not in _RETRIED:
                break
            await asyncio.sleep(_RETRY_S)
        raise LoadError(f"{type(request).__name__} of {self.client_id}: {ErrorCode(code).name}")

    async def create_topic(self, name: str, config: dict[str, str]) -> Uuid:
        configs = [CreateTopicsRequest.CreatableTopicConfig(name=key, value=value) for key, value in config.items()]
        topic = CreateTopicsRequest.CreatableTopic(name=name, num_partitions=1, replication_factor=1, configs=configs)
        response = await self.call(CreateTopicsRequest(topics=[topic]), 7, CreateTopicsResponse)
        topic_id: Uuid = response.topics[0].topic_id
        return topic_id


class ChurnLoad:
    def __init__(self, host: str, port: int, wall_ms: Callable[[], int]) -> None:
        self._address = host, port
        self.wall_ms = wall_ms
        self.shared_topic_id = Uuid(bytes(16))
        self.rounds = 0
        """How many rounds have been started."""

    async def connect(self, client_id: str) -> Connection:
        connection = Connection(client_id, *await asyncio.open_connection(*self._address))
        request = ApiVersionsRequest(client_software_name=client_id, client_software_version="1")
        await connection.call(request, 3, ApiVersionsResponse)
        return connection

    async def prepare(self) -> None:
        """Creates the shared topic and the internal topics."""
        connection = await self.connect("prepare")
        self.shared_topic_id = await connection.create_topic(SHARED_TOPIC, _SHARED_CONFIG)
        for key_type in (0, 1):
            await connection.call(FindCoordinatorRequest(key="any", key_type=key_type), 3, FindCoordinatorResponse)
        connection.writer.close()

    async def run(self, rounds: int, interval_s: float) -> None:
        """Starts a round after each interval, and returns when all have ended."""
        async with asyncio.TaskGroup() as tasks:
            for _ in range(rounds):
                tasks.create_task(_Round(self, self.rounds).run())
                self.rounds += 1
                await asyncio.sleep(interval_s)


class _Round:
    def __init__(self, load: ChurnLoad, number: int) -> None:
        self._load = load
        self._name = f"churn-{number:07}"
        """The client id, the transactional id and the topic. Group and member ids begin with it."""
        self._is_orderly = number % 2 == 0
        self._deletes_all_groups = number % 4 == 0
        self._topic_id = Uuid(bytes(16))

    async def run(self) -> None:
        name = self._name
        admin = await self._load.connect(name)
        self._topic_id = await admin.create_topic(name, {})
        for client in (
            self._produce_idempotently,
            self._run_transaction,
            self._fetch,
            self._join_classic_group,
            self._join_consumer_group,
            self._join_share_group,
            self._join_streams_group,
        ):
            await self._run_client(client)
        await asyncio.sleep(SESSION_MS / 1000 + 1)
        # Share groups never expire.
        kinds = ("classic", "consumer", "share", "streams") if self._deletes_all_groups else ("share",)
        groups = DeleteGroupsRequest(groups_names=[f"{name}-{kind}" for kind in kinds])
        await admin.call(groups, 2, DeleteGroupsResponse, ErrorCode.GROUP_ID_NOT_FOUND)
        topics = DeleteTopicsRequest(topic_names=[name, f"{name}-changelog"], timeout_ms=30_000)
        await admin.call(topics, 5, DeleteTopicsResponse)
        admin.writer.close()

    async def _run_client(self, client: Callable[[Connection], Awaitable[None]]) -> None:
        connection = await self._load.connect(self._name)
        topics = [MetadataRequest.MetadataRequestTopic(name=self._name)]
        await connection.call(MetadataRequest(topics=topics, allow_auto_topic_creation=False), 12, MetadataResponse)
        await client(connection)
        if self._is_orderly:
            connection.writer.close()
        else:
            connection.writer.transport.abort()

    async def _produce(self, connection: Connection, producer: Any, transactional_id: str | None = None) -> None:
        batch = build_batch(
            [Record(offset, self._load.wall_ms(), None, _VALUE) for offset in range(3)],
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            base_sequence=0,
            is_transactional=transactional_id is not None,
        )
        for topic in (SHARED_TOPIC, self._name):
            partitions = [ProduceRequest.PartitionProduceData(index=0, records=batch)]
            data = [ProduceRequest.TopicProduceData(name=topic, partition_data=partitions)]
            request = ProduceRequest(transactional_id=transactional_id, acks=-1, timeout_ms=30_000, topic_data=data)
            await connection.call(request, 12, ProduceResponse)

    async def _produce_idempotently(self, connection: Connection) -> None:
        producer = await connection.call(InitProducerIdRequest(transactional_id=None), 4, InitProducerIdResponse)
        await self._produce(connection, producer)

    async def _run_transaction(self, connection: Connection) -> None:
        name, group = self._name, f"{self._name}-transactional"
        request = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=SESSION_MS)
        producer = await connection.call(request, 4, InitProducerIdResponse)
        ids = {"transactional_id": name, "producer_id": producer.producer_id, "producer_epoch": producer.producer_epoch}
        await self._produce(connection, producer, name)
        await connection.call(AddOffsetsToTxnRequest(group_id=group, **ids), 3, AddOffsetsToTxnResponse)
        partitions = [TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition(partition_index=0, committed_offset=1)]
        topics = [TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic(name=SHARED_TOPIC, partitions=partitions)]
        await connection.call(TxnOffsetCommitRequest(group_id=group, topics=topics, **ids), 3, TxnOffsetCommitResponse)
        if self._is_orderly:
            await connection.call(EndTxnRequest(committed=True, **ids), 5, EndTxnResponse)

    async def _fetch(self, connection: Connection) -> None:
        """Opens a fetch session. An orderly client closes it, and the other one vanishes while a fetch waits."""
        partitions = [FetchRequest.FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1 << 20)]
        topics = [FetchRequest.FetchTopic(topic_id=self._topic_id, partitions=partitions)]
        response = await connection.call(FetchRequest(session_epoch=0, topics=topics), 16, FetchResponse)
        if self._is_orderly:
            await connection.call(FetchRequest(session_id=response.session_id, session_epoch=-1), 16, FetchResponse)
        else:
            connection.send(
                FetchRequest(max_wait_ms=SESSION_MS, min_bytes=1 << 20, topics=topics), 16, connection.client_id
            )
            await asyncio.sleep(_RETRY_S)

    async def _commit(self, connection: Connection, group: str, member_id: str, epoch: int) -> None:
        partitions = [OffsetCommitRequest.OffsetCommitRequestPartition(partition_index=0, committed_offset=1)]
        topics = [
            OffsetCommitRequest.OffsetCommitRequestTopic(name=name, partitions=partitions)
            for name in (SHARED_TOPIC, self._name)
        ]
        request = OffsetCommitRequest(
            group_id=group, member_id=member_id, generation_id_or_member_epoch=epoch, topics=topics
        )
        await connection.call(request, 9, OffsetCommitResponse)

    async def _join_classic_group(self, connection: Connection) -> None:
        group = f"{self._name}-classic"
        join = JoinGroupRequest(
            group_id=group,
            session_timeout_ms=SESSION_MS,
            rebalance_timeout_ms=SESSION_MS,
            protocol_type="churn",
            protocols=[JoinGroupRequest.JoinGroupRequestProtocol(name="any", metadata=b"")],
        )
        for _ in range(_ATTEMPTS):
            # A pending member expires with its session, or with its empty group. Clients then ask for a new id.
            join.member_id = ""
            member_id = (await connection.call(join, 7, JoinGroupResponse, ErrorCode.MEMBER_ID_REQUIRED)).member_id
            join.member_id = member_id
            joined = await connection.call(join, 7, JoinGroupResponse, ErrorCode.UNKNOWN_MEMBER_ID)
            if not joined.error_code:
                break
        generation = joined.generation_id
        assignments = [SyncGroupRequest.SyncGroupRequestAssignment(member_id=member_id, assignment=b"all")]
        sync = SyncGroupRequest(group_id=group, generation_id=generation, member_id=member_id, assignments=assignments)
        await connection.call(sync, 4, SyncGroupResponse)
        await self._commit(connection, group, member_id, generation)
        if self._is_orderly:
            await connection.call(LeaveGroupRequest(group_id=group, member_id=member_id), 2, LeaveGroupResponse)

    async def _await_assignment(
        self, connection: Connection, request: Any, version: int, response_type: type[Message]
    ) -> None:
        """Sends heartbeats until the member has partitions or tasks. `request` has the member's epoch then."""
        for _ in range(_ATTEMPTS):
            response = await connection.call(request, version, response_type)
            request.member_epoch = response.member_epoch
            if isinstance(response, StreamsGroupHeartbeatResponse):
                request.topology = None
                if response.active_tasks:
                    return
            elif response.assignment is not None and response.assignment.topic_partitions:
                return
            await asyncio.sleep(_RETRY_S)
        raise LoadError(f"the member of {request.group_id} gets no assignment")

    async def _leave(self, connection: Connection, request: Any, version: int, response_type: type[Message]) -> None:
        if self._is_orderly:
            request.member_epoch = _LEAVE_EPOCH
            await connection.call(request, version, response_type)

    async def _join_consumer_group(self, connection: Connection) -> None:
        request = ConsumerGroupHeartbeatRequest(
            group_id=f"{self._name}-consumer",
            member_id=self._name,
            rebalance_timeout_ms=SESSION_MS,
            subscribed_topic_names=[SHARED_TOPIC, self._name],
            topic_partitions=[],
        )
        await self._await_assignment(connection, request, 1, ConsumerGroupHeartbeatResponse)
        await self._commit(connection, request.group_id, request.member_id, request.member_epoch)
        await self._leave(connection, request, 1, ConsumerGroupHeartbeatResponse)

    async def _join_share_group(self, connection: Connection) -> None:
        """Acquires records of the shared topic. An orderly member accepts the first of them."""
        group, name, topic_id = f"{self._name}-share", self._name, self._load.shared_topic_id
        request = ShareGroupHeartbeatRequest(
            group_id=group, member_id=name, subscribed_topic_names=[SHARED_TOPIC, name]
        )
        await self._await_assignment(connection, request, 1, ShareGroupHeartbeatResponse)
        topics = [ShareFetchRequest.FetchTopic(topic_id=topic_id, partitions=[ShareFetchRequest.FetchPartition()])]
        fetch = ShareFetchRequest(
            group_id=group, member_id=name, max_wait_ms=100, min_bytes=1, max_records=10, batch_size=10, topics=topics
        )
        for epoch in range(_ATTEMPTS):
            fetch.share_session_epoch = epoch
            response = await connection.call(fetch, 1, ShareFetchResponse)
            acquired = [each for topic in response.responses for each in topic.partitions[0].acquired_records]
            if acquired:
                break
            await self._produce_idempotently(connection)  # A new group begins at the end of the log.
        else:
            raise LoadError(f"the member of {group} gets no records")
        if self._is_orderly:
            offset = acquired[0].first_offset
            batch = ShareAcknowledgeRequest.AcknowledgementBatch(
                first_offset=offset, last_offset=offset, acknowledge_types=[_ACCEPT]
            )
            partitions = [ShareAcknowledgeRequest.AcknowledgePartition(acknowledgement_batches=[batch])]
            accepted = [ShareAcknowledgeRequest.AcknowledgeTopic(topic_id=topic_id, partitions=partitions)]
            last = ShareAcknowledgeRequest(group_id=group, member_id=name, share_session_epoch=-1, topics=accepted)
            await connection.call(last, 1, ShareAcknowledgeResponse)
        await self._leave(connection, request, 1, ShareGroupHeartbeatResponse)

    async def _join_streams_group(self, connection: Connection) -> None:
        heartbeat = StreamsGroupHeartbeatRequest
        subtopology = heartbeat.Subtopology(
            subtopology_id="0",
            source_topics=[self._name],
            state_changelog_topics=[heartbeat.TopicInfo(name=f"{self._name}-changelog")],
        )
        request = heartbeat(
            group_id=f"{self._name}-streams",
            member_id=self._name,
            process_id=self._name,
            rebalance_timeout_ms=SESSION_MS,
            topology=heartbeat.Topology(subtopologies=[subtopology]),
            active_tasks=[],
            standby_tasks=[],
            warmup_tasks=[],
        )
        await self._await_assignment(connection, request, 0, StreamsGroupHeartbeatResponse)
        await self._commit(connection, request.group_id, request.member_id, request.member_epoch)
        await self._leave(connection, request, 0, StreamsGroupHeartbeatResponse)
