"""Fetches committed batches from the other replicas of a partition.

A follower's ordinary fetch must go to the leader, but the leader may be the damaged replica. So these fetches carry the
special replica id that Kafka's debugging tools use. Any replica answers such a fetch, even on an Apache Kafka broker.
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
from storage.damage.holes import Defect
from storage.damage.other_records import check_same_records

FETCH_BYTES: Final = 1 << 20
FETCH_WAIT_MS: Final = 500
TIMEOUT_S: Final = 10.0


class NoSourceError(Exception):
    """No other replica could supply the batches. The message says why."""


class DamagedSourceError(NoSourceError):
    """The replica from which a repair tried to fetch is damaged at the same offset as the local log."""

    def __init__(self) -> None:
        super().__init__("damaged too")


class Peers:
    """Connections to the other replicas of one partition. `ids` lists the brokers of those replicas, and `in_sync`
    lists the ones that are in the ISR.
    """

    def __init__(self, manager: ReplicaManager, replica: Replica) -> None:
        self._manager = manager
        self._replica = replica
        self._connections: dict[int, LeaderConnection] = {}
        known = manager.registration(replica)
        own_id = manager.fetchers.settings.broker_id
        self.ids = [] if known is None else [each for each in known.replicas if each != own_id]
        self.in_sync = [each for each in self.ids if known is not None and each in known.isr]
        self.sources: set[int] = set()
        self.is_denied = False
        self.problem = ""
        """Why the most recent offset range could not be read from other replicas."""

    def close(self) -> None:
        for each in self._connections.values():
            each.close()

    async def read(
        self, offset: int, end_offset: int, ids: Sequence[int], *, allows_gaps: bool
    ) -> AsyncIterator[list[RecordBatch] | range]:
        """Fetches the offsets from `offset` to `end_offset` from other replicas, and yields lists of batches.

        For each part of the range, the brokers in `ids` are asked in order. Without `allows_gaps`, every offset must be
        fetched, or NoSourceError is raised. With `allows_gaps`, the result may leave out offsets in three cases:

        - The log is not compacted, and every broker in `ids` lacks the offsets. Every broker is asked, because the
          records may be lost on only some brokers.
        - The log is compacted, and the first broker in `ids` lacks the offsets. Such gaps are normal after compaction.
        - The other replicas are damaged at these offsets too. The offsets are then yielded as a `range`.

        In a compacted log, batches from several replicas should not be mixed. So a broker later in `ids` is asked only
        for offsets at which the earlier brokers' logs are damaged.

        If offsets cannot be fetched for any other reason, NoSourceError is raised.
        """
        is_compacted = self._replica.log.may_have_gaps
        while offset < end_offset:
            problems = []
            later = []
            damaged = []
            for broker_id in ids:
                try:
                    records = await self._fetch(broker_id, offset, FETCH_BYTES)
                    batches = await self._manager.executor.run(self._usable, records, offset, end_offset, allows_gaps)
                except NoSourceError as error:
                    problems.append(f"broker {broker_id}: {error}")
                    if isinstance(error, DamagedSourceError):
                        damaged.append(broker_id)
                    elif is_compacted:
                        raise NoSourceError(problems[-1]) from None
                    continue
                if batches[0].base_offset <= offset or (allows_gaps and is_compacted):
                    self.sources.add(broker_id)
                    break
                later.append(batches)
            else:
                self.problem = "; ".join(problems) or "no other replica has them"
                if damaged and allows_gaps:
                    ends = [await self._find_end_of_damage(each, offset, end_offset) for each in damaged]
                    unreadable = range(offset, min([*ends, *(each[0].base_offset for each in later)]))
                    yield unreadable
                    offset = unreadable.stop
                    continue
                if problems or not (later and allows_gaps):
                    raise NoSourceError(self.problem)
                batches = min(later, key=lambda each: each[0].base_offset)
            offset = batches[-1].next_offset
            if offset <= end_offset:
                yield batches

    async def compare(self, local: RecordBatch) -> bool:
        """Checks that an in-sync replica has the same records as the intact batch `local`, at the same offsets.

        Returns True if the records are equal, and False if no replica could be read. Raises OtherRecordsError if the
        records differ.
        """
        for broker_id in self.in_sync:
            with suppress(NoSourceError, DecodeError):
                records = await self._fetch(broker_id, local.base_offset, local.size)
                if others := [each for each in iter_batches(records, partial_tail=True) if each.is_valid_crc()]:
                    await self._manager.executor.run(check_same_records, local, others)
                    return True
        return False

    async def count_skipping(self, gap: Defect) -> int | None:
        """Returns how many other replicas have the same gap in their offsets as this log. A replica counts if it has no
        batch at the gap's first offset.

        Returns None if any replica fails to respond.
        """
        try:
            responses = [await self._fetch(each, gap.start_offset, 1) for each in self.ids]
        except NoSourceError:
            return None
        return sum(int.from_bytes(each[:8]) > gap.start_offset for each in responses) if all(responses) else None

    async def _find_end_of_damage(self, broker_id: int, start_offset: int, end_offset: int) -> int:
        """Returns the offset at which another broker's damaged range ends, but at most `end_offset`.

        A fetch response does not say where the damage ends, so this probes offsets in an exponential search.
        """
        bad = start_offset
        good = end_offset
        step = 1
        while good - bad > 1:
            offset = min(bad + step, (bad + good) // 2)
            try:
                records = await self._fetch(broker_id, offset, 1)
                base_offset = max(int.from_bytes(records[:8]), start_offset + 1)
                self._usable(records, min(base_offset, offset), end_offset, True)
                good = offset
            except DamagedSourceError:
                bad = offset
                step = step * 2
        return good

    def _usable(self, records: Buffer, offset: int, end_offset: int, allows_gaps: bool) -> list[RecordBatch]:
        """Returns a fetch response's batches up to the first one that a repair cannot use. A usable batch must be
        intact, lie between `offset` and `end_offset`, and agree with the local log's leader epochs.

        There is one exception. If the other broker's log skips all the wanted offsets, the response begins at or after
        `end_offset`. The result is then just the response's first batch, so that the caller can see the gap.

        Raises NoSourceError if nothing is usable.
        """
        log = self._replica.log
        usable = list[RecordBatch]()
        with suppress(DecodeError):
            for batch in iter_batches(records, partial_tail=True):
                epoch = batch.partition_leader_epoch
                is_old = batch.magic < CURRENT_MAGIC
                if not batch.is_valid_crc() or batch.next_offset <= offset:
                    break
                if batch.base_offset < offset and offset != log.log_start_offset:
                    break
                if batch.next_offset > end_offset:
                    if not usable and batch.base_offset >= end_offset:
                        usable = [batch]
                    break
                if not log.may_have_gaps and not is_old:
                    # An offset and an epoch identify a batch, so one that an election has truncated never comes back.
                    # Damage can hide where the epoch after the range began; its leader wrote both batches.
                    epochs = log.leader_epochs
                    is_same = not (epochs.contradict(batch.last_offset, epoch) and epochs.contradict(end_offset, epoch))
                    is_full = batch.records_count == batch.last_offset_delta + 1
                    if not is_same or not (is_full or allows_gaps) or (usable and batch.base_offset > offset):
                        break
                usable.append(batch)
                offset = batch.next_offset
        if not usable:
            raise DamagedSourceError() if len(records) else NoSourceError("not committed there")
        return usable

    async def find_log_start(self, broker_id: int, known_offset: int, leader_epoch: int) -> int:
        """Returns another broker's log start offset, taken from the response to a fetch at `known_offset`. That
        broker's log must contain `known_offset`.
        """
        return (await self.fetch_partition(broker_id, known_offset, 1, leader_epoch)).log_start_offset

    async def _fetch(self, broker_id: int, offset: int, max_bytes: int) -> Buffer:
        return records_of(await self.fetch_partition(broker_id, offset, max_bytes))

    async def fetch_partition(
        self, broker_id: int, offset: int, max_bytes: int, leader_epoch: int = -1
    ) -> FetchResponse.PartitionData:
        """Sends one Fetch to a broker, within the replication quota. Raises NoSourceError for any error. If
        `leader_epoch` is given, the fetch fails unless the broker is in that epoch.
        """
        manager = self._manager
        name = self._replica.topic_partition
        fetchers = manager.fetchers
        quota = manager.quotas.follower
        endpoint = fetchers.endpoint_of(broker_id)
        if endpoint is None or not manager.is_alive(broker_id):
            raise NoSourceError("not running")
        if broker_id not in self._connections:
            self._connections[broker_id] = fetchers.connect(endpoint, f"broker-{fetchers.settings.broker_id}-repair")
        wanted = FetchRequest.FetchPartition(
            partition=name.partition,
            current_leader_epoch=leader_epoch,
            fetch_offset=offset,
            partition_max_bytes=max_bytes,
        )
        request = FetchRequest(
            replica_state=FetchRequest.ReplicaState(replica_id=DEBUGGING_REPLICA_ID),
            max_wait_ms=FETCH_WAIT_MS,
            min_bytes=1,
            topics=[FetchRequest.FetchTopic(topic_id=self._replica.topic_id, partitions=[wanted])],
        )
        await asyncio.sleep(quota.wait_s)
        try:
            response = await self._connections[broker_id].send(request, timeout_s=TIMEOUT_S)
        except (OSError, ApiError, UnsupportedVersionError) as error:
            raise NoSourceError(str(error) or "no response") from None
        assert isinstance(response, FetchResponse)
        data = next((each for topic in response.responses for each in topic.partitions), None)
        code = error_code(response.error_code if data is None else data.error_code)
        self.is_denied |= code == ErrorCode.TOPIC_AUTHORIZATION_FAILED
        if data is None or code != ErrorCode.NONE:
            raise DamagedSourceError() if code == ErrorCode.KAFKA_STORAGE_ERROR else NoSourceError(code.name)
        quota.record(len(records_of(data)))
        return data


def records_of(data: FetchResponse.PartitionData) -> Buffer:
    records = data.records or b""
    assert isinstance(records, bytes | bytearray | memoryview)
    return records
