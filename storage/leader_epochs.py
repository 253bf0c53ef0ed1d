"""The leader epoch cache of one log: (epoch, start offset) pairs, both ascending.

The cache lets followers truncate their logs, and lets consumers detect a truncation (KIP-101, KIP-279, KIP-320). An
epoch ends where the next one starts. The last epoch ends at the log's end. The start of the first entry moves up with
the log start offset.

This module does no I/O. If the entries are `dirty`, the next flush writes them to `leader-epoch-checkpoint` before it
advances the recovery point (flush.py). So all entries below the recovery point are on disk, and recovery rebuilds the
later ones from the batches. Kafka's counterpart: LeaderEpochFileCache, which syncs the file at every new epoch instead,
on the thread that appends.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from operator import itemgetter
from typing import Final

from protocol.ids import OffsetAndEpoch
from protocol.records.crc import crc32c
from storage.checkpoints import EpochEntry, encode_leader_epochs

UNDEFINED_EPOCH: Final = -1
UNDEFINED_OFFSET: Final = -1


class LeaderEpochs:
    __slots__ = ("_changes", "_epochs", "_snapshot", "_start_offsets", "dirty", "latest")

    def __init__(self, entries: Iterable[EpochEntry] = ()) -> None:
        self._epochs: list[int] = []
        self._start_offsets: list[int] = []
        self._changes = 0
        self._snapshot: tuple[int, Sequence[tuple[int, int]]] = (-1, ())
        self.latest: int = UNDEFINED_EPOCH
        """The latest leader epoch, or -1 if there is none. Every append compares its own epoch with this value."""
        for epoch, start_offset in entries:
            self.assign(epoch, start_offset)
        self.dirty: bool = False

    @property
    def entries(self) -> list[EpochEntry]:
        return [EpochEntry(*entry) for entry in zip(self._epochs, self._start_offsets, strict=True)]

    def snapshot(self) -> Sequence[tuple[int, int]]:
        """Returns the (epoch, start offset) pairs.

        The list is cached until the next change, and this method may be called while another thread is making a change.
        """
        changes = self._changes
        built_at, entries = self._snapshot
        if built_at != changes:
            entries = list(zip(self._epochs, self._start_offsets, strict=False))
            self._snapshot = changes, entries
        return entries

    def copy_range(self, start_offset: int, end_offset: int) -> LeaderEpochs:
        """Returns a copy of the epochs that cover an offset range, plus one epoch on each side. Safe on any thread."""
        entries = self.snapshot()
        first, stop = (bisect_right(entries, offset, key=itemgetter(1)) for offset in (start_offset, end_offset))
        return LeaderEpochs(EpochEntry(*each) for each in entries[max(first - 2, 0) : stop + 1])

    def checksum(self) -> int:
        return crc32c(encode_leader_epochs(self.entries))

    def assign(self, epoch: int, start_offset: int) -> bool:
        """Records that the leader epoch `epoch` starts at `start_offset`, and drops conflicting entries. Returns
        whether anything changed.
        """
        assert epoch >= 0 and start_offset >= 0, (epoch, start_offset)
        epochs, start_offsets = self._epochs, self._start_offsets
        if epochs and epoch == epochs[-1] and start_offset >= start_offsets[-1]:
            return False
        keep = min(bisect_left(epochs, epoch), bisect_left(start_offsets, start_offset))
        del epochs[keep:], start_offsets[keep:]
        epochs.append(epoch)
        start_offsets.append(start_offset)
        self._on_change()
        return True

    def lower_start(self, epoch: int, offset: int) -> None:
        """Moves the start offset of `epoch` back to `offset`, which shortens the previous epoch.

        `offset` must be above the previous epoch's start offset, and below the current start offset of `epoch`.
        Otherwise this does nothing.
        """
        slot = bisect_right(self._start_offsets, offset)
        if 0 < slot < len(self._epochs) and self._epochs[slot] == epoch and self._start_offsets[slot - 1] < offset:
            self._start_offsets[slot] = offset
            self._on_change()

    def end_offset_for(self, epoch: int, log_end_offset: int) -> OffsetAndEpoch:
        """Returns where a leader epoch ends, for an OffsetsForLeaderEpoch response. Returns (-1, -1) if that is
        unknown.

        If the log does not have `epoch`, the closest earlier epoch is used. For example, suppose that epoch 2 starts at
        offset 0, and epoch 5 at offset 100. The result for epoch 4 is then offset 100 with epoch 2.
        """
        epochs = self._epochs
        if epoch == UNDEFINED_EPOCH:
            return OffsetAndEpoch(UNDEFINED_OFFSET, UNDEFINED_EPOCH)
        if epochs and epoch == epochs[-1]:
            return OffsetAndEpoch(log_end_offset, epoch)
        slot = bisect_right(epochs, epoch)
        if slot == len(epochs):
            return OffsetAndEpoch(UNDEFINED_OFFSET, UNDEFINED_EPOCH)
        # If the epoch is below the first known one, its data is gone, and the follower starts where the log does.
        return OffsetAndEpoch(self._start_offsets[slot], epochs[slot - 1] if slot else epoch)

    def contradict(self, offset: int, epoch: int) -> bool:
        """Whether the cache assigns the offset to a leader epoch other than `epoch`."""
        return self.epoch_for_offset(offset) not in (None, epoch)

    def epoch_for_offset(self, offset: int) -> int | None:
        slot = bisect_right(self._start_offsets, offset)
        return self._epochs[slot - 1] if slot else None

    def truncate_from_end(self, end_offset: int) -> None:
        """Forgets the epochs that start at or after `end_offset`, the log's new end."""
        keep = bisect_left(self._start_offsets, end_offset)
        if keep < len(self._epochs):
            del self._epochs[keep:], self._start_offsets[keep:]
            self._on_change()

    def truncate_from_start(self, start_offset: int) -> None:
        """Drops the epochs that end before `start_offset`, the new log start offset.

        The start of the epoch that contains `start_offset` moves up to that offset.
        """
        slot = bisect_right(self._start_offsets, start_offset) - 1
        if slot < 0 or (slot == 0 and self._start_offsets[0] == start_offset):
            return
        del self._epochs[:slot], self._start_offsets[:slot]
        self._start_offsets[0] = start_offset
        self._on_change()

    def clear(self) -> None:
        if self._epochs:
            self._epochs.clear()
            self._start_offsets.clear()
            self._on_change()

    @property
    def earliest(self) -> EpochEntry | None:
        return EpochEntry(self._epochs[0], self._start_offsets[0]) if self._epochs else None

    def begin_before(self, offset: int) -> bool:
        return bool(self._start_offsets) and self._start_offsets[0] < offset

    @property
    def previous(self) -> int | None:
        """The log's second-latest leader epoch, or None if the log has fewer than two epochs."""
        return self._epochs[-2] if len(self._epochs) > 1 else None

    def _on_change(self) -> None:
        self.latest = self._epochs[-1] if self._epochs else UNDEFINED_EPOCH
        self.dirty = True
        self._changes += 1

    def __len__(self) -> int:
        return len(self._epochs)
