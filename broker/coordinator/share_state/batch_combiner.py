"""Combines state batches that may overlap into the fewest disjoint ones.

Where batches overlap, the higher delivery count wins, and then the higher state. So the order of the batches does not
matter. Counterpart: PersisterStateBatchCombiner.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable

from broker.coordinator.share_state.values import StateBatch


def combine_batches(batches: Iterable[StateBatch], start_offset: int) -> list[StateBatch]:
    """Returns the state of the offsets from `start_offset` on, in order."""
    coming = sorted((each for each in batches if each.last_offset >= start_offset), reverse=True)
    begun: list[tuple[int, int, int]] = []  # a heap with the winner on top: -count, -state, last offset
    result: list[StateBatch] = []
    offset = start_offset
    while coming or begun:
        if not begun:
            offset = max(offset, coming[-1].first_offset)
        while coming and coming[-1].first_offset <= offset:
            batch = coming.pop()
            heapq.heappush(begun, (-batch.delivery_count, -batch.delivery_state, batch.last_offset))
        while begun and begun[0][2] < offset:
            heapq.heappop(begun)
        if begun:
            count, state, last_offset = begun[0]
            if coming:
                last_offset = min(last_offset, coming[-1].first_offset - 1)
            _append(result, StateBatch(offset, last_offset, -state, -count))
            offset = last_offset + 1
    return result


def _append(batches: list[StateBatch], batch: StateBatch) -> None:
    if batches and batches[-1].last_offset + 1 == batch.first_offset and batches[-1][2:] == batch[2:]:
        batches[-1] = batches[-1]._replace(last_offset=batch.last_offset)
    else:
        batches.append(batch)
