"""Decides which offset ranges to upload again although they are already in the backup.

There are three reasons, in order of priority:

1. to repair damage;
2. to merge small ranges (consolidation);
3. to remove deleted records from the store (erasure).
"""

from __future__ import annotations

import logging
from collections.abc import Generator, Mapping
from typing import Final

from broker.backup.consolidation import begin_consolidation, budget_for
from broker.backup.draft import Draft
from broker.backup.erasure import Erasure
from broker.backup.messages import Position, Span
from broker.backup.rewriting import Logs, RewritePass, runs_of
from storage.backup.points import POINTS, PartitionKey, Range

REPAIR_BYTES_PER_POINT: Final = 1 << 30
ERASURE_ROUNDS: Final = 3
"""The maximum number of attempts to re-upload a range while deleted records are erased from the backup. An attempt can
fail for ordinary reasons, for example because the log segment was deleted.
"""

logger = logging.getLogger(__name__)


class Maintenance:
    """Re-uploads parts of the backup in order to repair damage, merge small offset ranges, and erase deleted records.

    Methods that take long are generators, so that the caller can run them in time slices.
    """

    def __init__(self, erasure: Erasure) -> None:
        self._erasure = erasure
        self._repair: RewritePass | None = None
        self._consolidation: RewritePass | None = None
        self._erasing: RewritePass | None = None
        self._erased_keys: set[str] = set()
        self._erasure_ms = self._erasure_round = 0

    @property
    def is_repairing(self) -> bool:
        return self._repair is not None

    @property
    def is_erasing(self) -> bool:
        return self._erasing is not None

    def begin_repair(self, draft: Draft, lost_keys: set[str], damaged: set[Range]) -> None:
        draft.lost_keys |= lost_keys
        draft.needs_full |= any(key.startswith(POINTS) for key in lost_keys)
        if lost_keys or damaged:
            choose = runs_of(lambda each: each.key in lost_keys or each in damaged)
            self._repair = RewritePass(draft.partitions, choose, is_required=True, is_repair=True)

    def begin_consolidation(self, draft: Draft) -> Generator[None]:
        if self._consolidation is None:
            self._consolidation = yield from begin_consolidation(draft.partitions, draft.object_sizes)

    def begin_erasure(self, draft: Draft, now_ms: int) -> Generator[None]:
        erasure = self._erasure
        erasure.in_progress, erasure.deleted_through = max(erasure.in_progress, erasure.deleted_through), 0
        self._erased_keys = yield from erasure.find_objects(draft.partitions, draft.object_sizes)
        self._erasure_ms, self._erasure_round = now_ms, 0
        if self._erased_keys:
            self._begin_erasure_round(draft)
        else:
            erasure.in_progress = 0

    def _begin_erasure_round(self, draft: Draft) -> None:
        keys = self._erased_keys
        self._erasing = RewritePass(draft.partitions, runs_of(lambda each: each.key in keys), is_required=True)
        self._erasure_round += 1

    def plan(
        self, draft: Draft, positions: Mapping[PartitionKey, Position], new_bytes: int
    ) -> Generator[None, None, dict[PartitionKey, list[Span]]]:
        """Returns the offset ranges (spans) to re-upload for the next backup point, by partition. `new_bytes` is the
        number of bytes produced per backup interval.
        """
        logs, budget = Logs(draft.partitions, positions, self._erasure.cleaned), budget_for(new_bytes)
        chosen: dict[PartitionKey, list[Span]] = {}
        passes = (self._repair, REPAIR_BYTES_PER_POINT), (self._consolidation, budget), (self._erasing, budget)
        for each, limit in passes:
            if each is not None:
                yield from each.plan(logs, limit, chosen)
        return chosen

    def advance(self, draft: Draft, *, has_stale: bool) -> Generator[None, None, bool]:
        """Marks the re-uploads chosen by `plan` as done.

        Returns True if this completes the erasure of deleted records from the backup.
        """
        if self._repair is not None and self._repair.advance():
            self._repair = None
        if self._consolidation is not None and self._consolidation.advance():
            self._consolidation = None
        if self._erasing is None or not self._erasing.advance():
            return False
        left: set[str] = set()
        for key in draft.positions:
            left.update(each.key for each in draft.partitions[key].ranges if each.key in self._erased_keys)
            yield
        if left and self._erasure_round < ERASURE_ROUNDS:
            self._begin_erasure_round(draft)
            return False
        erasure = self._erasure
        if left:
            logger.warning(
                "%d objects of the backup keep deleted records for another window, because their other records "
                "cannot be read from the logs; `barnabas fsck` finds damaged logs",
                len(left),
            )
        if left or has_stale:
            erasure.note(erasure.in_progress)
        self._erasing, self._erased_keys, erasure.in_progress, erasure.erased_ms = None, set(), 0, self._erasure_ms
        return True
