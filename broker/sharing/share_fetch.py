"""Serves one ShareFetch request: acquires records from one partition after another, or waits for records.

The fetch completes when it has acquired records, when it times out, or when no partition is left to wait for. It
acquires nothing until the partitions together have `min_bytes`, because a record's lock could otherwise expire during
the wait. Counterpart: DelayedShareFetch.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from broker.environment.deferred import Deferred
from broker.sharing.acquisition import AcquireParams
from broker.sharing.runs import Run
from broker.sharing.settings import ShareSettings
from broker.sharing.share_partition import SharePartition
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.messages.share_fetch import ShareFetchResponse

type PartitionId = tuple[Uuid, int]
PartitionData = ShareFetchResponse.PartitionData
type PartitionResponses = dict[PartitionId, PartitionData]


class FetchLimits(NamedTuple):
    max_records: int
    max_bytes: int
    min_bytes: int
    max_wait_ms: int
    is_one_partition: bool = False
    """Whether the fetch returns records from only one partition, the first that has any.

    As in Kafka, this is set if the fetch names a share partition that the broker has not loaded yet.
    """


class ShareFetch(Deferred[None]):
    """A ShareFetch request that may wait for records. Once it is done, `responses` has the partitions with records or
    errors.
    """

    __slots__ = ("_limits", "_params", "_timer", "first_served", "partitions", "responses", "size")

    def __init__(
        self,
        params: AcquireParams,
        limits: FetchLimits,
        partitions: list[SharePartition],
        responses: PartitionResponses,
    ) -> None:
        super().__init__()
        self._params = params
        self._limits = limits
        self._timer: asyncio.TimerHandle | None = None
        self.partitions = partitions
        self.responses = responses
        self.size = 0
        self.first_served: PartitionId | None = None

    def start(self) -> None:
        limits = self._limits
        if not self.partitions or self._attempt(is_last=limits.max_wait_ms <= 0):
            self.give(None)
            return
        self._timer = asyncio.get_running_loop().call_later(limits.max_wait_ms / 1000, self.try_complete, True)
        for partition in self.partitions:
            partition.waiters[self] = None

    def try_complete(self, is_last: bool = False) -> None:
        if self._timer is None:
            return
        try:
            is_complete = self._attempt(is_last=is_last)
        except Exception as error:
            self._stop_waiting()
            self.set_exception(error)
            return
        if is_complete:
            self._stop_waiting()
            self.give(None)

    def abort(self) -> None:
        """Stops the fetch from acquiring records.

        The fetch completes only in the next event loop iteration, so the caller can first finish its current work.
        """
        self._stop_waiting()
        asyncio.get_running_loop().call_soon(self.give, None)

    def cancel(self) -> bool:
        self._stop_waiting()
        return super().cancel()

    def _stop_waiting(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            for partition in self.partitions:
                partition.waiters.pop(self, None)

    def _attempt(self, *, is_last: bool) -> bool:
        """Tries to acquire records, and returns whether the fetch is complete. `is_last` means that the fetch's wait is
        over, so this is the last attempt.
        """
        settings = self.partitions[0].group.settings
        usable = [each for each in self.partitions if each.failure is None]
        if is_last or self._has_min_bytes(usable, settings):
            self._acquire(usable, settings)
        has_moved = False
        for each in self.partitions:
            if each.failure is not None:
                self._fail(each, each.failure)
                has_moved |= each.failure.code == ErrorCode.NOT_LEADER_OR_FOLLOWER
        return is_last or self.size > 0 or has_moved or all(_id_of(each) in self.responses for each in self.partitions)

    def _has_min_bytes(self, partitions: Sequence[SharePartition], settings: ShareSettings) -> bool:
        min_bytes = self._limits.min_bytes
        return min_bytes <= 1 or sum(each.available_bytes(min_bytes, settings) for each in partitions) >= min_bytes

    def _acquire(self, partitions: Sequence[SharePartition], settings: ShareSettings) -> None:
        left, capacity = self._limits.max_records, self._limits.max_bytes
        for partition in partitions:
            try:
                delivery = partition.acquire(self._params, left, capacity, settings, min_one_batch=not self.size)
            except ApiError as error:
                self._fail(partition, error)
                continue
            if delivery is None:
                continue
            self.responses[_id_of(partition)] = PartitionData(
                partition_index=partition.key.partition,
                records=delivery.records,
                acquired_records=_acquired_records(delivery.runs),
            )
            count = sum([run.size for run in delivery.runs])
            partition.group.context.counters.acquired += count
            partition.replica.stats.bytes_out += delivery.size
            self.first_served = self.first_served or _id_of(partition)
            self.size += delivery.size
            left, capacity = left - count, capacity - delivery.size
            if left <= 0 or capacity <= 0 or self._limits.is_one_partition:
                return
            # A range keeps its file open until the client has taken it.
            if partition.replica.log.are_files_scarce:
                return

    def _fail(self, partition: SharePartition, error: ApiError) -> None:
        self.responses[_id_of(partition)] = PartitionData(
            partition_index=partition.key.partition, error_code=error.code
        )


def _id_of(partition: SharePartition) -> PartitionId:
    return partition.key.topic_id, partition.key.partition


def _acquired_records(runs: Sequence[Run]) -> list[ShareFetchResponse.AcquiredRecords]:
    """Converts runs (offset ranges) into the `AcquiredRecords` of a response. Adjacent runs are merged if they belong
    to the same batch and have the same delivery count.
    """
    ranges: list[ShareFetchResponse.AcquiredRecords] = []
    for run in runs:
        is_neighbour = ranges and run.first_offset > run.batch.start and ranges[-1].last_offset + 1 == run.first_offset
        if is_neighbour and ranges[-1].delivery_count == run.delivery_count:
            ranges[-1].last_offset = run.last_offset
        else:
            ranges.append(
                ShareFetchResponse.AcquiredRecords(
                    first_offset=run.first_offset, last_offset=run.last_offset, delivery_count=run.delivery_count
                )
            )
    return ranges
