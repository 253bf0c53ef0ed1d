"""Backups: every point restores for as long as it is retained, and shows one instant of the cluster.

A point is restored at the end of its life, just before it expires or when the run ends, so it has seen every expiry
that could damage it. `restored_logs.py` judges the result.
"""

from __future__ import annotations

import random
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Final
from unittest.mock import patch

from broker.backup.status import State
from storage.backup.chain import Chain
from storage.backup.encoding import decode_point
from storage.backup.points import POINTS, PointHeader
from storage.backup.state import BackupState
from storage.remote.location import parse_url
from tests.simulation.check import Check, running
from tests.simulation.commit_history import CommitHistory
from tests.simulation.object_store import SimulatedStore, StoreFaults
from tests.simulation.plan import BACKUP_URL
from tests.simulation.restored_logs import Restored, problems_of, restore_point

if TYPE_CHECKING:
    from tests.simulation.world import World

SMALL_LIMITS: Final = {
    "broker.backup.writer.POINTS_PER_FULL": 4,
    "broker.backup.uploader.OBJECT_BYTES_MAX": 30_000,
    "broker.backup.uploader.BACKLOG_BYTES": 100_000,
    "broker.backup.uploader.RANGE_BYTES_MAX": 8_000,
    "broker.backup.log_snapshot.RANGE_BYTES_MAX": 8_000,
    "broker.backup.consolidation.RANGE_BYTES_MAX": 8_000,
    "broker.backup.consolidation.SMALL_RANGE_BYTES": 3_000,
    "broker.backup.consolidation.TINY_RANGE_BYTES": 300,
    "broker.backup.consolidation.TINY_OBJECT_BYTES": 2_000,
    "broker.backup.consolidation.BYTES_PER_POINT": 30_000,
    "broker.backup.rewriting.RANGE_BYTES_MAX": 8_000,
    "broker.backup.rewriting.COMPACTED_BYTES_MAX": 6_000,
}
"""So that a run of a few seconds reaches them all."""


class BackupCheck(Check):
    def __init__(self, world: World) -> None:
        super().__init__(world)
        rng = random.Random(world.seed + 2)
        self.store = SimulatedStore(world.loop, rng, world.counts)
        self.store.faults = StoreFaults.choose(rng)
        self.store.faults.latency_s = min(self.store.faults.latency_s, 0.2)
        self.store.on_change.append(self._on_change)
        self._view = self.store.view(parse_url(BACKUP_URL))
        self._history = CommitHistory()
        self._commits = self._history.partitions
        self._latest: PointHeader | None = None
        self._restored: list[Restored] = []

    @contextmanager
    def listening(self) -> Iterator[None]:
        with ExitStack() as stack:
            stack.enter_context(self._history.listening())
            for name, value in SMALL_LIMITS.items():
                stack.enter_context(patch(name, value))
            yield

    def _on_change(self, name: str, data: bytes | None) -> None:
        if data is None:
            self.world.counts["expired objects"] += 1
        elif self.store.objects.get(name, data) != data:
            self.violation(f"{name} is overwritten")
        elif POINTS in name:
            header, latest = decode_point(name, data).header, self._latest
            if latest is None or header.number >= latest.oldest:  # Otherwise a write has landed after its expiry.
                self._on_point(header, latest)

    def _on_point(self, header: PointHeader, latest: PointHeader | None) -> None:
        self.world.say(f"backup point {header.number}, {len(header.stale)} stale")
        self.world.counts["backup points"] += 1
        self.world.counts["clean stops"] += header.is_clean_stop
        self._latest = header
        if header.number != (1 if latest is None else latest.number + 1):
            self.violation(f"point {header.number} follows {latest}")
        if latest is not None and header.oldest > latest.oldest:
            self._restore(range(latest.oldest, header.oldest))
            kept_ms = header.time_ms - Chain(self._view).point(header.oldest).header.time_ms
            window_ms = int(self.world.plan.properties["barnabas.backup.window.ms"])
            if kept_ms < window_ms and not self.world.counts["clock"]:
                self.violation(f"point {header.number} keeps only {kept_ms} ms")
        if header.is_clean_stop:
            self.world.loop.at(self.world.loop.now, lambda: self._check_clean_stop(header))

    def _check_clean_stop(self, header: PointHeader) -> None:
        """A broker may start and commit more, in a later epoch, while the last one still writes its point."""
        for key, backup in Chain(self._view).state(header.number).partitions.items():
            for epoch, end in self._commits[key].end_by_epoch.items():
                if epoch <= backup.leader_epoch and end > backup.end_offset:
                    self.violation(f"point {header.number} ends at {backup.end_offset}, epoch {epoch} committed {end}")

    def _missing(self, header: PointHeader) -> Iterator[str]:
        for key, backup in Chain(self._view).state(header.number).partitions.items():
            if backup.end_offset < (end := self._commits[key].ends[-1]):
                yield f"point {header.number} ends at {backup.end_offset}, committed is {end}"

    def _restore(self, numbers: range) -> None:
        self._history.is_paused = True
        try:
            for number in numbers:
                self._restored.append(restore_point(self.world, self._view, number))
        except Exception as error:
            self.violation(f"point {number} does not restore: {error!r}")
        finally:
            self._history.is_paused = False

    def why_not_current(self) -> str:
        for machine, node in running(self.world.brokers):
            if not machine.is_started or node.broker.backup.status.state is not State.OK:
                return f"the backup of {machine} is {machine.is_started and node.broker.backup.status}"
        latest = self._latest
        assert latest is not None
        return next(self._missing(latest), "") if latest.is_complete else f"{latest} is incomplete"

    def finish(self) -> None:
        latest = self._latest
        assert latest is not None
        self._restore(range(latest.oldest, latest.number + 1))
        batches = self._history.batches()
        for restored in self._restored:
            header = restored.state.header
            self.world.counts["restored points" if header.is_complete else "restored incomplete points"] += 1
            for problem in (*self._not_one_instant(restored.state), *problems_of(self.world, restored, batches))[:3]:
                self.violation(f"point {header.number}: {problem}")

    def _not_one_instant(self, state: BackupState) -> Iterator[str]:
        """No partition of a cut may have passed its end before another has reached its own."""
        reached, passed = 0, self._history.moment + 1
        for key, backup in state.partitions.items() if state.header.is_complete else ():
            commits = self._commits[key]
            if not backup.is_final:
                reached = max(reached, commits.moments[bisect_left(commits.ends, backup.end_offset)])
                passed = min([passed, *commits.moments[bisect_right(commits.ends, backup.end_offset) :][:1]])
        if passed < reached:
            yield f"it has commit number {reached} of the cluster, but not number {passed}"
