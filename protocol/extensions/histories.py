"""Derives from a metadata offset which run of `barnabas keep-history` the log descends from.

That command resolves diverged metadata logs, and continues the kept log in a new range of offsets. The range encodes
how often the command has been used, and whose log was kept. So a quorum member recognizes a different history from any
offset that its leader sends, and no message or record needs a new field.
"""

from __future__ import annotations

from typing import Final

HISTORY_OFFSETS: Final = 1 << 40
"""The number of metadata offsets reserved for each history. It leaves room for a thousand restores."""
_RANGES_PER_CHOICE: Final = 16


def is_same_history(offset: int, other_offset: int) -> bool:
    return offset // HISTORY_OFFSETS == other_offset // HISTORY_OFFSETS


def count_choices(offset: int) -> int:
    return offset // HISTORY_OFFSETS // _RANGES_PER_CHOICE


def compute_next_start(end_offset: int, node_rank: int) -> int:
    """Returns the offset at which a metadata log continues after `barnabas keep-history` has chosen it.

    If two nodes each keep their own log, they get different offset ranges.
    """
    number = (count_choices(end_offset) + 1) * _RANGES_PER_CHOICE + node_rank % _RANGES_PER_CHOICE
    return number * HISTORY_OFFSETS + end_offset % HISTORY_OFFSETS
