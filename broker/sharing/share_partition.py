"""A share partition: one partition as one share group consumes it. This module does a share partition's I/O.

It loads the records' delivery state from the share coordinator, finds records in the log, and writes state changes
back. A single timer tracks when record locks expire, and when postponed records become due. A share partition is closed
when this broker stops leading the partition, and then does nothing more. Counterpart: SharePartition.

New records go to the waiting fetches in the order in which the fetches arrived. Once no records are left, the remaining
fetches keep waiting. This way, a small append does not wake a hundred idle members.

A new group's start offset comes from `share.auto.offset.reset`. The leader stores that offset at the share coordinator
as soon as one of these happens:

- There is a record to deliver or delay.
- The last member leaves.
- A member has waited for records for 10 s.

The records at the start offset may be only in remote storage, and this node may have no access to remote storage.
Fetches then fail with KAFKA_STORAGE_ERROR, instead of skipping those records.
"""

from __future__ import annotations

import asyncio
import logging
import math
from bisect import bisect_left
from collections.abc import Callable, Coroutine, Generator, Sequence
from functools import partial
from operator import attrgetter
from typing import Any, Final, NamedTuple, Protocol

from broker.coordinator.share_state.values import (
    NO_COUNT,
    NO_START_OFFSET,
    Call,
    Read,
    ReadSummary,
    SharePartitionKey,
    StateResult,
)
from broker.replication.leader.fetch_reader import records_at
from broker.replication.remote_tier import RemoteReader, RemoteRecords
from broker.replication.replica import Replica
from broker.replication.replica_manager import READ_THREADS
from broker.sharing import acquisition
from broker.sharing.acquisition import AcquireParams
from broker.sharing.batch_search import BatchQuery, FoundBatches, find_batches, find_remote_batches, readable_end
from broker.sharing.context import SharingContext
from broker.sharing.failed_jobs import remember_failed_jobs
from broker.sharing.in_flight import AcknowledgementBatch, InFlightRecords, StateChange, largest_timeout
from broker.sharing.record_gaps import GapFinder
from broker.sharing.runs import ACQUIRED, ARCHIVING, Run, Runs
from broker.sharing.settings import ShareSettings
from broker.sharing.state_recovery import recover_state
from broker.sharing.views import LockTimeout, PartitionView, RunView
from config.definition import offset_reset_duration_ms
from protocol.errors import ApiError, ErrorCode, StorageError
from storage.readable_log import RemoteOffsetError

logger = logging.getLogger(__name__)

REMOTE_READ_BYTES: Final = 1 << 20
"""The maximum number of bytes that a share fetch reads from remote storage.

The request's own size limit is usually 50 MB. But a member acquires only a few hundred records per fetch, so most of
such a large read would be wasted.
"""
SEARCHES_AT_ONCE: Final = 4
"""The maximum number of log searches that a fetch makes in a row. If none of them finds a deliverable record, the fetch
yields to the event loop. A search finds nothing if the offsets have no records, or if the records are aborted or
delayed.
"""
VERIFY_INTERVAL_S: Final = 5.0
"""How often a share partition checks that its state at the share coordinator has not been replaced.

An offset reset, for example, replaces the state. Each successful write to the coordinator counts as a check, and
restarts this interval. So a separate request is needed only if members keep fetching without causing any writes.
"""
IDLE_START_STORE_S: Final = 10.0
"""How long the leader waits before it stores a new group's start offset, if there is no record to deliver.

Apache Kafka waits indefinitely, which can skip records. Suppose a new group starts at the log end, and the leader
changes before that offset is stored. Producers write to the new leader. At the group's next fetch, the new leader finds
no stored offset and starts the group at the new log end. The records written in between are never delivered.
"""
START_STORE_RETRY_S: Final = 1.0
_TICK_S: Final = 0.001
"""A small delay that is added to the timer for record locks. Without it, the timer could fire slightly early and find
no expired lock.
"""
_LAST: Final = attrgetter("last_offset")
_MEMBER_ERRORS: Final = {
    ErrorCode.NOT_COORDINATOR: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_NOT_AVAILABLE: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.GROUP_ID_NOT_FOUND: ErrorCode.GROUP_ID_NOT_FOUND,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.FENCED_LEADER_EPOCH: ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.FENCED_STATE_EPOCH: ErrorCode.NOT_LEADER_OR_FOLLOWER,
}
"""Maps the share coordinator's error codes to the error codes that are sent to the group's members."""
_FENCING: Final = frozenset(
    {ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
)

OnWritten = Callable[[ApiError | None], None]
WriteDeadLetters = Callable[["SharePartition", Sequence[Run], Callable[[], None]], None]


class PartitionOwner(Protocol):
    """The interface through which a share partition uses its share group."""

    context: SharingContext
    write_dead_letters: WriteDeadLetters

    @property
    def settings(self) -> ShareSettings: ...

    def retire(self, partition: SharePartition) -> None: ...

    def forget(self, partition: SharePartition) -> None: ...


class Waiter(Protocol):
    def try_complete(self) -> None: ...


class Delivery(NamedTuple):
    runs: list[Run]
    records: Any
    """The batches for the response, as bytes or as ranges of a file."""
    size: int


class SharePartition:
    def __init__(self, group: PartitionOwner, key: SharePartitionKey, replica: Replica) -> None:
        self.group = group
        self.key = key
        self.replica = replica
        self.waiters: dict[Waiter, None] = {}
        self.failure: ApiError | None = None
        """The error with which the share partition was closed; None while it is open."""
        self._is_start_stored = False
        self._has_tried_at_end = False
        self._start_timer: asyncio.TimerHandle | None = None
        self._context = group.context
        self._loop = asyncio.get_running_loop()
        self._leader_epoch = self._seen_epoch = replica.state.leader_epoch
        self._state_epoch = 0
        self._stored_progress = NO_START_OFFSET, NO_COUNT
        """The latest progress that the share coordinator has confirmed, as (start offset, delivery complete count). The
        count is the number of records after the start offset that need no further delivery.
        """
        self._verify_due_s = 0.0
        self._is_verifying = self._is_paused = False
        self._records: InFlightRecords | None = None
        self._settings = group.settings
        """The group's settings as this share partition last saw them.

        The settings decide when postponed records may be delivered. If the settings change, those times are recomputed.
        """
        self._last_timeout: LockTimeout | None = None
        self._has_turned_strict = False
        self._jobs = 0
        """The number of calls in progress to the share coordinator or the dead letter topic."""
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due_s = 0.0
        self._lock_due_s = math.inf
        """A lower bound for when the next record lock expires."""
        self._is_wake_scheduled = False
        self._is_reading_disk = False
        self._gap_finder = GapFinder(replica.settings.rules.max_decompressed_bytes)
        self.dead_letter_gap_finder = GapFinder(replica.settings.rules.max_decompressed_bytes)
        """The `GapFinder` that detects offsets without a record while records are read for the dead letter topic.

        These reads run concurrently with fetches, so they cannot share the fetches' `GapFinder`.
        """
        self._remote_read: asyncio.Task[Any] | None = None
        self._from_disk: tuple[BatchQuery, asyncio.Future[FoundBatches]] | None = None

    # Loading and closing.

    def load(self) -> None:
        self.replica.listeners[self._on_log_changed] = None
        self._jobs += 1
        topic = self._context.image().topics.by_id.get(self.key.topic_id)
        losses = () if topic is None else topic.partitions[self.key.partition].losses
        steps = recover_state(self.key.group_id, self.replica.log, self._leader_epoch, losses)
        self._call_for_load(steps, next(steps))

    def _call_for_load(self, steps: Generator[Call, StateResult, StateResult], call: Call) -> None:
        def on_result(result: StateResult) -> None:
            if self.failure is not None:
                return
            try:
                next_call = steps.send(result)
            except StopIteration as end:
                stored = end.value
            else:
                self._call_for_load(steps, next_call)
                return
            self._jobs -= 1
            self._on_read(stored)
            self.group.retire(self)

        _when_done(self._context.persister.call(self.key, call), on_result)

    def _on_read(self, stored: StateResult) -> None:
        if stored.error != ErrorCode.NONE:
            self.close(_error_for_member(stored))
            return
        self._state_epoch = stored.state_epoch
        self._is_start_stored = stored.start_offset >= 0
        self._confirm_progress(stored.start_offset, NO_COUNT)
        strategy, replica_log = self.group.settings.auto_offset_reset, self.replica.log
        if self._is_start_stored:
            self._begin(stored.start_offset, stored)
        elif strategy == "latest":
            self._begin(replica_log.high_watermark, stored)
        elif strategy == "earliest":
            self._begin(replica_log.earliest_offset(is_local=not replica_log.config.is_tiered).offset, stored)
        else:
            since_ms = max(0, self._context.clock.wall_ms() - offset_reset_duration_ms(strategy))
            limit = self.replica.settings.rules.max_decompressed_bytes
            if (reader := self.remote_reader) is None:
                search = self.read_in_thread(
                    partial(replica_log.offset_for_timestamp, since_ms, max_decompressed_bytes=limit)
                )
            else:
                search = self._start_remote(reader.offset_for_timestamp(self.replica, since_ms))
            search.add_done_callback(partial(self._on_time_found, stored, replica_log.high_watermark))

    def _on_time_found(self, stored: StateResult, end_offset: int, search: asyncio.Future[Any]) -> None:
        if search.cancelled() or self.failure is not None:
            return
        error = search.exception()
        if error is not None:
            self.close(self._handle_read_error(error))
            return
        found, replica_log = search.result(), self.replica.log
        offset = end_offset if found is None else min(found.offset, end_offset)
        if (
            replica_log.config.is_start_frozen
            and replica_log.log_start_offset < offset <= replica_log.local_start_offset
        ):
            # The time may lie in remote storage, which this node cannot search.
            self.close(RemoteOffsetError(replica_log.log_start_offset))
        else:
            self._begin(offset, stored)

    def _begin(self, start_offset: int, stored: StateResult) -> None:
        topic = self.replica.topic_partition.topic
        on_failed = partial(remember_failed_jobs, self._context.refusals, self.key.group_id, topic)
        self._records = records = InFlightRecords(start_offset, stored.batches, self._context.counters, on_failed)
        archiving = [run for run in records.runs.items if run.state is ARCHIVING]
        for run in archiving:
            # The cause is not stored. Kafka guesses it the same way.
            run.is_rejected = run.delivery_count < self.group.settings.delivery_count_limit
        if stored.leader_epoch != self._leader_epoch:
            # The time of a failure is not stored, so a new leader restarts the backoff. The same one has let it end.
            self._back_off(records, list(records.runs.available))
        self._write_dead_letters(archiving)
        if not self._is_start_stored:
            self._store_start_after(IDLE_START_STORE_S)
        self.wake()

    @property
    def is_loaded(self) -> bool:
        return self._records is not None

    @property
    def is_busy(self) -> bool:
        """Whether the share partition has unfinished work, and so should stay open.

        Unfinished work is any of these:

        - A pending call to the share coordinator.
        - A pending write of dead letters.
        - A record that waits in a redelivery backoff.
        """
        postponed = () if self._records is None else self._records.runs.postponed
        return self._jobs > 0 or any(run.delivery_count for run in postponed)

    def confirm_leadership(self) -> bool:
        """Whether this broker has been the partition's leader ever since the share partition was loaded.

        If the leader epoch has risen by one since the previous call and this broker still leads, there was no other
        leader. But if the epoch has risen by two or more, another broker may have led in between. The result is then
        False.
        """
        state = self.replica.state
        if state.is_leader and state.leader_epoch == self._seen_epoch + 1:
            self._seen_epoch += 1
            # The next load must not take the records of this epoch for replacements; see `state_recovery.py`.
            _when_done(self._context.persister.call(self.key, Read(self._seen_epoch)), self._close_on_error)
        return self.failure is None and self.replica.leads_in(self._seen_epoch)

    def _close_on_error(self, result: StateResult) -> None:
        if result.error != ErrorCode.NONE:
            self.close(_error_for_member(result))

    def verify_state(self, *, is_urgent: bool) -> None:
        """Asks the share coordinator whether the stored state has been replaced, and closes the share partition if so.

        An offset reset or the deletion of the group replaces the state, and the coordinator does not notify the leader.
        Both operations require a group without members, so the leader has normally closed the share partition already.
        But the share partition stays open while a dead member still has a connection. Without this check, the share
        partition would keep its old state.

        By default, the check runs at most once per VERIFY_INTERVAL_S. With `is_urgent` it runs now, and nothing is
        delivered until the coordinator has responded.
        """
        if self._records is None or not (is_urgent or self._context.clock.monotonic() >= self._verify_due_s):
            return
        self._is_paused |= is_urgent
        if not self._is_verifying:
            self._is_verifying = True
            summary = self._context.persister.call(self.key, ReadSummary())
            _when_done(summary, partial(self._on_summary, self._records.runs, self._stored_progress))

    def _on_summary(self, runs: Runs, confirmed: tuple[int, int], summary: StateResult) -> None:
        self._is_verifying = self._is_paused = False
        self._confirm_progress(*confirmed)
        # Two seeks in a row, and a group that is deleted and created again, can have the same state epoch.
        progress = summary.start_offset, summary.delivery_complete_count
        has_moved = progress < confirmed or summary.start_offset > runs.start_offset
        if summary.error == ErrorCode.NONE and (summary.state_epoch != self._state_epoch or has_moved):
            self.close(ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER))
        self.wake()

    def _confirm_progress(self, start_offset: int, complete_count: int) -> None:
        self._stored_progress = max(self._stored_progress, (start_offset, complete_count))
        self._verify_due_s = self._context.clock.monotonic() + VERIFY_INTERVAL_S

    def close(self, reason: ApiError) -> None:
        if self.failure is not None:
            return
        self.failure = reason
        self._from_disk = None
        if self._remote_read is not None:
            self._remote_read.cancel()
        self.replica.listeners.pop(self._on_log_changed, None)
        for timer in (self._timer, self._start_timer):
            if timer is not None:
                timer.cancel()
        self.group.forget(self)
        self.wake()

    def store_start_at_end(self) -> bool:
        """Stores the group's start offset at the share coordinator, if none is stored yet.

        This is called before an idle share partition closes. Without a stored offset, the group would apply
        `share.auto.offset.reset` again when it returns, and `latest` would skip the records that arrived meanwhile.
        Returns whether this call has started a write.
        """
        if self._is_start_stored or self._has_tried_at_end or self._records is None or self.failure is not None:
            return False
        self._has_tried_at_end = True
        self._store_start()
        return True

    def _store_start(self) -> None:
        self._is_start_stored = True
        self._write(StateChange([], can_roll_back=False))

    def _ensure_start_stored(self) -> None:
        """Stores the group's start offset at the share coordinator if none is stored yet.

        Without a stored offset, the next leader would apply `share.auto.offset.reset` again, and `latest` would skip
        the records written so far.
        """
        if not self._is_start_stored and self._records is not None and self.failure is None:
            self._store_start()

    def _store_start_after(self, delay_s: float) -> None:
        if self._start_timer is not None:
            self._start_timer.cancel()
        self._start_timer = self._loop.call_later(delay_s, self._ensure_start_stored)

    def _on_log_changed(self, *_: object) -> None:
        records = self._records
        if not self._is_start_stored and records and self.replica.log.high_watermark > records.runs.start_offset:
            self._loop.call_soon(self._ensure_start_stored)  # Not from within the append.
        self.wake()

    # Fetching.

    def next_offset(self, settings: ShareSettings) -> int | None:
        """Returns the offset from which a fetch would get records now, or None if there is nothing to deliver now."""
        if self._records is None or self._is_reading_disk or self._is_paused:
            return None
        runs, replica_log = self._records.runs, self.replica.log
        if settings is not self._settings:
            self._apply_settings(self._records, settings)
        offset = acquisition.next_offset(runs, settings)
        if offset is not None and offset < replica_log.log_start_offset:
            runs.drop_below(replica_log.log_start_offset)
            runs.drop_finished()
            self._store_start()  # The lag is computed from the stored state.
            offset = acquisition.next_offset(runs, settings)
        return offset if offset is not None and offset < readable_end(replica_log, settings.is_read_committed) else None

    def _apply_settings(self, records: InFlightRecords, settings: ShareSettings) -> None:
        before, self._settings = self._settings, settings
        if records.runs.postponed and before != settings:
            records.reschedule(settings, self._context.clock.monotonic())
            self._watch_postponed(records.runs)

    def _is_strict(self, settings: ShareSettings) -> bool:
        return self._has_turned_strict if settings.is_strict is None else settings.is_strict

    def available_bytes(self, max_bytes: int, settings: ShareSettings) -> int:
        """Estimates how many bytes a fetch could get now, for comparison with the fetch's `min_bytes`.

        Returns `max_bytes` if no estimate is possible, so that the fetch tries to acquire records.
        """
        offset, replica_log = self.next_offset(settings), self.replica.log
        if offset is None:
            return 0
        end_offset = readable_end(replica_log, settings.is_read_committed)
        try:
            found = replica_log.read(offset, max_bytes, max_offset=end_offset, wait=False)
        except ApiError, StorageError, BlockingIOError:
            return max_bytes
        is_in_last_segment = found.number == len(found.segments) - 1
        return found.size if found.size and is_in_last_segment else max_bytes

    def acquire(
        self, params: AcquireParams, max_records: int, max_bytes: int, settings: ShareSettings, *, min_one_batch: bool
    ) -> Delivery | None:
        """Locks records for a member, and returns them for the response. Returns None if there is nothing to deliver
        now. Raises ApiError if the log cannot be read.
        """
        if not params.is_strict and self._is_strict(settings):
            params = params._replace(is_strict=True)
        if self._records is None:
            return None
        runs = self._records.runs
        finished_before = runs.start_offset + runs.empty_count
        delivery = self._search(runs, params, max_records, max_bytes, settings, min_one_batch)
        if delivery is None and runs.start_offset + runs.empty_count > finished_before:
            self._store_start()  # No acknowledgement will follow, and the lag is computed from the stored state.
        return delivery

    def _search(
        self,
        runs: Runs,
        params: AcquireParams,
        max_records: int,
        max_bytes: int,
        settings: ShareSettings,
        min_one_batch: bool,
    ) -> Delivery | None:
        clock = self._context.clock
        for _ in range(SEARCHES_AT_ONCE):
            if self.next_offset(settings) is None:
                return None
            requested = acquisition.next_range(runs, max_records, settings)
            found = self._find(
                BatchQuery(requested.first_offset, requested.last_offset, max_bytes, settings.is_read_committed)
            )
            if found is None or (found.batches and found.batches[0].size > max_bytes and not min_one_batch):
                return None
            if not found.batches:
                if found.first_offset <= requested.first_offset:
                    return None
                acquisition.skip(runs, requested.first_offset, found.first_offset - 1)
                continue
            self._ensure_start_stored()  # Before any record is delivered or postponed.
            now_s, now_ms = clock.monotonic(), clock.wall_ms()
            taken = acquisition.acquire(runs, params, requested, found.batches, found.gaps, settings, now_s, now_ms)
            self._watch_postponed(runs)
            if taken:
                return self._delivery(taken, found)
        self._loop.call_soon(self.wake)  # A new fetch is not among the waiters yet.
        return None

    def _find(self, search: BatchQuery) -> FoundBatches | None:
        """Finds the batches for a fetch. If they must be read from disk or remote storage, this method starts the read
        and returns None. The waiting fetches are woken when the read is done.
        """
        replica_log = self.replica.log
        end_offset = readable_end(replica_log, search.is_read_committed)
        from_disk, self._from_disk = self._from_disk, None
        try:
            if from_disk is not None and from_disk[0] == search:
                return from_disk[1].result()
            return find_batches(replica_log, search, end_offset, self._gap_finder, False)
        except BlockingIOError:
            self._is_reading_disk = True
            reading = self.read_in_thread(
                partial(find_batches, replica_log, search, end_offset, self._gap_finder, True)
            )
            reading.add_done_callback(partial(self._on_disk_read, search))
            return None
        except (ApiError, StorageError) as error:
            if isinstance(error, RemoteOffsetError) and (reader := self.remote_reader) is not None:
                self._is_reading_disk = True
                reading = self._start_remote(self._find_remote(reader, search, end_offset))
                reading.add_done_callback(partial(self._on_disk_read, search))
                return None
            if isinstance(error, ApiError) and error.code == ErrorCode.OFFSET_OUT_OF_RANGE:
                return None  # Retention is moving the log's start on another thread.
            raise self._handle_read_error(error) from None

    @property
    def remote_reader(self) -> RemoteReader | None:
        return self._context.replicas.remote_reader(self.replica)

    def _start_remote(self, read: Coroutine[Any, Any, Any]) -> asyncio.Future[Any]:
        self._remote_read = self._loop.create_task(read)
        return self._remote_read

    async def _find_remote(self, reader: RemoteReader, search: BatchQuery, end_offset: int) -> FoundBatches:
        max_bytes = min(search.max_bytes, REMOTE_READ_BYTES)
        records = await reader.read(
            self.replica, search.first_offset, max_bytes, is_read_committed=search.is_read_committed
        )
        found: FoundBatches = await self.read_in_thread(
            partial(find_remote_batches, records, search, end_offset, self._gap_finder)
        )
        return found

    def _on_disk_read(self, search: BatchQuery, reading: asyncio.Future[FoundBatches]) -> None:
        self._is_reading_disk = False
        if not reading.cancelled():
            reading.exception()  # Else asyncio would log an error that no fetch comes for.
            self._from_disk = search, reading
            self.wake()

    def read_in_thread(self, read: Callable[[], Any]) -> asyncio.Future[Any]:
        return self._context.executor.lane(f"{self.replica.log.log_dir}:read", READ_THREADS).run(read)

    def _handle_read_error(self, error: BaseException) -> ApiError:
        if isinstance(error, StorageError):
            self.replica.storage_failed(error)
            return ApiError(ErrorCode.KAFKA_STORAGE_ERROR)
        if isinstance(error, ApiError):
            return error
        logger.error("%s could not be read for a share group", self.replica.topic_partition, exc_info=error)
        return ApiError(ErrorCode.UNKNOWN_SERVER_ERROR)

    def _delivery(self, taken: list[Run], found: FoundBatches) -> Delivery:
        self._watch_lock(taken[0].lock_end_s)
        batches = found.batches
        first = batches[bisect_left(batches, taken[0].first_offset, key=_LAST)]
        last = batches[bisect_left(batches, taken[-1].last_offset, key=_LAST)]
        size = last.position + last.size - first.position
        assert found.file is not None
        if isinstance(found.file, RemoteRecords):
            return Delivery(taken, found.file.part(first.position, size), size)
        try:
            return Delivery(taken, records_at(self.replica.log, found.file, first.position, size), size)
        except StorageError as error:
            raise self._handle_read_error(error) from None

    def wake(self) -> None:
        """Makes the waiting fetches try again in the next loop iteration."""
        if self.waiters and not self._is_wake_scheduled:
            self._is_wake_scheduled = True
            self._loop.call_soon(self._serve_waiters)

    def _serve_waiters(self) -> None:
        self._is_wake_scheduled = False
        settings = self.group.settings
        for waiter in list(self.waiters):
            if self.failure is None and self.next_offset(settings) is None:
                break
            waiter.try_complete()

    # Acknowledging.

    def acknowledge(self, member_id: str, batches: Sequence[AcknowledgementBatch], on_written: OnWritten) -> None:
        """Applies a member's acknowledgements, and writes them to the share coordinator. `on_written` is called once
        that write has succeeded or failed. Raises ApiError instead if the acknowledgements are invalid.
        """
        if self._records is None:
            raise ApiError(ErrorCode.INVALID_RECORD_STATE, "This leader has delivered no records yet.")
        settings, now_s = self.group.settings, self._context.clock.monotonic()
        change = self._records.acknowledge(member_id, batches, settings, now_s)
        self._watch_lock(now_s + settings.lock_duration_ms / 1000)  # A renewed lock may be shorter than the old one.
        if change.runs:
            self._write(change, on_written)
        else:
            on_written(None)

    def release(self, member_id: str) -> None:
        if self._records is not None and (change := self._records.release(member_id, self.group.settings)).runs:
            self._write(change)

    def _watch_lock(self, end_s: float | None) -> None:
        if end_s is not None and end_s < math.inf:
            self._lock_due_s = min(self._lock_due_s, end_s)
            self._set_timer(end_s)

    def _set_timer(self, end_s: float | None) -> None:
        if end_s is None or self.failure is not None or (self._timer is not None and self._timer_due_s <= end_s):
            return
        if self._timer is not None:
            self._timer.cancel()
        self._timer_due_s = end_s
        self._timer = self._loop.call_later(max(0.0, end_s - self._context.clock.monotonic()) + _TICK_S, self._on_timer)

    def _watch_postponed(self, runs: Runs) -> None:
        if runs.postponed:
            self._set_timer(runs.postponed[0].due_s)

    def _on_timer(self) -> None:
        records, settings, now_s = self._records, self.group.settings, self._context.clock.monotonic()
        assert records is not None
        self._timer = None
        if records.runs.resume(now_s):
            self.wake()
        # Postponed records can make this timer frequent, and finding expired locks walks all runs.
        change = records.expire(settings, now_s) if now_s >= self._lock_due_s else None
        if change is not None:
            self._lock_due_s = records.next_lock_end_s or math.inf
        self._watch_lock(self._lock_due_s)
        self._watch_postponed(records.runs)
        if change is not None and change.runs:
            self._note_timeout(largest_timeout(change.runs, self._context.clock.wall_ms()), settings)
            self._write(change)
        else:
            self.group.retire(self)

    def _note_timeout(self, timeout: LockTimeout, settings: ShareSettings) -> None:
        self._last_timeout = timeout
        if timeout.records > timeout.max_records and settings.is_strict is None and not self._has_turned_strict:
            self._has_turned_strict = True
            logger.warning(
                "share group %r: a lock expired on %d records of %s, although the worker had asked for %d; from now on "
                "workers get no more than they ask for there (barnabas.share.strict.limit)",
                *(self.key.group_id, timeout.records, self.replica.topic_partition, timeout.max_records),
            )

    def _back_off(self, records: InFlightRecords, failed: Sequence[Run]) -> None:
        settings = self.group.settings
        if settings.backoff_ms:
            self._apply_settings(records, settings)
            records.back_off(failed, settings, self._context.clock.monotonic(), self._context.random.random)
            self._watch_postponed(records.runs)

    def _write(self, change: StateChange, on_written: OnWritten | None = None) -> None:
        records = self._records
        assert records is not None
        self._jobs += 1
        self.confirm_leadership()  # A timer may come before the metadata publisher that notices a new epoch.
        progress = records.runs.start_offset, records.delivery_complete_count
        batches = change.state_batches()
        written = self._context.persister.write(self.key, self._state_epoch, self._seen_epoch, *progress, batches)
        _when_done(written, partial(self._on_write, records, change, progress, on_written))

    def _on_write(
        self,
        records: InFlightRecords,
        change: StateChange,
        progress: tuple[int, int],
        on_written: OnWritten | None,
        result: StateResult,
    ) -> None:
        self._jobs -= 1
        error = None if result.error == ErrorCode.NONE else _error_for_member(result)
        if error is None:
            self._confirm_progress(*progress)
        if error is not None and error.code in _FENCING:
            self.close(error)
        elif error is not None and change.can_roll_back:
            records.roll_back(change)
            self._watch_lock(records.next_lock_end_s)
        elif self.failure is None:
            if error is not None and not change.runs:
                self._is_start_stored = False
                self._store_start_after(START_STORE_RETRY_S)
            records.commit(change)
            if self.group.settings.postpones_records:
                self._back_off(records, change.runs)
                records.merge_finished(change)
            if records.runs.counts[ARCHIVING]:
                self._write_dead_letters([run for run in change.runs if run.state is ARCHIVING])
            self.wake()
        if on_written is not None:
            on_written(error)
        self.group.retire(self)

    def _write_dead_letters(self, archiving: list[Run]) -> None:
        def written() -> None:
            self._jobs -= 1
            if self._records is not None and self.failure is None:
                self._write(self._records.archive(archiving))

        if archiving:
            self._jobs += 1
            self.group.write_dead_letters(self, archiving, written)

    def view(self) -> PartitionView | None:
        if self._records is None:
            return None
        runs, (topic, partition) = self._records.runs, self.replica.topic_partition
        shown, settings = _run_views(runs, self._context.clock.monotonic()), self.group.settings
        offsets, is_full = (runs.start_offset, runs.end_offset), acquisition.capacity_of(runs, settings) <= 0
        return PartitionView(
            self.key.group_id, topic, partition, *offsets, is_full, shown, self._last_timeout, self._is_strict(settings)
        )


def _run_views(runs: Runs, now_s: float) -> list[RunView]:
    """Describes the runs (ranges of records that have the same delivery state) for `barnabas explain group`. Adjacent
    runs that would look the same in the output are merged.
    """
    views: list[RunView] = []
    for run in runs.items:
        view = RunView(run.first_offset, run.last_offset, run.state.name.lower(), run.delivery_count)
        if run.state is ACQUIRED:
            left_ms = max(0, round((run.lock_end_s - now_s) * 1000))
            view = view._replace(member_id=run.member_id, acquired_ms=run.acquired_ms, lock_left_ms=left_ms)
        elif run.due_s is not None and run.delivery_count:
            view = view._replace(backoff_left_ms=max(1, round((run.due_s - now_s) * 1000)))
        elif run.due_s is not None:
            view = view._replace(state="delayed")
        if views and views[-1][2:] == view[2:]:
            view = view._replace(first_offset=views.pop().first_offset)
        views.append(view)
    return views


def _error_for_member(result: StateResult) -> ApiError:
    return ApiError(_MEMBER_ERRORS.get(result.error, ErrorCode.UNKNOWN_SERVER_ERROR), result.message)


def _when_done(future: asyncio.Future[StateResult], then: Callable[[StateResult], None]) -> None:
    """Calls `then` with the future's result, at once if it is done. A local coordinator often responds immediately, and
    this saves a loop iteration.
    """
    if future.done():
        then(future.result())
    else:
        future.add_done_callback(lambda done: None if done.cancelled() else then(done.result()))
