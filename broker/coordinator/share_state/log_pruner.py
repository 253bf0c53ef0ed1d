"""Keeps the log of a shard short. `__share_group_state` is not compacted, because updates build on each other.

All records before the oldest snapshot that is still needed can be deleted. A share partition without traffic would keep
that snapshot old forever, so it gets a new one periodically. The state of deleted topics gets a tombstone.
Counterparts: ShareCoordinatorOffsetsManager, snapshotColdPartitions and maybeCleanupShareState of the shard.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, TypeAlias

from msgspec.structs import replace

from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from broker.coordinator.runtime.sweep import Sweep
from broker.coordinator.share_state.settings import ShareStateSettings
from broker.coordinator.share_state.stored_state import StoredStates, snapshot_record, tombstone
from broker.coordinator.share_state.values import SharePartitionKey
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode

DeleteRecords: TypeAlias = Callable[[int, int], bool]
"""Takes the new start offset of the log, and the offset below which records must be on disk for that. Returns False if
they are not there yet."""

SYNC_WAIT_MS: Final = 1000
_SWEEP: Final = ("share-sweep",)
_PRUNE: Final = ("share-prune",)
_DELETE: Final = ("share-delete-records",)


class LogPruner:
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
        """The end of the log at the last sweep."""
        self._pruned_offset = 0
        self._is_sweeping = False
        self._is_sweep_due = False

    def start(self) -> None:
        """It prunes at once, because a crash may have put the start of the log back."""
        self.sweep_soon()
        self._timers.schedule(_PRUNE, 0, self._prune)

    def on_write(self) -> None:
        if self.end_offset - self._swept_offset >= self._records_max:
            self.sweep_soon()

    @property
    def _records_max(self) -> int:
        """It grows with the number of keys, so that snapshots stay a small part of the log."""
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
