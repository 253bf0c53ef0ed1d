"""Finds the next record that a consumer would get. Skips transaction markers, aborted records and the gaps that
compaction leaves.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from broker.environment.deferred import Deferred
from broker.metadata.image import MetadataImage
from broker.network.broker_links import BrokerConnections
from broker.replication.leader.fetch_reader import FetchParams
from broker.replication.leader.fetch_sessions import FetchContext
from broker.replication.leader.session_state import FetchPartition
from broker.replication.replica_manager import READ_THREADS, ReplicaManager
from protocol.constants import READ_COMMITTED
from protocol.errors import ApiError, DecodeError, ErrorCode, StorageError
from protocol.extensions.scrub_status import DEBUGGING_REPLICA_ID
from protocol.ids import TopicPartition, Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.fetched import Fetched, batches_of, next_offset
from protocol.schema import UnsupportedVersionError

TIMEOUT_S: Final = 5.0
READ_BYTES: Final = (1024, *[128 * 1024] * 32)
"""The sizes in bytes of the successive log reads in one search for the next readable record.

The first, small read usually finds a record. If no read finds a record, a later search continues where this one
stopped.
"""


class RecordSearch:
    def __init__(self, replicas: ReplicaManager, connections: BrokerConnections) -> None:
        self._replicas = replicas
        self._connections = connections

    async def find(self, image: MetadataImage, partition: TopicPartition, offsets: range) -> tuple[int, bool] | None:
        """Looks for the first readable record in `offsets`.

        Returns a pair: the offset that the search reached, and whether the batch at that offset has records. The search
        reads only batch headers, so in a compacted batch the next record may have a higher offset.

        Returns None if the search made no progress, for example because the log could not be read.
        """
        offset = offsets.start
        for size in READ_BYTES:
            try:
                async with asyncio.timeout(TIMEOUT_S):
                    fetched = await self._fetch(image, partition, offset, size)
                for batch in batches_of(fetched, checks_crc=False):
                    if batch.records_count:
                        return max(offset, batch.base_offset), True
                offset = next_offset(fetched)
            except ApiError, DecodeError, OSError, StorageError, UnsupportedVersionError:
                break
            if offset == fetched.start or offset >= offsets.stop:
                break
            await asyncio.sleep(0)
        return (offset, False) if offset > offsets.start else None

    async def _fetch(self, image: MetadataImage, partition: TopicPartition, offset: int, size: int) -> Fetched:
        topic = image.topics.by_name.get(partition.topic)
        if topic is None or partition.partition not in topic.partitions:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        wanted = FetchRequest.FetchPartition(
            partition=partition.partition, fetch_offset=offset, partition_max_bytes=size
        )
        replica = self._replicas.find(*partition)
        if replica is not None and replica.state.is_leader:
            data = await self._fetch_here(topic.id, partition.topic, wanted)
        else:
            data = await self._fetch_from(topic.partitions[partition.partition].leader, topic.id, wanted)
        records: Any = data.records or b""
        if isinstance(records, list):
            lane = self._replicas.executor.lane(f"{records[0].disk}:read", READ_THREADS)
            records = b"".join([await lane.run(each.read, 0, each.size) for each in records])
        aborted = [(each.first_offset, each.producer_id) for each in data.aborted_transactions or ()]
        return Fetched(partition, offset, records, aborted)

    async def _fetch_here(
        self, topic_id: Uuid, name: str, wanted: FetchRequest.FetchPartition
    ) -> FetchResponse.PartitionData:
        params = FetchParams(
            replica_id=DEBUGGING_REPLICA_ID,
            replica_epoch=-1,
            max_bytes=wanted.partition_max_bytes,
            min_bytes=1,
            max_wait_ms=0,
            is_read_committed=True,
            has_client_metadata=False,
        )
        context = FetchContext([FetchPartition((topic_id, wanted.partition), name, topic_id, wanted)])
        result = self._replicas.fetch(params, context)
        if isinstance(result, Deferred):
            result = result.as_future()
        [(_, data)] = result if isinstance(result, list) else await result
        return data

    async def _fetch_from(
        self, leader: int, topic_id: Uuid, wanted: FetchRequest.FetchPartition
    ) -> FetchResponse.PartitionData:
        request = FetchRequest(
            replica_state=FetchRequest.ReplicaState(replica_id=DEBUGGING_REPLICA_ID),
            isolation_level=READ_COMMITTED,
            min_bytes=1,
            topics=[FetchRequest.FetchTopic(topic_id=topic_id, partitions=[wanted])],
        )
        response = await self._connections.to(leader).send(request, timeout_s=TIMEOUT_S)
        assert isinstance(response, FetchResponse)
        return next((each for topic in response.responses for each in topic.partitions), FetchResponse.PartitionData())
