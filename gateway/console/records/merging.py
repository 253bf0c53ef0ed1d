"""Puts the records of partitions into the order of their times. Pure.

Of each partition records are taken in the order of its offsets, even if their times have another, so that the next page
begins where this one ends.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from gateway.console.records.cursor import Span
from gateway.console.records.shown import Row


class PartitionRows(NamedTuple):
    """What was found in a part of a partition."""

    part: Span
    rows: Sequence[Row]
    """In the order of reading."""
    has_more: bool = False
    """Whether there was more than `rows`, behind them."""


def merge(found: Mapping[int, PartitionRows], count: int, *, is_backwards: bool) -> tuple[list[Row], dict[int, int]]:
    """Returns at most so many rows, and where each partition goes on."""
    taken = dict.fromkeys(found, 0)
    rows: list[Row] = []
    while len(rows) < count:
        heads = [
            (each.rows[taken[partition]].timestamp, partition)
            for partition, each in found.items()
            if taken[partition] < len(each.rows)
        ]
        if not heads:
            break
        _, partition = max(heads) if is_backwards else min(heads)
        rows.append(found[partition].rows[taken[partition]])
        taken[partition] += 1
        if found[partition].has_more and taken[partition] == len(found[partition].rows):
            break  # Its next record might be the next of all.
    return rows, {
        partition: _next(each, taken[partition], is_backwards=is_backwards) for partition, each in found.items()
    }


def _next(found: PartitionRows, taken: int, *, is_backwards: bool) -> int:
    if taken < len(found.rows):
        return found.rows[taken].offset + is_backwards
    if found.has_more:
        return found.rows[-1].offset + (not is_backwards)
    return found.part.limit
