"""Validates the record batches of an offset range, before they are uploaded and when they are read back."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from protocol.records.batch import CURRENT_MAGIC
from protocol.wire import Buffer
from storage.backup.points import Gap
from storage.batch_run import is_complete_run
from storage.damage.batch_chain import BatchChain
from storage.damage.holes import Defect
from storage.files import BytesReader


class CheckedBatches(NamedTuple):
    data: bytes
    """The offset range's intact batches, concatenated."""
    gaps: list[Gap]
    has_all_records: bool
    """Whether every offset outside `gaps` has a record. An offset may have none, for example after compaction.

    The value is also False if any batch has an old message format.
    """


def check_batches(parts: Iterable[Buffer], start_offset: int, end_offset: int) -> CheckedBatches:
    """Returns the intact batches between two offsets, together with the offset ranges that are missing because their
    batches are damaged.

    Each buffer in `parts` must begin with a batch. Batches outside the requested range are left out.
    """
    kept: list[Buffer] = []
    gaps: list[Gap] = []
    next_offset, is_after_damage, has_all = start_offset, False, True
    data = b"".join(parts)
    if is_complete_run(memoryview(data), start_offset, end_offset):
        return CheckedBatches(data, [], True)
    for batch in BatchChain(BytesReader(data), len(data), 0, None).with_holes():
        if isinstance(batch, Defect):
            is_after_damage = True
            continue
        base_offset, last_offset = batch.base_offset, batch.last_offset
        if last_offset < start_offset:
            continue
        if last_offset >= end_offset:
            break
        if base_offset > next_offset:
            if is_after_damage:
                gaps.append(Gap(next_offset, base_offset))
            else:
                has_all = False
        has_all = has_all and batch.magic == CURRENT_MAGIC and batch.records_count == last_offset - base_offset + 1
        kept.append(batch.buffer)
        next_offset, is_after_damage = last_offset + 1, False
    if next_offset < end_offset:
        if is_after_damage:
            gaps.append(Gap(next_offset, end_offset))
        else:
            has_all = False
    return CheckedBatches(b"".join(kept), gaps, has_all)
