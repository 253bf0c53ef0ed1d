"""Raft's view of the log: a summary for the state machine, and the interfaces of the log on disk.

The state machine does no I/O. It emits commands, called effects, and the Raft driver performs them on the log. The
state machine keeps only a `LogOutline` (offsets, epochs, snapshot ids), and updates this outline with each effect. So
the outline describes the log as it will be after the pending effects. After appends, the driver asserts that the
outline matches the real log. Counterparts in Kafka: RaftLog, LeaderEpochFileCache, ValidOffsetAndEpoch.

    Invariants: start_offset <= end_offset; epochs and their start offsets ascend; if start_offset > 0, a snapshot
    covers it.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple, Protocol

from protocol.ids import OffsetAndEpoch

Buffer = bytes | bytearray | memoryview

# The snapshot written by formatting. It has the voters and kraft.version, and is never replicated.
BOOTSTRAP_SNAPSHOT_ID = OffsetAndEpoch(0, 0)


class ValidationKind(Enum):
    VALID = "valid"
    DIVERGING = "diverging"
    SNAPSHOT = "snapshot"


class Validation(NamedTuple):
    """The result of comparing the end of a follower's log with the leader's log.

    `kind` is one of three outcomes:

    - The follower's log matches the leader's.
    - The follower's log has diverged, and `at` is the point of divergence.
    - The follower must fetch a snapshot, and `at` is the snapshot's id.
    """

    kind: ValidationKind
    at: OffsetAndEpoch


class EpochStart(NamedTuple):
    epoch: int
    start_offset: int


FIRST_CHECKSUMS_MAX = 64


@dataclass(slots=True)
class LogOutline:
    """A summary of the log without its records: start and end offsets, leader epochs and snapshot ids.

    `epochs` has each leader epoch with the offset of its first record.
    """

    start_offset: int = 0
    end_offset: int = 0
    epochs: list[EpochStart] = field(default_factory=list)
    snapshots: list[OffsetAndEpoch] = field(default_factory=list)
    first_checksums: dict[int, int] = field(default_factory=dict, compare=False)
    """Maps each recent leader epoch to the CRC of its first batch.

    If most voters are restored from old disks, they can reuse an epoch number when they elect a leader. Two logs then
    have different records under the same epoch number. The CRC reveals this, because the first batch contains the
    leader's id and a timestamp.
    """

    @property
    def latest_snapshot(self) -> OffsetAndEpoch | None:
        return self.snapshots[-1] if self.snapshots else None

    @property
    def earliest_snapshot(self) -> OffsetAndEpoch | None:
        return self.snapshots[0] if self.snapshots else None

    @property
    def last_epoch(self) -> int:
        """The last record's epoch. If the log is empty, this is the latest snapshot's epoch."""
        if self.epochs:
            return self.epochs[-1].epoch
        snapshot = self.latest_snapshot
        if snapshot is None:
            return 0
        assert snapshot.offset == self.start_offset == self.end_offset, self
        return snapshot.epoch

    @property
    def end(self) -> OffsetAndEpoch:
        return OffsetAndEpoch(self.end_offset, self.last_epoch)

    def append(self, epoch: int, base_offset: int, last_offset: int) -> None:
        assert base_offset >= self.end_offset and last_offset >= base_offset, (self, base_offset, last_offset)
        self.assign_epoch(epoch, base_offset)
        self.end_offset = last_offset + 1

    def set_first_checksum(self, epoch: int, checksum: int) -> None:
        self.first_checksums[epoch] = checksum
        if len(self.first_checksums) > FIRST_CHECKSUMS_MAX:
            del self.first_checksums[min(self.first_checksums)]

    def assign_epoch(self, epoch: int, start_offset: int) -> None:
        if not self.epochs or epoch > self.epochs[-1].epoch:
            while self.epochs and self.epochs[-1].start_offset >= start_offset:
                self.epochs.pop()  # nothing was written in that epoch
            self.epochs.append(EpochStart(epoch, start_offset))
        assert epoch == self.epochs[-1].epoch, (self, epoch)

    def end_offset_for_epoch(self, epoch: int) -> OffsetAndEpoch:
        """Returns where the leader epoch `epoch` ends in the log, as (end offset, epoch).

        If the log has no records of that epoch, the result describes the closest earlier epoch. For example, if the log
        has the epochs 3 and 7, asking for epoch 5 returns the end of epoch 3.
        """
        if not self.epochs or epoch > self.epochs[-1].epoch:
            return self.end
        if epoch == self.epochs[-1].epoch:
            found = OffsetAndEpoch(self.end_offset, epoch)
        else:
            index = bisect_right(self.epochs, epoch, key=lambda entry: entry.epoch)
            floor = self.epochs[index - 1].epoch if index else epoch
            found = OffsetAndEpoch(self.epochs[index].start_offset, floor)
        earliest = self.earliest_snapshot
        if earliest is not None and found.offset == earliest.offset and found.epoch == epoch:
            return earliest  # the smallest epoch of the log: the snapshot at its start says which one ended there
        return found

    def validate(self, offset: int, epoch: int, first_checksum: int | None = None) -> Validation:
        """Checks whether another replica's log is a prefix of this log.

        The other log ends at `offset`, and its last record is from `epoch`. `first_checksum` is the CRC of that epoch's
        first batch in the other log, if it is known.
        """
        if self.start_offset == 0 and offset == 0:
            return Validation(ValidationKind.VALID, OffsetAndEpoch(0, 0))
        earliest = self.earliest_snapshot
        if earliest is not None and (
            offset < self.start_offset
            or (offset == self.start_offset and epoch != earliest.epoch)
            or epoch < earliest.epoch
        ):
            return Validation(ValidationKind.SNAPSHOT, self.snapshots[-1])
        end = self.end_offset_for_epoch(epoch)
        if end.epoch != epoch or end.offset < offset:
            return Validation(ValidationKind.DIVERGING, end)
        # An epoch can have had two leaders if most voters went back to old disks. Apache Kafka does not check this.
        previous = self.end_offset_for_epoch(epoch - 1)
        own_checksum = self.first_checksums.get(epoch)
        is_other_election = None not in (first_checksum, own_checksum) and first_checksum != own_checksum
        if is_other_election or self.start_offset < offset <= previous.offset:
            return Validation(ValidationKind.DIVERGING, previous)
        return Validation(ValidationKind.VALID, OffsetAndEpoch(offset, epoch))

    def truncation_offset(self, divergence: OffsetAndEpoch) -> int:
        """Returns the offset to which this follower must truncate its log, after the leader has reported that their
        logs diverge.

        `divergence` comes from the leader's fetch response. It has an epoch, and the offset at which that epoch ends in
        the leader's log. If the epoch ends earlier in this follower's log, the result is that earlier offset.
        """
        if divergence.epoch == 0:
            return min(divergence.offset, self.end_offset)
        local = self.end_offset_for_epoch(divergence.epoch)
        return min(local.offset, divergence.offset) if local.epoch == divergence.epoch else local.offset

    def truncate_to(self, offset: int) -> None:
        assert self.start_offset <= offset <= self.end_offset, (self, offset)
        self.end_offset = offset
        del self.epochs[bisect_left(self.epochs, offset, key=lambda entry: entry.start_offset) :]

    def truncate_to_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        """Updates the outline for a log that drops all its records and continues at the snapshot's end offset."""
        self.start_offset = self.end_offset = snapshot_id.offset
        self.epochs.clear()
        self.first_checksums.clear()
        self.forget_snapshots_before(snapshot_id)

    def add_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        """Adds a snapshot's id to this summary of the log.

        The snapshot is ignored if it ends before the log start offset. This happens if old segments were deleted while
        the snapshot was being written.
        """
        if snapshot_id not in self.snapshots and snapshot_id.offset >= self.start_offset:
            insort(self.snapshots, snapshot_id)

    def advance_start(self, snapshot_id: OffsetAndEpoch) -> None:
        """Updates the outline after everything before the snapshot `snapshot_id` was deleted."""
        assert snapshot_id in self.snapshots and snapshot_id.offset <= self.end_offset, (self, snapshot_id)
        self.start_offset = max(self.start_offset, snapshot_id.offset)
        self.forget_snapshots_before(snapshot_id)
        index = bisect_right(self.epochs, self.start_offset, key=lambda entry: entry.start_offset)
        if index:
            self.epochs[:index] = [EpochStart(self.epochs[index - 1].epoch, self.start_offset)]

    def forget_snapshots_before(self, snapshot_id: OffsetAndEpoch) -> None:
        del self.snapshots[: bisect_left(self.snapshots, snapshot_id)]

    def copy(self) -> LogOutline:
        return LogOutline(self.start_offset, self.end_offset, list(self.epochs), list(self.snapshots))


class LogRange(Protocol):
    """A range of the log's bytes that starts at a batch boundary, and may end within a batch.

    There are two ways to get the bytes. `read_nowait` never blocks, and returns None if it would have to wait for the
    disk. `read` may block, and so may be called in another thread. `read` raises ApiError if the log is damaged.
    """

    @property
    def base_offset(self) -> int:
        """The base offset of the range's first batch. It may be lower than the offset that was requested.

        Reading this property may wait for the disk.
        """
        ...

    def read_nowait(self) -> Buffer | None: ...
    def read(self) -> Buffer: ...


class RawSnapshotWriter(Protocol):
    """A snapshot file that is being written under a temporary name.

    `freeze` makes the file durable and then visible; `close` discards the file if it was not frozen. Both may block on
    the disk and may run in another thread.
    """

    @property
    def snapshot_id(self) -> OffsetAndEpoch: ...
    @property
    def size(self) -> int: ...
    def append(self, data: Buffer) -> None: ...
    def freeze(self) -> None: ...
    def close(self) -> None: ...


class RawSnapshotReader(Protocol):
    """Reads the bytes of a complete snapshot file. `read` may wait for the disk and may run in another thread."""

    @property
    def snapshot_id(self) -> OffsetAndEpoch: ...
    @property
    def size(self) -> int: ...
    def read(self, position: int, max_bytes: int) -> bytes: ...


class NoSpaceError(Exception):
    """An append failed without changing the log, for example because the disk is full. It can be retried."""


class ReplicatedLog(Protocol):
    """The metadata log on disk, as the Raft driver uses it.

    Only the driver calls these methods. Some methods return a function, a log range, or a snapshot reader or writer.
    Other threads may use only these returned objects.

    A write that fails raises StorageError, and the log must not be used after that. An append may also raise
    NoSpaceError, and can then be retried.
    """

    def outline(self) -> LogOutline:
        """Returns a new summary of the log on disk: its offsets, leader epochs and snapshot ids."""
        ...

    @property
    def start_offset(self) -> int: ...

    @property
    def end_offset(self) -> int: ...

    @property
    def latest_snapshot_id(self) -> OffsetAndEpoch | None: ...

    @property
    def size(self) -> int:
        """The total size of the segments in bytes."""
        ...

    def append_as_leader(self, batches: Buffer, epoch: int) -> None:
        """Appends batches whose offsets and leader epoch are already filled in."""
        ...

    def append_as_follower(self, batches: Sequence[Buffer], epoch: int) -> None:
        """Appends batches fetched from the leader. No batch may have an epoch later than `epoch`."""
        ...

    def read(self, start_offset: int, max_bytes: int, end_offset: int) -> LogRange:
        """Reads the log up to `end_offset`, beginning with the batch that contains `start_offset`.

        The result is limited to `max_bytes`, but has at least one batch.
        """
        ...

    def truncate_to(self, offset: int) -> None: ...

    def truncate_to_snapshot(self, snapshot_id: OffsetAndEpoch) -> None: ...

    def begin_sync(self) -> Callable[[], None]:
        """Returns a function that syncs everything appended before this call.

        The function may run in any thread, but only one such function may run at a time.
        """
        ...

    def end_sync(self) -> None:
        """Records that the sync returned by `begin_sync` has succeeded."""
        ...

    def sync_files(self) -> Callable[[], None]:
        """Returns a function that makes the log's current content durable.

        The function may run in any thread, even during a sync from `begin_sync`.
        """
        ...

    def advance_high_watermark(self, offset: int) -> None: ...

    def store_committed_offset(self, offset: int) -> None:
        """Stores the committed offset in a file, but does not sync that file.

        The log's records below `offset` must be committed and already synced, because a restarted node assumes that
        they are.
        """
        ...

    def take_committed_sync(self) -> Callable[[], None] | None:
        """Returns a function that syncs the file in which the committed offset is stored, or None if no sync is needed.

        A sync is needed only if the committed offset has advanced past a record that changes metadata. The function may
        run in any thread.
        """
        ...

    def release_idle_end(self, offset: int) -> bool:
        """Tries to prepare the log for dropping committed records, by a truncation to `offset`. Returns whether the
        truncation may go ahead.

        Such a truncation is needed when a new leader lacks the records from `offset` on. It is allowed only if all
        these records are readable and change no metadata (NoOpRecords, for example). In that case, this method lowers
        the stored committed offset to `offset`, and deletes the snapshots that end after `offset`. This method blocks
        on the disk.
        """
        ...

    def create_snapshot(self, snapshot_id: OffsetAndEpoch) -> RawSnapshotWriter: ...

    def add_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        """Registers a snapshot whose file is complete and durable."""
        ...

    def open_snapshot(self, snapshot_id: OffsetAndEpoch) -> RawSnapshotReader | None: ...

    def snapshot_to_keep(self, now_ms: int) -> OffsetAndEpoch | None:
        """Returns the oldest snapshot that retention must keep. Everything before that snapshot may be deleted.

        Returns None if nothing is due for deletion.
        """
        ...

    def delete_before(self, snapshot_id: OffsetAndEpoch) -> None:
        """Drops the segments and snapshots that lie entirely before the snapshot `snapshot_id`.

        Their files stay on disk until the function from `take_deletions` runs.
        """
        ...

    def take_deletions(self, now_ms: int) -> Callable[[], None] | None:
        """Returns a function that deletes the files of dropped segments and snapshots, or None if no file is due for
        deletion.

        The function deletes only files that no read can still be using, and may run in any thread.
        """
        ...

    def close(self) -> None:
        """Syncs and closes the log. This may wait for the disk."""
        ...

    def abandon(self) -> None:
        """Closes the log after a failure. Nothing more is written."""
        ...
