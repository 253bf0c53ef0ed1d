"""Describes the *unconfirmed tail* of a log: final batches that crash recovery has kept, although their offsets or
leader epochs may be damaged.

No checksum covers those two fields. A wrong value is normally revealed by the next batch, but the last batch has no
next one. So a log has an unconfirmed tail in these cases:

- The last batch follows an offset gap, or begins a new epoch. Compaction or an election can cause that, but so can a
  flipped bit. The tail is that batch.
- Two unsynced batches have epochs that are out of order, and either epoch may be the wrong one. The tail reaches from
  these batches to the end of the log.

Recovery keeps the tail, because it may be the only copy of these records. A follower compares its tail with the
leader's log, and replaces the tail if they differ.
"""

from __future__ import annotations

from typing import NamedTuple

from protocol.errors import DecodeError
from protocol.records.batch import iter_batches
from protocol.wire import Buffer


class UnconfirmedTail(NamedTuple):
    previous_end: int
    """The offset after the last trusted batch. The batches that follow may have a damaged offset or leader epoch."""
    base_offset: int
    next_offset: int
    leader_epoch: int
    crc: int
    is_out_of_order: bool = False

    @property
    def gap(self) -> int:
        return self.base_offset - self.previous_end

    @property
    def is_suspect(self) -> bool:
        """Whether the log's last batches are probably damaged: they follow an offset gap, or their leader epochs are
        out of order.

        A new leader epoch alone is no sign of damage, because every election begins a new epoch.
        """
        return self.gap > 0 or self.is_out_of_order

    def matches(self, records: Buffer) -> bool | None:
        """Whether the unconfirmed batches at the end of the follower's log match the leader's log. If so, the follower
        can keep them.

        `records` are the leader's batches from `previous_end` on. Returns None if `records` is empty or damaged,
        because no decision is possible then.
        """
        try:
            batches = list(iter_batches(records, partial_tail=True))
        except DecodeError:
            return None
        if not batches or not (first := batches[0]).is_valid_crc() or first.partition_leader_epoch < 0:
            return None
        if self.is_out_of_order:
            return False
        if first.base_offset >= self.next_offset:
            return True  # The leader has compacted it away.
        if not self.gap or first.base_offset == self.base_offset:
            # The usual check for divergence finds an epoch that is too low.
            return first.partition_leader_epoch >= self.leader_epoch
        # A less compacted leader has other batches in a real gap.
        own = self.base_offset, self.crc
        return first.crc != self.crc and any((each.base_offset, each.crc) == own for each in batches)
