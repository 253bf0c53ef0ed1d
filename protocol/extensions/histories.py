"""Encodes in metadata offsets which *history* a metadata log belongs to.

Metadata logs can diverge, for example after disks were restored. `barnabas keep-history` resolves that by choosing one
log, and each such choice starts a new history. The chosen log continues in a new range of offsets. The range encodes
how often the command has been used, and whose log was kept.

So any offset that the leader sends shows a quorum member whether the leader's history differs from the member's own. No
message or record needs a new field.
"""

from __future__ import annotations

from typing import Final

HISTORY_OFFSETS: Final = 1 << 40
"""The size of one range of metadata log offsets.

Each run of `barnabas keep-history`, which chooses between diverged metadata logs, moves the chosen log to a new range.
One range is large enough for a thousand restores from backup.
"""
_RANGES_PER_CHOICE: Final = 16


def is_same_history(offset: int, other_offset: int) -> bool:
    return offset // HISTORY_OFFSETS == other_offset // HISTORY_OFFSETS


def count_choices(offset: int) -> int:
    return offset // HISTORY_OFFSETS // _RANGES_PER_CHOICE


def compute_next_start(end_offset: int, node_rank: int) -> int:
    """Returns the offset at which a metadata log continues after the operator has chosen it among diverged logs, with
    `barnabas keep-history`.

    The operator might run the command on two nodes, so that each keeps its own log. The two nodes have different values
    of `node_rank`, so their logs continue in different offset ranges, and can be told apart.
    """
    number = (count_choices(end_offset) + 1) * _RANGES_PER_CHOICE + node_rank % _RANGES_PER_CHOICE
    return number * HISTORY_OFFSETS + end_offset % HISTORY_OFFSETS
