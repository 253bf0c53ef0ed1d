"""Handles one partition's batch in a Produce request: validates the batch, appends or rejects it, and sets the result.

Validation needs no log state, so it can run on another thread. Counterpart: ReplicaManager.appendRecordsToLeader and
LogAppendResult.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from broker.api.handlers.context import RequestContext
from broker.coordinator.transactions.transaction_verification import SupportedOperation
from broker.network.server.outcome import CloseConnectionError
from broker.replication.directories.slow_writes import AppendResult
from broker.replication.leader.delayed import OffsetQueue
from broker.replication.replica import ACKS_ALL, Replica
from protocol.errors import ApiError, ErrorCode
from protocol.messages.produce import ProduceResponse
from protocol.records.batch import CURRENT_MAGIC, LOG_OVERHEAD_BYTES, MAGIC_POSITION
from storage.log import AppendInfo
from storage.producer_entry import VerificationGuard
from storage.validation import RecordValidationError, ValidatedAppend, prepare_append

PartitionResponse = ProduceResponse.PartitionProduceResponse

ABORTABLE_VERSION: Final = 11
ADDING_VERSION: Final = 12
_REFUSED_BY_THE_LOG: Final = frozenset(
    {
        ErrorCode.INVALID_RECORD,
        ErrorCode.INVALID_TIMESTAMP,
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.INVALID_TXN_STATE,
    }
)
"""If a batch is rejected with one of these errors, the Produce response also reports the partition's log start offset,
as in Kafka.
"""
_NO_FAILURES: Final = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.MESSAGE_TOO_LARGE,
        ErrorCode.RECORD_LIST_TOO_LARGE,
        ErrorCode.CORRUPT_MESSAGE,
        ErrorCode.KAFKA_STORAGE_ERROR,
    }
)
"""The Produce errors that Kafka's metrics do not count as failed requests."""
_ATTRIBUTES_LOW_BYTE: Final = 22
_TRANSACTIONAL: Final = 0x10
_COMPRESSION: Final = 0x07


def operation_of(api_version: int) -> SupportedOperation:
    if api_version >= ADDING_VERSION:
        return SupportedOperation.ADD
    return SupportedOperation.VERIFY_ABORTABLE if api_version >= ABORTABLE_VERSION else SupportedOperation.VERIFY


def has_transaction(records: Any) -> bool:
    """Whether a batch has the transactional flag. The batch need not have been validated."""
    return bool(
        records is not None
        and len(records) > _ATTRIBUTES_LOW_BYTE
        and records[_ATTRIBUTES_LOW_BYTE] & _TRANSACTIONAL != 0
        and records[MAGIC_POSITION] == CURRENT_MAGIC
    )


def close_on_error(response: ProduceResponse, context: RequestContext) -> None:
    """Closes the connection if any partition has an error. With acks=0 there is no response that could report it."""
    errors = {
        f"{topic.name or topic.topic_id.hex()}-{each.index}": ErrorCode(each.error_code).name
        for topic in response.responses
        for each in topic.partition_responses
        if each.error_code
    }
    if errors:
        raise CloseConnectionError(f"produce of client {context.connection.client_id!r} with acks=0 failed: {errors}")


class PartitionAppend:
    __slots__ = ("batch", "guard", "records", "replica", "response", "wait_offset", "wait_queue")

    def __init__(self, response: PartitionResponse, replica: Replica, records: memoryview) -> None:
        self.response = response
        self.replica = replica
        self.records = records
        self.batch: ValidatedAppend | None = None
        """The validated records; None before validation and after a rejection."""
        self.guard: VerificationGuard | None = None
        """A token that is passed to the log with the append. It proves that the transaction coordinator has confirmed
        that this partition is part of the transaction.
        """
        self.wait_queue: OffsetQueue | None = None
        self.wait_offset = 0
        """The offset up to which the log must be replicated or synced before the response is sent. It applies only if
        `wait_queue` is set.
        """

    @property
    def is_transactional(self) -> bool:
        return has_transaction(self.records)

    # Checking.

    def check(self, now_ms: int, allow_zstd: bool) -> bool:
        """Validates the records on the event loop.

        Returns False if the validation would block the loop for too long. The caller must then run `check_fully` on
        another thread.
        """
        records, rules = self.records, self.replica.settings.rules_on_loop
        try:
            self.batch = prepare_append(records, rules, now_ms=now_ms, allow_zstd=allow_zstd)
        except RecordValidationError as error:
            is_compressed = len(records) > _ATTRIBUTES_LOW_BYTE and records[_ATTRIBUTES_LOW_BYTE] & _COMPRESSION
            if error.code == ErrorCode.INVALID_RECORD and is_compressed and not error.record_errors:
                # The batch may only exceed the event loop's lower decompression limit.
                return False
            self.refuse(error)
        return True

    def check_fully(self, now_ms: int, allow_zstd: bool) -> None:
        """Validates the records on a worker thread.

        This method applies the configured limit on the size of decompressed records. `check` applies a lower limit.
        """
        rules = self.replica.settings.rules
        try:
            self.batch = prepare_append(self.records, rules, now_ms=now_ms, allow_zstd=allow_zstd)
        except RecordValidationError as error:
            self.refuse(error)

    # Appending.

    def append(self, batch: ValidatedAppend, acks: int, now_ms: int) -> asyncio.Future[AppendResult] | None:
        """Appends the batch. If the log directory is slow, queues the append instead and returns a future for it."""
        try:
            info = self.replica.append_or_enqueue(batch, acks, now_ms, guard=self.guard)
        except Exception as error:
            self.fail(error)
            return None
        if isinstance(info, asyncio.Future):
            return info
        self.appended(info, acks)
        return None

    def appended(self, info: AppendInfo, acks: int) -> None:
        """Fills in the partition's result after a successful append.

        If the response must wait for replication or a sync, this also sets `wait_offset`.
        """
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
        elif replica.settings.is_synced and replica.log.synced_end < end_offset:
            self.wait_queue, self.wait_offset = replica.sync_waiters, end_offset

    # Errors.

    def fail(self, error: Exception) -> None:
        """Sets the partition's error code after an append has raised an exception.

        An ApiError has its own error code. Any other exception is a storage problem, and has already been logged.
        Either the disk is full, or the log has been taken offline because the disk failed or the log's state is
        uncertain.
        """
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
            stats.total_produce_requests += 1  # The replica counts the other requests, but never saw this one.
        if error.code not in _NO_FAILURES:
            stats.failed_produce_requests += 1
        if error.code == ErrorCode.MESSAGE_TOO_LARGE:
            stats.bytes_rejected += len(self.records)
        if isinstance(error, RecordValidationError) and error.meter is not None:
            stats.invalid_records[error.meter] = stats.invalid_records.get(error.meter, 0) + 1


def _is_one_batch(records: memoryview) -> bool:
    if len(records) <= _ATTRIBUTES_LOW_BYTE or records[MAGIC_POSITION] != CURRENT_MAGIC:
        return False
    return int.from_bytes(records[8:12], "big") + LOG_OVERHEAD_BYTES == len(records)
