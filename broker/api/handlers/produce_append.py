"""One partition's batch of a Produce request: it is checked, then appended or refused, and its part of the response is
filled in.

Checking needs nothing of the log's state, so it can be done on another thread. Counterpart:
ReplicaManager.appendRecordsToLeader, and what becomes of its LogAppendResult.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from broker.replication.directories.slow_writes import AppendResult
from broker.replication.leader.delayed import OffsetQueue
from broker.replication.partition import NO_EPOCH
from broker.replication.replica import ACKS_ALL, Replica
from protocol.errors import ApiError, ErrorCode
from protocol.messages.produce import ProduceResponse
from protocol.records.batch import CURRENT_MAGIC, LOG_OVERHEAD_BYTES
from storage.log import AppendInfo
from storage.producer_entry import VerificationGuard
from storage.validation import RecordValidationError, ValidatedAppend, prepare_append

PartitionResponse = ProduceResponse.PartitionProduceResponse

_REFUSED_BY_THE_LOG: Final = frozenset(
    {
        ErrorCode.INVALID_RECORD,
        ErrorCode.INVALID_TIMESTAMP,
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.INVALID_TXN_STATE,
    }
)
"""Where one of these errors refuses a single batch, the response says where the log begins, as Kafka's does."""
_NO_FAILURES: Final = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.MESSAGE_TOO_LARGE,
        ErrorCode.RECORD_LIST_TOO_LARGE,
        ErrorCode.CORRUPT_MESSAGE,
        ErrorCode.KAFKA_STORAGE_ERROR,
    }
)
"""Refusals that Kafka does not count among failed requests."""
_MAGIC: Final = 16
_ATTRIBUTES_LOW_BYTE: Final = 22
_TRANSACTIONAL: Final = 0x10
_COMPRESSION: Final = 0x07


def has_transaction(records: Any) -> bool:
    """Whether records that were not checked yet say that they are part of a transaction."""
    return bool(
        records is not None
        and len(records) > _ATTRIBUTES_LOW_BYTE
        and records[_ATTRIBUTES_LOW_BYTE] & _TRANSACTIONAL != 0
        and records[_MAGIC] == CURRENT_MAGIC
    )


class PartitionAppend:
    __slots__ = ("batch", "guard", "leader_epoch", "records", "replica", "response", "wait_offset", "wait_queue")

    def __init__(self, response: PartitionResponse, replica: Replica, records: memoryview) -> None:
        self.response = response
        self.replica = replica
        self.records = records
        self.batch: ValidatedAppend | None = None
        """The records once they are checked. None before, and where they are refused."""
        self.leader_epoch = NO_EPOCH
        """The epoch of the leader that appended the batch, where the answer waits."""
        self.guard: VerificationGuard | None = None
        """What shows the log that the coordinator knows the partition to be part of the transaction."""
        self.wait_queue: OffsetQueue | None = None
        self.wait_offset = 0
        """The answer waits in the queue until this offset is reached. Without a queue, it does not wait."""

    @property
    def is_transactional(self) -> bool:
        return has_transaction(self.records)

    # Checking.

    def check(self, now_ms: int, allow_zstd: bool) -> bool:
        """Checks the records on the loop. Returns False if that would take too long: then `check_fully` has to."""
        records, rules = self.records, self.replica.settings.rules_on_loop
        try:
            self.batch = prepare_append(records, rules, now_ms=now_ms, allow_zstd=allow_zstd)
        except RecordValidationError as error:
            is_compressed = len(records) > _ATTRIBUTES_LOW_BYTE and records[_ATTRIBUTES_LOW_BYTE] & _COMPRESSION
            if error.code == ErrorCode.INVALID_RECORD and is_compressed and not error.record_errors:
                # The batch may merely decompress to more than the loop takes.
                return False
            self.refuse(error)
        return True

    def check_fully(self, now_ms: int, allow_zstd: bool) -> None:
        """Checks the records by the limits as they are configured, on an executor."""
        rules = self.replica.settings.rules
        try:
            self.batch = prepare_append(self.records, rules, now_ms=now_ms, allow_zstd=allow_zstd)
        except RecordValidationError as error:
            self.refuse(error)

    # Appending.

    def append(self, batch: ValidatedAppend, acks: int, now_ms: int) -> asyncio.Future[AppendResult] | None:
        """Appends the batch. Where the log directory is slow the append is put off, and a future of it returned."""
        try:
            info = self.replica.append_or_enqueue(batch, acks, now_ms, guard=self.guard)
        except Exception as error:
            self.fail(error)
            return None
        if isinstance(info, asyncio.Future):
            return info
        self.appended(info, acks)
        if self.wait_queue is not None:
            self.leader_epoch = self.replica.state.leader_epoch
        return None

    def appended(self, info: AppendInfo, acks: int) -> None:
        """Fills in the response, and says for which offset it has to wait, if for any."""
        replica, response = self.replica, self.response
        response.base_offset = info.first_offset
        response.log_append_time_ms = info.log_append_time
        response.log_start_offset = info.log_start_offset
        end_offset = info.last_offset + 1
        if acks == ACKS_ALL:
            if replica.log.high_watermark < end_offset:
                self.wait_queue, self.wait_offset = replica.high_watermark_waiters, end_offset
            else:
                response.error_code = replica.state.acknowledgement
        elif replica.settings.is_synced and replica.log.recovery_point < end_offset:
            self.wait_queue, self.wait_offset = replica.sync_waiters, end_offset

    # Refusing.

    def fail(self, error: Exception) -> None:
        """Fills in what an append raised.

        Other errors than ApiError mean that the disk has no room, or that it failed, or that the state of the log is in
        doubt. In the latter cases the log is offline by now. The reason has been logged."""
        if isinstance(error, ApiError):
            self.refuse(error)
        else:
            self.response.error_code = self.replica.refusal(self.records, ErrorCode.KAFKA_STORAGE_ERROR)

    def refuse(self, error: ApiError) -> None:
        response = self.response
        response.error_code = self.replica.refusal(self.records, error.code)
        self._count_refusal(error)
        if response.error_code in _REFUSED_BY_THE_LOG and _is_one_batch(self.records):
            response.log_start_offset = self.replica.log.log_start_offset
        if isinstance(error, RecordValidationError):
            response.error_message = error.message
            self.replica.log_invalid_records(error.message or error.code.name)
            response.record_errors = [
                ProduceResponse.BatchIndexAndErrorMessage(
                    batch_index=each.batch_index, batch_index_error_message=each.message
                )
                for each in error.record_errors
            ]

    def _count_refusal(self, error: ApiError) -> None:
        stats = self.replica.stats
        if self.batch is None:
            stats.total_produce_requests += 1  # The replica counts the others; it has not seen this one.
        if error.code not in _NO_FAILURES:
            stats.failed_produce_requests += 1
        if error.code == ErrorCode.MESSAGE_TOO_LARGE:
            stats.bytes_rejected += len(self.records)
        if isinstance(error, RecordValidationError) and error.meter is not None:
            stats.invalid_records[error.meter] = stats.invalid_records.get(error.meter, 0) + 1


def _is_one_batch(records: memoryview) -> bool:
    if len(records) <= _ATTRIBUTES_LOW_BYTE or records[_MAGIC] != CURRENT_MAGIC:
        return False
    return int.from_bytes(records[8:12], "big") + LOG_OVERHEAD_BYTES == len(records)
