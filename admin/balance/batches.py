"""Chooses the moves that run at the same time. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final

from admin.balance.layout import Moves

PARTITIONS_MAX: Final = 200
"""Limits the work that one batch causes for the controller, and the length of the throttle settings."""
SMALL_BYTES: Final = 1_000_000
"""A smaller partition is copied by one fetch, so it does not count against a broker's limit."""


def next_batch(moves: Moves, free_bytes: Mapping[tuple[int, str], float], per_broker: int) -> Moves:
    """Returns moves whose copies fit into the directories now, with at most `per_broker` for each receiving broker.

    The smallest go first. A batch then has similar sizes, so it seldom waits for one large copy, and most partitions
    of a dead broker are safe again early.
    """
    free = dict(free_bytes)
    copies: Counter[int] = Counter()
    batch: Moves = {}
    for partition, move in sorted(moves.items(), key=lambda item: item[1].size):
        targets = move.directories.items()
        if all(copies[broker] < per_broker and move.size <= free.get((broker, path), -1) for broker, path in targets):
            batch[partition] = move
            for broker, path in targets:
                copies[broker] += move.size >= SMALL_BYTES
                free[broker, path] -= move.size
            if len(batch) == PARTITIONS_MAX:
                break
    return batch
