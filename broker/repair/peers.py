"""Fetches committed batches from the other replicas of a partition.

It uses the replica id of Kafka's debugging tools, which any replica answers, also one of Apache Kafka.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from typing import Final

from broker.replication.follower.leader_connection import LeaderConnection
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.errors import ApiError, DecodeError, ErrorCode, error_code
from protocol.extensions.scrub_status import DEBUGGING_REPLICA_ID
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import CURRENT_MAGIC, RecordBatch, iter_batches
from protocol.schema import UnsupportedVersionError
from protocol.wire import Buffer

FETCH_BYTES: Final = 1 << 20
FETCH_WAIT_MS: Final = 500
TIMEOUT_S: Final = 10.0


class NoSourceError(Exception):
    """No replica has given the batches."""


class Peers:
    def __init__(self, manager: ReplicaManager, replica: Replica) -> None:
        self._manager = manager
        self._replica = replica
        self._connections: dict[int, LeaderConnection] = {}
        known, own_id = manager.registration(replica), manager.fetchers.settings.broker_id
        self.ids = [] if known is None else [each for each in known.replicas if each != own_id]
        self.in_sync = [each for each in self.ids if known is not None and each in known.isr]
        self.sources: set[int] = set()
        self.is_denied = False

    def close(self) -> None:
        for each in self._connections.values():
            each.close()

    async def read(
        self, offset: int, end_offset: int, ids: Sequence[int], *, allows_gaps: bool
    ) -> AsyncIterator[Buffer]:
        """Yields the batches of a range, each from any of these brokers. Raises NoSourceError where none has one.

        A gap is believed only if all of them have it, unless the log is compacted."""
        while offset < end_offset:
            problems, later = [], []
            for broker_id in ids:
                try:
                    records = await self._fetch(broker_id, offset)
                    batches = await self._manager.executor.run(self._usable, records, offset, end_offset, allows_gaps)
                except (OSError, ApiError, UnsupportedVersionError, NoSourceError) as error:
                    problems.append(f"broker {broker_id}: {str(error) or 'no response'}")
                    continue
                if batches[0].base_offset <= offset or (allows_gaps and self._replica.log.may_have_gaps):
                    self.sources.add(broker_id)
                    break
                later.append(batches)
            else:
                if problems or not (later and allows_gaps):
                    raise NoSourceError("; ".join(problems) or "no other replica has them")
                batches = min(later, key=lambda each: each[0].base_offset)
            offset = batches[-1].next_offset
            if offset <= end_offset:
                yield b"".join(each.buffer for each in batches)

    def _usable(self, records: Buffer, offset: int, end_offset: int, allows_gaps: bool) -> list[RecordBatch]:
        """Returns the intact batches at the beginning of a response, or only its first if that is after the range."""
        log, usable = self._replica.log, list[RecordBatch]()
        with suppress(DecodeError):
            for batch in iter_batches(records, partial_tail=True):
                epoch, is_old = batch.partition_leader_epoch, batch.magic < CURRENT_MAGIC
                if not batch.is_valid_crc() or batch.next_offset <= offset:
                    break
                if batch.base_offset < offset and offset != log.log_start_offset:
                    break
                if batch.next_offset > end_offset:
                    usable = usable or [batch] * (batch.base_offset >= end_offset)
                    break
                if not log.may_have_gaps and not is_old:
                    # An offset and an epoch identify a batch, so one that an election has truncated never comes back.
                    is_same = log.leader_epochs.epoch_for_offset(batch.last_offset) in (epoch, None)
                    is_full = batch.records_count == batch.last_offset_delta + 1
                    if not is_same or not (is_full or allows_gaps) or (usable and batch.base_offset > offset):
                        break
                usable.append(batch)
                offset = batch.next_offset
        if not usable:
            raise NoSourceError("damaged too" if len(records) else "not committed there")
        return usable

    async def _fetch(self, broker_id: int, offset: int) -> Buffer:
        manager, name = self._manager, self._replica.topic_partition
        fetchers, quota = manager.fetchers, manager.quotas.follower
        endpoint = fetchers.endpoint_of(broker_id)
        if endpoint is None or not manager.is_alive(broker_id):
            raise NoSourceError("not running")
        if broker_id not in self._connections:
            self._connections[broker_id] = fetchers.connect(endpoint, f"broker-{fetchers.settings.broker_id}-repair")
        wanted = FetchRequest.FetchPartition(
            partition=name.partition, fetch_offset=offset, partition_max_bytes=FETCH_BYTES
        )
        request = FetchRequest(
            replica_state=FetchRequest.ReplicaState(replica_id=DEBUGGING_REPLICA_ID),
            max_wait_ms=FETCH_WAIT_MS,
            min_bytes=1,
            topics=[FetchRequest.FetchTopic(topic_id=self._replica.topic_id, partitions=[wanted])],
        )
        await asyncio.sleep(quota.wait_s)
        async with asyncio.timeout(TIMEOUT_S):
            response = await self._connections[broker_id].send(request)
        assert isinstance(response, FetchResponse)
        data = next((each for topic in response.responses for each in topic.partitions), None)
        code = error_code(response.error_code if data is None else data.error_code)
        self.is_denied |= code == ErrorCode.TOPIC_AUTHORIZATION_FAILED
        if data is None or code != ErrorCode.NONE:
            raise NoSourceError("damaged too" if code == ErrorCode.KAFKA_STORAGE_ERROR else code.name)
        records = data.records or b""
        assert isinstance(records, bytes | bytearray | memoryview)
        quota.record(len(records))
        return records
