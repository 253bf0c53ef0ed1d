"""Checks the batches of a range, before its upload and when it is read back. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, pairwise
from typing import NamedTuple, cast

from protocol.records.batch import CURRENT_MAGIC, RecordBatch
from protocol.wire import Buffer
from storage.backup.points import Gap
from storage.batch_chain import BatchChain
from storage.files import File
from storage.remote.jobs import BytesReader


class CheckedBatches(NamedTuple):
    data: bytes
    """The intact batches of the range."""
    gaps: list[Gap]
    has_all_records: bool
    """Whether there is a record for every offset outside of the gaps."""


def check_batches(parts: Iterable[Buffer], start_offset: int, end_offset: int) -> CheckedBatches:
    """Each part begins with a batch. Intact batches before and after the offsets are left out."""
    kept: list[Buffer] = []
    gaps: list[Gap] = []
    next_offset, epoch, is_after_damage, has_all = start_offset, -1, False, True
    for batch, following in pairwise(chain(*map(_batches, parts), (None,))):
        if batch is None or not _has_right_epoch(batch, epoch, following):
            is_after_damage = True
            continue
        base_offset, last_offset = batch.base_offset, batch.last_offset
        if last_offset < start_offset:
            continue
        if last_offset >= end_offset:
            if base_offset == next_offset:
                break
            # An offset that is wrong in the last batch of a part shows only in the next part.
            is_after_damage |= following is not None and following.base_offset <= last_offset
            continue
        if kept and base_offset < next_offset:
            is_after_damage = True
            continue
        if base_offset > next_offset:
            if is_after_damage:
                gaps.append(Gap(next_offset, base_offset))
            else:
                has_all = False
        has_all = has_all and batch.magic == CURRENT_MAGIC and batch.records_count == last_offset - base_offset + 1
        kept.append(batch.buffer)
        next_offset, epoch, is_after_damage = last_offset + 1, batch.partition_leader_epoch, False
    if next_offset < end_offset:
        if is_after_damage:
            gaps.append(Gap(next_offset, end_offset))
        else:
            has_all = False
    return CheckedBatches(b"".join(kept), gaps, has_all)


def _has_right_epoch(batch: RecordBatch, previous_epoch: int, following: RecordBatch | None) -> bool:
    """No checksum covers the leader epoch, but it never decreases."""
    epoch = batch.partition_leader_epoch
    if epoch == previous_epoch:
        return True
    is_too_high = following is not None and max(previous_epoch, 0) <= following.partition_leader_epoch < epoch
    return not (is_too_high or 0 <= epoch < previous_epoch)


def _batches(part: Buffer) -> Iterator[RecordBatch | None]:
    """Yields None for damage."""
    found = BatchChain(cast(File, BytesReader(part)), len(part), 0, None)
    return (each if isinstance(each, RecordBatch) else None for each in found)
