"""Queues a replica's appends while its log directory is slow (slow_directories.py). A thread that belongs to this
directory writes the queued batches in order, a few at a time.

During a write, only that thread may change the log. The event loop can still read the log, but must postpone its own
changes until the write has ended (`when_idle`). Other slow operations, such as truncation, also run on that thread with
exclusive use of the log (`run`).
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from broker.replication.directories.slow_directories import DirectoryThread, WorkResult
from broker.replication.partition import Partition
from protocol.errors import ApiError, ErrorCode
from storage.log import AppendInfo, Log
from storage.producer_entry import TRANSACTION_VERSION_UNKNOWN, VerificationGuard
from storage.validation import AppendOrigin, ValidatedAppend

WRITES_AT_ONCE: Final = 64


class AppendResult(NamedTuple):
    info: AppendInfo
    leader_epoch: int
    """The leader epoch in which the batch was appended. By the time the caller sees this result, the replica may have a
    newer epoch or be a follower.
    """


@dataclass(slots=True, eq=False, repr=False)
class _Write:
    batch: ValidatedAppend
    acks: int
    now_ms: int
    origin: AppendOrigin
    guard: VerificationGuard | None
    transaction_version: int
    future: asyncio.Future[AppendResult]
    info: AppendInfo | None = None
    error: Exception | None = None


class QueueOwner(Protocol):
    """The part of a replica that its write queue uses."""

    is_stopped: bool
    log: Log
    state: Partition

    def check_append(self, required_acks: int) -> None: ...
    def check_no_earlier_rejection(self, batch: ValidatedAppend, origin: AppendOrigin) -> None: ...
    def count_append(self, info: AppendInfo) -> None: ...
    def on_append(self) -> None: ...
    def advance_high_watermark(self) -> None: ...
    def refused(self, batch: ValidatedAppend, origin: AppendOrigin, code: ErrorCode) -> None: ...
    def report_failure(self, error: Exception) -> None: ...


class WriteQueue:
    """Queues one replica's appends while the replica's log directory is slow."""

    __slots__ = ("_deferred", "_directory_thread", "_has_grown", "_pending", "_replica", "is_writing")

    def __init__(self, replica: QueueOwner, directory_thread: Callable[[str], DirectoryThread]) -> None:
        self._replica = replica
        self._directory_thread = directory_thread
        self._pending: deque[_Write] = deque()
        self._deferred: deque[Callable[[], None]] = deque()
        self._has_grown = False
        """Whether records were written since the replica was last notified."""
        self.is_writing = False

    def append(
        self,
        batch: ValidatedAppend,
        acks: int,
        now_ms: int,
        origin: AppendOrigin = AppendOrigin.CLIENT,
        guard: VerificationGuard | None = None,
        transaction_version: int = TRANSACTION_VERSION_UNKNOWN,
    ) -> asyncio.Future[AppendResult]:
        """Queues the batch for writing. Batches are written in the order of these calls. The future has the same result
        as `Replica.append`.
        """
        future: asyncio.Future[AppendResult] = asyncio.get_running_loop().create_future()
        self._pending.append(_Write(batch, acks, now_ms, origin, guard, transaction_version, future))
        if not self.is_writing:
            self._start()
        return future

    @property
    def is_idle(self) -> bool:
        return not self.is_writing and not self._pending

    def when_idle(self, work: Callable[[], None]) -> None:
        """Runs the work as soon as no write is in progress, and before the next one begins."""
        if self.is_writing:
            self._deferred.append(work)
        else:
            work()

    def run[T](self, work: Callable[[], T], done: Callable[[T | Exception], None]) -> None:
        """Runs `work` on the log directory's thread, once no write is in progress. `work` has exclusive use of the log.
        `done` gets the result before anything else can use the log.
        """

        def start() -> None:
            self.is_writing = True
            self._directory_thread(self._replica.log.log_dir).run(work, end)

        def end(outcome: WorkResult | None) -> None:
            self.is_writing = False
            if outcome is None:
                done(ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER))
            else:
                done(outcome.value if outcome.error is None else outcome.error)
            self._notify_replica()
            self._start_next()

        self.when_idle(start)

    def _notify_replica(self) -> None:
        """Tells the replica about finished writes, so that it can advance its high watermark.

        Does nothing if the directory's thread has already begun more work on the log. This method is called again when
        that work ends.
        """
        if self._replica.is_stopped or self.is_writing:
            return
        if self._has_grown:
            self._has_grown = False
            self._replica.on_append()
        else:
            self._replica.advance_high_watermark()  # A follower's fetch would have moved it meanwhile.

    def _start_next(self) -> None:
        """Starts the next queued operation on the log. Deferred work (`when_idle`) runs first, and then the queued
        writes.
        """
        while self._deferred and not self.is_writing:
            self._deferred.popleft()()
        if self._replica.is_stopped:
            for write in self._pending:
                self._fail(write, ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER))
            self._pending.clear()
        if self._pending and not self.is_writing:
            self._start()

    def _start(self) -> None:
        writes = self._take_writes()
        if not writes:
            return
        self.is_writing = True
        leader_epoch = self._replica.state.leader_epoch
        self._directory_thread(self._replica.log.log_dir).run(
            lambda: self._write(writes, leader_epoch), lambda outcome: self._on_written(writes, leader_epoch, outcome)
        )

    def _take_writes(self) -> list[_Write]:
        """Takes the next writes off the queue, and refuses those that the replica's state no longer allows."""
        writes: list[_Write] = []
        while self._pending and len(writes) < WRITES_AT_ONCE:
            write = self._pending.popleft()
            try:
                self._replica.check_append(write.acks)
                self._replica.check_no_earlier_rejection(write.batch, write.origin)
            except ApiError as error:
                if writes and error.code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
                    # The batch that must precede it may be among those about to be written.
                    self._pending.appendleft(write)
                    break
                self._fail(write, error)
                continue
            writes.append(write)
        return writes

    def _write(self, writes: list[_Write], leader_epoch: int) -> None:
        """Writes the batches on the directory's thread. After a storage error, all remaining batches fail with the same
        error.

        This applies even to a full disk, where a later, smaller batch might still fit. If that batch succeeded, its
        producer would conclude that the failed batch before it had been written too.
        """
        log = self._replica.log
        failure: Exception | None = None
        for write in writes:
            if failure is not None:
                write.error = failure
                continue
            try:
                write.info = log.append(
                    write.batch,
                    leader_epoch=leader_epoch,
                    now_ms=write.now_ms,
                    origin=write.origin,
                    guard=write.guard,
                    transaction_version=write.transaction_version,
                )
            except ApiError as error:
                write.error = error
            except Exception as error:
                write.error = failure = error

    def _on_written(self, writes: list[_Write], leader_epoch: int, outcome: WorkResult | None) -> None:
        self.is_writing = False
        replica = self._replica
        if outcome is None:
            for write in (*writes, *self._pending):
                self._fail(write, ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER))
            return
        for write in writes:
            if write.error is None:
                assert write.info is not None
                if not write.info.is_duplicate:
                    self._has_grown = True
                    replica.count_append(write.info)
                if not write.future.done():
                    write.future.set_result(AppendResult(write.info, leader_epoch))
                continue
            replica.report_failure(write.error)
            self._fail(write, write.error)
        while self._deferred and not self.is_writing:
            self._deferred.popleft()()
        self._notify_replica()
        self._start_next()

    def _fail(self, write: _Write, error: Exception) -> None:
        """Fails a queued write with `error`, and tells the replica that the batch was rejected.

        The replica then prevents the producer's later batches from overtaking the rejected batch
        (`rejected_batches.py`). The replica must be told here, and not by the code that awaits `write.future`. By the
        time that code runs, the producer's next queued batch may already have been written.
        """
        code = error.code if isinstance(error, ApiError) else ErrorCode.KAFKA_STORAGE_ERROR
        self._replica.refused(write.batch, write.origin, code)
        if not write.future.done():
            write.future.set_exception(error)
