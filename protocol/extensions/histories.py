"""Lets the offsets of a metadata log show which *history* the log belongs to.

The nodes' metadata logs can diverge, for example after disks were restored. The operator then chooses one log with
`barnabas keep-history`. That choice starts a new history: the chosen log jumps to a new range of offsets. The range
depends on how many such choices the cluster has seen, and on which node's log was chosen.

Two logs belong to the same history if their offsets are in the same range. So a quorum member can compare its history
with the leader's by looking at any offset that the leader sends. No message or record needs a new field.
"""

from __future__ import annotations

from typing import Final

HISTORY_OFFSETS: Final = 1 << 40
"""Metadata log offsets are divided into ranges of this size, so that diverged versions of the log (histories) can be
told apart by their ranges.

`barnabas keep-history` chooses between diverged metadata logs, and makes the chosen log's offsets jump to a new range.
A restore from backup also makes the offsets jump, but only by `METADATA_OFFSET_GAP`. A thousand such jumps fit in one
range.
"""
_RANGES_PER_CHOICE: Final = 16


def is_same_history(offset: int, other_offset: int) -> bool:
    return offset // HISTORY_OFFSETS == other_offset // HISTORY_OFFSETS


def count_choices(offset: int) -> int:
    return offset // HISTORY_OFFSETS // _RANGES_PER_CHOICE


def compute_next_start(end_offset: int, node_rank: int) -> int:
    """Returns the offset to which `barnabas keep-history` moves the end of a metadata log.

    Metadata offsets are divided into ranges of size `HISTORY_OFFSETS`, and the log jumps to a later range. The new
    range depends on `node_rank`, the node's position in a list of all nodes. So if the operator runs the command on two
    nodes, their logs jump to different ranges and can be told apart. However, the ranges can be the same if the two
    ranks differ by a multiple of `_RANGES_PER_CHOICE`.
    """
    number = (count_choices(end_offset) + 1) * _RANGES_PER_CHOICE + node_rank % _RANGES_PER_CHOICE
    return number * HISTORY_OFFSETS + end_offset % HISTORY_OFFSETS
