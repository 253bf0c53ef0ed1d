"""The state machine for one partition of `__share_group_state`.

Each share partition is assigned to one partition of that topic, by the hash of its key. The state machine holds the
state of the share partitions that are assigned to it.

Counterpart: ShareCoordinatorShard.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, LogProgress, ShardTimers
from broker.coordinator.runtime.sweep import Sweep
from broker.coordinator.share_state.settings import ShareStateSettings
from broker.coordinator.share_state.stored_state import (
    StoredState,
    StoredStates,
    snapshot_record,
    tombstone,
    update_record,
)
from broker.coordinator.share_state.values import (
    NO_COUNT,
    NO_START_OFFSET,
    Call,
    Delete,
    Initialize,
    Read,
    SharePartitionKey,
    StateResult,
    Write,
    refusal,
)
from protocol.coordinator.serde import SHARE_RECORDS, CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.schema import Buffer

DONE: Final = StateResult()

type DeleteRecords = Callable[[int, int], bool]
"""A function `(offset, synced_offset)` that deletes the log's records below `offset`, provided that all records below
`synced_offset` are on disk. The function returns False if they are not on disk yet.
"""

SYNC_WAIT_MS: Final = 1000
_SWEEP: Final = ("share-sweep",)
_PRUNE: Final = ("share-prune",)
_DELETE: Final = ("share-delete-records",)


class LogPruner:
    """Keeps a shard's partition of `__share_group_state` short, by deleting its obsolete records.

    A share partition's state consists of its last snapshot and all later updates. Compaction would remove some of those
    updates, so the topic is not compacted. This class deletes the log up to the oldest snapshot that is still needed.

    A snapshot that is never replaced would block the deletion forever. So this class also writes two kinds of records:

    - A periodic new snapshot for each share partition without traffic.
    - A tombstone for each share partition of a deleted topic.

    Counterparts: ShareCoordinatorOffsetsManager, and ShareCoordinatorShard's snapshotColdPartitions and
    maybeCleanupShareState.
    """

    def __init__(
        self,
        states: StoredStates,
        settings: ShareStateSettings,
        timers: ShardTimers,
        exists: Callable[[SharePartitionKey], bool],
        delete_records: DeleteRecords,
    ) -> None:
        self.end_offset = 0
        """The offset after the last record that was replayed."""
        self._states = states
        self._settings = settings
        self._timers = timers
        self._exists = exists
        self._delete_records = delete_records
        self._swept_offset = 0
        """The log end offset when the last sweep began. A sweep goes through all share partitions, and writes a
        snapshot or tombstone for each one that needs it."""
        self._pruned_offset = 0
        self._is_sweeping = False
        self._is_sweep_due = False

    def start(self) -> None:
        """Starts pruning the log periodically.

        The first run is immediate, because a crash may have undone the last pruning.
        """
        self.sweep_soon()
        self._timers.schedule(_PRUNE, 0, self._prune)

    def on_write(self) -> None:
        if self.end_offset - self._swept_offset >= self._records_max:
            self.sweep_soon()

    @property
    def _records_max(self) -> int:
        """How many records must be added to the shard's log to trigger the next pruning (a deletion of obsolete
        records).

        This is the configured number or four times the number of share partitions, whichever is greater. The number
        grows with the shard because each pruning may first write a snapshot of every share partition. If a large shard
        were pruned too often, its log would consist mostly of those snapshots.
        """
        return max(self._settings.records_between_prunings, 4 * len(self._states))

    # ---- new snapshots, and tombstones

    def sweep_soon(self) -> None:
        self._is_sweep_due = True
        if not self._is_sweeping:
            self._timers.schedule(_SWEEP, 0, self._sweep)

    def _sweep(self, now_ms: int) -> CoordinatorResult[None]:
        self._is_sweeping, self._is_sweep_due = True, False
        is_busy = self.end_offset - self._swept_offset >= self._records_max
        self._swept_offset = self.end_offset
        has_garbage = self.end_offset - self._oldest_needed() > len(self._states)

        def records_for(key: SharePartitionKey) -> Sequence[CoordinatorRecord]:
            state = self._states.get(key)
            if state is None:
                return ()
            if not self._exists(key):
                return (tombstone(key),)
            is_cold = has_garbage and now_ms - state.written_ms >= self._settings.cold_snapshot_interval_ms
            if not is_cold and self.end_offset - state.snapshot_offset < self._records_max // 2:
                return ()
            return (snapshot_record(key, replace(state, snapshot_epoch=state.snapshot_epoch + 1, written_ms=now_ms)),)

        def on_end(error: ErrorCode, count: int) -> None:
            self._is_sweeping = False
            delay_ms = 0 if self._is_sweep_due and not error else self._settings.cold_snapshot_interval_ms
            self._timers.schedule(_SWEEP, delay_ms, self._sweep)
            if is_busy:
                self._timers.schedule(_PRUNE, 0, self._prune)

        return Sweep(self._timers, _SWEEP, iter(list(self._states)), records_for, on_end).run_slice(now_ms)

    # ---- deleting records

    def _oldest_needed(self) -> int:
        return min((state.snapshot_offset for state in self._states.values()), default=self.end_offset)

    def _prune(self, now_ms: int) -> CoordinatorResult[None]:
        self._timers.schedule(_PRUNE, self._settings.prune_interval_ms, self._prune)
        offset, end_offset = self._oldest_needed(), self.end_offset

        def delete(now_ms: int) -> CoordinatorResult[None]:
            if self._delete_records(offset, end_offset):
                self._pruned_offset = offset
            else:
                self._timers.schedule(_DELETE, SYNC_WAIT_MS, delete)
            return NOTHING

        def on_committed(error: ErrorCode, now_ms: int) -> None:
            # The old snapshots are needed for as long as the new ones can be truncated.
            if not error:
                self._timers.schedule(_DELETE, 0, delete)

        return CoordinatorResult(None, on_done=on_committed) if offset > self._pruned_offset else NOTHING


class ShareShard:
    def __init__(
        self,
        settings: ShareStateSettings,
        timers: ShardTimers,
        exists: Callable[[SharePartitionKey], bool],
        leader_epoch_of: Callable[[SharePartitionKey], int],
        delete_records: DeleteRecords,
    ) -> None:
        """Creates an empty shard.

        A share partition's key names a topic partition. The function `exists` checks whether the cluster has that topic
        partition. If so, `leader_epoch_of` returns its leader epoch.
        """
        self.states = StoredStates()
        self.pruning = LogPruner(self.states, settings, timers, exists, delete_records)
        self._settings = settings
        self._exists = exists
        self._leader_epoch_of = leader_epoch_of

    # ---- the log

    def decode(self, key: Buffer, value: Buffer | None) -> CoordinatorRecord:
        return SHARE_RECORDS.decode(key, value)

    def entity_of(self, record: CoordinatorRecord) -> str:
        key: Any = record.key
        group_id: str = key.group_id
        return group_id

    def replay(self, offset: int, timestamp_ms: int, producer_id: int, record: CoordinatorRecord) -> None:
        self.states.replay(offset, record)
        self.pruning.end_offset = offset + 1

    def replay_end_transaction(self, producer_id: int, is_commit: bool) -> Collection[str]:
        return ()

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        self.pruning.start()
        yield

    def on_activated(self, progress: LogProgress) -> None:
        pass

    def on_unloaded(self) -> None:
        """Does nothing, because this shard keeps no pending requests."""

    # ---- calls

    def handle(self, key: SharePartitionKey, call: Call, now_ms: int) -> CoordinatorResult[StateResult]:
        record: CoordinatorRecord | None
        try:
            _check_number(key.partition, "partition id")
            if isinstance(call, Write):
                result, record = DONE, self._write(key, call, now_ms)
            elif isinstance(call, Read):
                result, record = self._read(key, call, now_ms)
            elif isinstance(call, Initialize):
                result, record = DONE, self._initialize(key, call, now_ms)
            elif isinstance(call, Delete):
                self._check_exists(key)
                result, record = DONE, tombstone(key) if key in self.states else None
            else:
                result, record = self._summary(key), None
        except ApiError as error:
            result, record = refusal(error.code, error.message), None
        return CoordinatorResult(result, () if record is None else (record,), waits_for_commit_of=(key.group_id,))

    def _initialize(self, key: SharePartitionKey, call: Initialize, now_ms: int) -> CoordinatorRecord | None:
        _check_number(call.state_epoch, "state epoch")
        present = self.states.get(key)
        if present is not None and present.state_epoch > call.state_epoch:
            raise ApiError(ErrorCode.FENCED_STATE_EPOCH)
        self._check_exists(key)
        has_offset = call.start_offset != NO_START_OFFSET
        if present is not None and present.state_epoch == call.state_epoch and not has_offset:
            return None  # A request that arrives twice must not make the group forget its position.
        leader_epoch = 0 if present is None else present.leader_epoch
        if has_offset:
            # Leaders take a position in a later epoch than the stored one for a sign that the log was truncated.
            leader_epoch = max(leader_epoch, self._leader_epoch_of(key))
        state = StoredState(
            snapshot_epoch=0 if present is None else present.snapshot_epoch + 1,
            state_epoch=call.state_epoch,
            leader_epoch=leader_epoch,
            start_offset=call.start_offset,
            delivery_complete_count=0 if has_offset else NO_COUNT,
            created_ms=now_ms,
            written_ms=now_ms,
        )
        return snapshot_record(key, state)

    def _read(self, key: SharePartitionKey, call: Read, now_ms: int) -> tuple[StateResult, CoordinatorRecord | None]:
        """Reads a share partition's state.

        If the reader is a new leader of the partition, its leader epoch is stored. That fences the old leader.
        """
        _check_number(call.leader_epoch, "leader epoch")
        state = self._state_for_leader(key, call.leader_epoch, "Read")
        self._check_exists(key)
        result = StateResult(
            state_epoch=state.state_epoch, start_offset=state.start_offset, batches=state.combined_batches()
        )
        if call.leader_epoch == state.leader_epoch:
            return result, None
        nothing = Write(state.state_epoch, call.leader_epoch, NO_START_OFFSET, NO_COUNT, ())
        return result, self._record(key, state, nothing, call.leader_epoch, now_ms)

    def _write(self, key: SharePartitionKey, call: Write, now_ms: int) -> CoordinatorRecord:
        _check_number(call.leader_epoch, "leader epoch")
        _check_number(call.state_epoch, "state epoch")
        state = self._state_for_leader(key, call.leader_epoch, "Write")
        if state.state_epoch > call.state_epoch:
            raise ApiError(ErrorCode.FENCED_STATE_EPOCH)
        self._check_exists(key)
        self.pruning.on_write()
        return self._record(key, state, call, state.leader_epoch, now_ms)

    def _record(
        self, key: SharePartitionKey, state: StoredState, write: Write, leader_epoch: int, now_ms: int
    ) -> CoordinatorRecord:
        start_offset, complete_count = write.progress_after(state.start_offset, state.delivery_complete_count)
        change = StoredState(
            snapshot_epoch=state.snapshot_epoch,
            state_epoch=state.state_epoch,
            leader_epoch=leader_epoch,
            start_offset=start_offset,
            delivery_complete_count=complete_count,
            created_ms=now_ms,
            written_ms=now_ms,
            batches=list(write.batches),
        )
        if state.updates_count < self._settings.updates_per_snapshot:
            return update_record(key, change)
        change.snapshot_epoch += 1
        change.batches += state.batches
        return snapshot_record(key, change)

    def _summary(self, key: SharePartitionKey) -> StateResult:
        self._check_exists(key)
        state = self.states.get(key) or StoredState()
        return StateResult(
            state_epoch=state.state_epoch,
            start_offset=state.start_offset,
            leader_epoch=state.leader_epoch,
            delivery_complete_count=state.delivery_complete_count,
        )

    def _state_for_leader(self, key: SharePartitionKey, leader_epoch: int, operation: str) -> StoredState:
        state = self.states.get(key)
        if state is None:
            raise ApiError(
                ErrorCode.INVALID_REQUEST, f"{operation} operation on uninitialized share partition not allowed."
            )
        if state.leader_epoch > leader_epoch:
            raise ApiError(ErrorCode.FENCED_LEADER_EPOCH)
        return state

    def _check_exists(self, key: SharePartitionKey) -> None:
        if not self._exists(key):
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


def _check_number(number: int, name: str) -> None:
    if number < 0:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"The {name} cannot be a negative number.")
