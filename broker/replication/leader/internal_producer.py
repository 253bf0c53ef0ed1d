"""Produces the broker's own records with acks=all. It appends them directly if this broker leads the partition, and
otherwise sends a Produce request to the leader.
"""

from __future__ import annotations

import asyncio
from typing import Final

from broker.network.broker_links import BrokerConnections
from broker.replication.leader.delayed import DelayedProduce
from broker.replication.replica import ACKS_ALL, Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.messages.produce import ProduceRequest, ProduceResponse
from storage.validation import prepare_append

TIMEOUT_MS: Final = 25_000


class InternalProducer:
    def __init__(self, replicas: ReplicaManager, connections: BrokerConnections) -> None:
        self._replicas = replicas
        self._connections = connections

    async def produce(self, topic: str, topic_id: Uuid, partition: int, leader_id: int, batch: bytes) -> int:
        """Produces the batch with acks=all, and returns its first offset. If this raises ApiError, OSError or
        StorageError, the batch may have been written anyway.
        """
        replica = self._replicas.find_by_id(topic_id, partition)
        if replica is not None and replica.state.is_leader:
            return await self._append(replica, batch)
        data = ProduceRequest.TopicProduceData(
            name=topic,
            topic_id=topic_id,
            partition_data=[ProduceRequest.PartitionProduceData(index=partition, records=batch)],
        )
        request = ProduceRequest(acks=ACKS_ALL, timeout_ms=TIMEOUT_MS, topic_data=[data])
        response = await self._connections.to(leader_id).send(request)
        assert isinstance(response, ProduceResponse)
        result = response.responses[0].partition_responses[0]
        _check(ErrorCode(result.error_code))
        return result.base_offset

    async def _append(self, replica: Replica, batch: bytes) -> int:
        now_ms, leader_epoch = self._replicas.clock.wall_ms(), replica.state.leader_epoch
        appended = replica.append_or_enqueue(
            prepare_append(batch, replica.settings.rules, now_ms=now_ms), ACKS_ALL, now_ms
        )
        info = (await appended).info if isinstance(appended, asyncio.Future) else appended
        if not replica.leads_in(leader_epoch):
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        if replica.log.high_watermark > info.last_offset:
            _check(replica.state.acknowledgement)
            return info.first_offset
        outcomes: list[ErrorCode] = []
        delayed = DelayedProduce(asyncio.get_running_loop(), TIMEOUT_MS / 1000)
        delayed.wait_for(replica.high_watermark_waiters, info.last_offset + 1, outcomes.append)
        await delayed.future
        _check(outcomes[0])
        return info.first_offset

    def close(self) -> None:
        self._connections.close()


def _check(code: ErrorCode) -> None:
    if code != ErrorCode.NONE:
        raise ApiError(code)
