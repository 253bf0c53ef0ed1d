"""One partition of `__share_group_state` as a state machine: the share partitions whose keys hash to it.

Counterpart: ShareCoordinatorShard.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from typing import Any, Final

from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers
from broker.coordinator.share_state.log_pruner import DeleteRecords, LogPruner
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


class ShareShard:
    def __init__(
        self,
        settings: ShareStateSettings,
        timers: ShardTimers,
        exists: Callable[[SharePartitionKey], bool],
        leader_epoch_of: Callable[[SharePartitionKey], int],
        delete_records: DeleteRecords,
    ) -> None:
        """`exists` says whether the metadata has the partition of a key. If so, `leader_epoch_of` has its epoch."""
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

    def on_unloaded(self) -> None:
        """The shard parks no requests."""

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
        return CoordinatorResult(result, () if record is None else (record,), saw=(key.group_id,))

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
        """A read by a new leader records its epoch, which fences the old leader."""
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
