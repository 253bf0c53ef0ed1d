"""The last batch that recovery has found, if it follows a gap or begins a leader epoch.

No checksum covers a batch's offset and epoch, and no later batch confirms these. Compaction and elections leave the
same bytes as damage does, so recovery keeps the batch, and a follower compares it with the leader's log.
"""

from __future__ import annotations

from typing import NamedTuple

from protocol.errors import DecodeError
from protocol.records.batch import iter_batches
from protocol.wire import Buffer


class UnconfirmedBatch(NamedTuple):
    previous_end: int
    """The offset after the batch before it."""
    base_offset: int
    next_offset: int
    leader_epoch: int
    crc: int

    @property
    def gap(self) -> int:
        return self.base_offset - self.previous_end

    def matches(self, records: Buffer) -> bool | None:
        """Compares the batch with the leader's records from `previous_end` on. Returns None if those are damaged."""
        try:
            batches = list(iter_batches(records, partial_tail=True))
        except DecodeError:
            return None
        if not batches or not (first := batches[0]).is_valid_crc():
            return None
        if first.base_offset >= self.next_offset:
            return True  # The leader has compacted it away.
        if not self.gap or first.base_offset == self.base_offset:
            # The usual check for divergence finds an epoch that is too low.
            return first.partition_leader_epoch >= self.leader_epoch
        # A less compacted leader has other batches in a real gap.
        own = self.base_offset, self.crc
        return first.crc != self.crc and any((each.base_offset, each.crc) == own for each in batches)
