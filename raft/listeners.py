"""Delivers the committed metadata log and leader changes, in order, to the *listeners* that consume them.

A new listener gets the latest snapshot, then the log from the snapshot's end to the high watermark, and then each later
commit.

A listener usually learns of a leader change at once. But if this node has become the leader, the listener must see all
records of earlier epochs before the notification. So the listener is notified only after it has read the new epoch's
first record.

If this node appended a batch itself, listeners get the original record objects. Any other batch is read from the log
and decoded lazily, record by record. That keeps a large batch from blocking the event loop. Counterparts in Kafka:
RaftClient.Listener, ListenerContext, BatchReader.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from typing import Protocol, overload

import msgspec

from protocol.errors import DecodeError
from protocol.ids import OffsetAndEpoch
from protocol.records.batch import RecordBatch, iter_batches
from protocol.schema import Message
from raft.events import ChangeLeader
from raft.log import BOOTSTRAP_SNAPSHOT_ID, Buffer
from raft.records import ControlRecord, control_records, data_records
from raft.snapshots import LoadedSnapshot

READ_SIZE_BYTES = 256 * 1024
SLICE_S = 0.002
TAIL_BATCHES_MAX = 1024

VersionedRecord = tuple[Message, int]


class LazyRecords(Sequence[VersionedRecord]):
    """The records of a batch, which are decoded anew each time the sequence is iterated. Iterating raises DecodeError
    at a record of an unknown type.
    """

    __slots__ = ("_batch",)

    def __init__(self, batch: RecordBatch) -> None:
        self._batch = batch

    def __len__(self) -> int:
        return self._batch.records_count

    def __iter__(self) -> Iterator[VersionedRecord]:
        return data_records(self._batch)

    @overload
    def __getitem__(self, index: int) -> VersionedRecord: ...
    @overload
    def __getitem__(self, index: slice) -> Sequence[VersionedRecord]: ...
    def __getitem__(self, index: int | slice) -> VersionedRecord | Sequence[VersionedRecord]:
        return list(self)[index]


class CommittedBatch(msgspec.Struct, frozen=True):
    """One committed batch of the metadata log. It has either metadata records or Raft's control records, never both."""

    base_offset: int
    last_offset: int
    epoch: int
    append_timestamp: int
    size_bytes: int
    records: Sequence[VersionedRecord] = ()
    control_records: Sequence[ControlRecord] = ()


def committed_batch(batch: RecordBatch, records: Sequence[VersionedRecord] | None = None) -> CommittedBatch:
    """Converts a batch of the metadata log to a `CommittedBatch`.

    If the caller still has the record objects from which the batch was built, it passes them as `records`. That saves
    decoding them.
    """
    is_control = batch.is_control
    return CommittedBatch(
        batch.base_offset,
        batch.last_offset,
        batch.partition_leader_epoch,
        batch.max_timestamp,
        batch.size,
        () if is_control else LazyRecords(batch) if records is None else records,
        control_records(batch) if is_control else (),
    )


class Listener(Protocol):
    """A consumer of the committed metadata log.

    Its methods are called on the event loop, so they must return quickly and queue any slow work.
    """

    def on_commit(self, batch: CommittedBatch) -> None: ...

    def on_load_snapshot(self, snapshot: LoadedSnapshot) -> None:
        """Replaces the listener's whole state with the content of the snapshot."""
        ...

    def on_leader_change(self, leader_id: int | None, epoch: int) -> None: ...


class CommittedLog(Protocol):
    """The view of the committed log that a `ListenerContext` reads from. `RaftDriver` implements it."""

    @property
    def committed_offset(self) -> int: ...
    @property
    def log_start_offset(self) -> int: ...
    @property
    def latest_snapshot_id(self) -> OffsetAndEpoch | None: ...
    def appended(self, base_offset: int) -> CommittedBatch | None: ...
    def monotonic(self) -> float: ...
    async def read_committed(self, offset: int, max_bytes: int) -> Buffer: ...
    async def load_snapshot(self, snapshot_id: OffsetAndEpoch) -> LoadedSnapshot | None: ...


class BatchCache:
    """Caches the newest batches that this node has appended as leader, by base offset.

    Listeners then need not read these batches from the log and decode them.
    """

    def __init__(self) -> None:
        self._batches: dict[int, CommittedBatch] = {}

    def add(self, batch: CommittedBatch) -> None:
        self._batches[batch.base_offset] = batch
        if len(self._batches) > TAIL_BATCHES_MAX:
            del self._batches[next(iter(self._batches))]

    def get(self, base_offset: int) -> CommittedBatch | None:
        return self._batches.get(base_offset)

    def forget_before(self, offset: int) -> None:
        while self._batches and next(iter(self._batches.values())).last_offset < offset:
            del self._batches[next(iter(self._batches))]

    def clear(self) -> None:
        self._batches.clear()


class ListenerContext:
    """Delivers snapshots, committed batches and leader changes to one listener, in a separate asyncio task."""

    def __init__(
        self,
        listener: Listener,
        source: CommittedLog,
        leader: ChangeLeader | None,
        on_fault: Callable[[Exception], None],
    ) -> None:
        self._listener = listener
        self._source = source
        self._leader = leader
        self._on_fault = on_fault
        self._wake = asyncio.Event()
        self._wake.set()
        self._slice_end_s = 0.0
        self.next_offset = -1  # nothing yet
        self.task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self.task = asyncio.get_running_loop().create_task(self._run())

    def wake(self) -> None:
        self._wake.set()

    def change_leader(self, leader: ChangeLeader) -> None:
        self._leader = leader
        self._wake.set()

    async def close(self) -> None:
        if self.task is not None:
            self.task.cancel()
            await asyncio.wait([self.task])

    @property
    def is_idle(self) -> bool:
        """Whether everything has been delivered to the listener."""
        return not self._wake.is_set() and not self._has_updates

    @property
    def _has_updates(self) -> bool:
        return self.next_offset < self._source.committed_offset or (
            self._leader is not None and self._may_notify_leader
        )

    async def _run(self) -> None:
        try:
            while True:
                await self._wake.wait()
                self._wake.clear()
                self._slice_end_s = self._source.monotonic() + SLICE_S
                await self._advance()
        except asyncio.CancelledError:
            raise
        except Exception as fault:
            self._on_fault(fault)

    async def _advance(self) -> None:
        self._notify_leader()
        while self.next_offset < self._source.committed_offset:
            if not await self._load_snapshot():
                await self._deliver_batches()
            self._notify_leader()

    @property
    def _may_notify_leader(self) -> bool:
        leader = self._leader
        return leader is not None and (leader.start_offset is None or self.next_offset > leader.start_offset)

    def _notify_leader(self) -> None:
        leader = self._leader
        if leader is not None and self._may_notify_leader:
            self._leader = None
            self._listener.on_leader_change(leader.leader_id, leader.epoch)

    async def _load_snapshot(self) -> bool:
        """Moves the listener's read position to an offset that the log has. Returns False if no move is needed.

        A move is needed if the listener is new, or if its next record has been deleted from the log. The listener then
        gets the latest snapshot, and continues after that snapshot. If there is no snapshot, the listener starts at
        offset 0.
        """
        if self.next_offset >= max(0, self._source.log_start_offset):
            return False
        snapshot_id = self._source.latest_snapshot_id
        if snapshot_id is None or snapshot_id == BOOTSTRAP_SNAPSHOT_ID:
            # The bootstrap snapshot is only for Raft itself.
            assert self._source.log_start_offset == 0, "the log's start is gone and no snapshot covers it"
            self.next_offset = 0
            return True
        snapshot = await self._source.load_snapshot(snapshot_id)
        if snapshot is not None:  # None if a newer snapshot has replaced it meanwhile
            self.next_offset = snapshot_id.offset
            self._listener.on_load_snapshot(snapshot)
        return True

    async def _deliver_batches(self) -> None:
        batch = self._source.appended(self.next_offset)
        if batch is not None and batch.last_offset < self._source.committed_offset:
            self._deliver(batch)
            await self._maybe_pause()
            return
        for read in self._intact(await self._source.read_committed(self.next_offset, READ_SIZE_BYTES)):
            if read.last_offset >= self.next_offset:
                self._deliver(committed_batch(read))
                self._notify_leader()
                await self._maybe_pause()

    def _deliver(self, batch: CommittedBatch) -> None:
        assert batch.base_offset == self.next_offset, (batch, self.next_offset)
        self.next_offset = batch.last_offset + 1
        self._listener.on_commit(batch)

    def _intact(self, records: Buffer) -> Iterator[RecordBatch]:
        """Yields the batches in `records`, checking each CRC.

        Raises DecodeError at a corrupt batch, because committed records must never be skipped.
        """
        for batch in iter_batches(memoryview(records), partial_tail=True):
            if not batch.is_valid_crc():
                raise DecodeError(f"the committed batch at offset {batch.base_offset} is damaged")
            yield batch

    async def _maybe_pause(self) -> None:
        if self._source.monotonic() >= self._slice_end_s:
            await asyncio.sleep(0)
            self._slice_end_s = self._source.monotonic() + SLICE_S
