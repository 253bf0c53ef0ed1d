"""Encodes in metadata offsets which *history* a metadata log belongs to.

Metadata logs can diverge, for example after disks were restored. `barnabas keep-history` resolves that by choosing one
log, and each such choice starts a new history. The chosen log continues in a new range of offsets. The range encodes
how often the command has been used, and whose log was kept.

So a quorum member can tell from any offset that its leader sends whether the leader has another history. No message or
record needs a new field.
"""

from __future__ import annotations

from typing import Final

HISTORY_OFFSETS: Final = 1 << 40
"""The size of the offset range that the metadata log gets after each `barnabas keep-history`.

It leaves room for a thousand restores.
"""
_RANGES_PER_CHOICE: Final = 16


def is_same_history(offset: int, other_offset: int) -> bool:
    return offset // HISTORY_OFFSETS == other_offset // HISTORY_OFFSETS


def count_choices(offset: int) -> int:
    return offset // HISTORY_OFFSETS // _RANGES_PER_CHOICE


def compute_next_start(end_offset: int, node_rank: int) -> int:
    """Returns the offset at which a metadata log continues after `barnabas keep-history` has chosen it.

    If the command is run on two nodes, so that each keeps its own log, `node_rank` gives them different offset ranges.
    """
    number = (count_choices(end_offset) + 1) * _RANGES_PER_CHOICE + node_rank % _RANGES_PER_CHOICE
    return number * HISTORY_OFFSETS + end_offset % HISTORY_OFFSETS
