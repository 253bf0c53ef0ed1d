"""Tells from a metadata offset which `barnabas keep-history` it follows.

That command continues the kept log in a new range of offsets. The range identifies the choice: how many there have
been, and whose log was kept. So a member recognizes another history from any offset that its leader names, and no
message or record needs a new field.
"""

from __future__ import annotations

from typing import Final

HISTORY_OFFSETS: Final = 1 << 40
"""The size of a range. It has room for a thousand restores."""
_RANGES_PER_CHOICE: Final = 16


def is_same_history(offset: int, other_offset: int) -> bool:
    return offset // HISTORY_OFFSETS == other_offset // HISTORY_OFFSETS


def count_choices(offset: int) -> int:
    return offset // HISTORY_OFFSETS // _RANGES_PER_CHOICE


def compute_next_start(end_offset: int, node_rank: int) -> int:
    """Returns where a log continues once it is chosen. Two nodes that each keep their own get different ranges."""
    number = (count_choices(end_offset) + 1) * _RANGES_PER_CHOICE + node_rank % _RANGES_PER_CHOICE
    return number * HISTORY_OFFSETS + end_offset % HISTORY_OFFSETS
