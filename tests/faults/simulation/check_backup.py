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
from storage.backup.encoding import decode_point, encode_backup_id
from storage.backup.opening import open_backup
from storage.backup.points import BACKUP_ID, POINTS, Point, PointHeader, point_key
from storage.backup.state import BackupState
from storage.remote.location import parse_url
from tests.faults.simulation.check import Check, running
from tests.faults.simulation.commit_history import CommitHistory
from tests.faults.simulation.loop import LifeClock
from tests.faults.simulation.object_store import SimulatedStore, StoreFaults
from tests.faults.simulation.plan import BACKUP_PREFIX, BACKUP_URL
from tests.faults.simulation.restored_logs import Restored, problems_of, restore_point

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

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
        self._view = open_backup(self.store.view(parse_url(BACKUP_URL)), world.plan.backup_secret)
        self._history = CommitHistory()
        self._commits = self._history.partitions
        self._latest: PointHeader | None = None
        self._restored: list[Restored] = []
        self._highest_ms = 0
        """The latest time that a broker's clock has shown."""
        self._first_unrestored = 1
        self._written_s: dict[int, float] = {}
        self._needed: dict[int, set[str]] = {}

    @contextmanager
    def listening(self) -> Iterator[None]:
        with ExitStack() as stack:
            stack.enter_context(self._history.listening())
            for name, value in SMALL_LIMITS.items():
                stack.enter_context(patch(name, value))
            yield

    def _on_change(self, name: str, data: bytes | None) -> None:
        if data is not None and POINTS in name:
            self._check_store_of(name, self._decode_point(name, data))
        if not name.startswith(BACKUP_PREFIX):
            self.world.counts["changes of other stores"] += 1
        elif data is None:
            self.world.counts["expired objects"] += 1
            self._on_deletion(name.removeprefix(BACKUP_PREFIX))
        elif name in self.store.objects and not self._has_content(name, data):
            self.violation(f"{name} is overwritten")
        elif POINTS in name:
            header, latest = self._decode_point(name, data).header, self._latest
            if latest is None or header.number >= latest.oldest:  # Otherwise a write has landed after its expiry.
                self._on_point(header, latest)

    def _has_content(self, name: str, data: bytes) -> bool:
        """A repeated upload is encrypted with another salt."""
        key = name.removeprefix(BACKUP_PREFIX)
        return self._decrypt(key, self.store.objects[name]) == self._decrypt(key, data)

    def _decode_point(self, name: str, data: bytes) -> Point:
        key = name[name.index(POINTS) :]
        return decode_point(key, self._decrypt(key, data))

    def _decrypt(self, key: str, data: bytes) -> bytes:
        """The object is in no store yet, or in one that is swapped."""
        store = SimulatedStore(self.world.loop, self.store.rng).view(parse_url(BACKUP_URL))
        store.put(key, (data,))
        return open_backup(store, self.world.plan.backup_secret).get(key)

    def _on_deletion(self, key: str) -> None:
        """In a full store, objects go before a point has given them up. Their points must have left the window."""
        latest, chain = self._latest, Chain(self._view)
        if latest is None or not self.world.counts["store full"]:
            return
        for number in range(self._first_unrestored, latest.number + 1):
            if number not in self._needed:
                state = chain.state(number)
                self._needed[number] = state.live_keys() | set(map(point_key, range(state.header.base, number + 1)))
        last = max(
            (each for each in range(self._first_unrestored, latest.number + 1) if key in self._needed[each]), default=0
        )
        if last >= max(latest.last_complete, 1):
            self.violation(f"{key} is deleted, which point {last} needs")
        elif last:
            self.world.counts["expiries without a write"] += 1
            self._check_window(chain.point(last + 1).header)
            self._restore(last + 1)

    def _check_window(self, oldest: PointHeader, now_ms: int | None = None) -> None:
        self.watch()
        now_ms = now_ms or self._highest_ms
        window_ms = int(self.world.plan.properties["barnabas.backup.window.ms"])
        age_ms = now_ms - oldest.time_ms
        if any(step.number > oldest.number for step in self._latest.clock_steps):  # Another node's clock dated it.
            age_ms = max(age_ms, (self.world.loop.now - self._written_s[oldest.number]) * 1000)
        if age_ms < window_ms and not self.world.counts["clock"]:
            self.violation(f"the points from {oldest.number} on keep only {age_ms} ms")

    def _on_point(self, header: PointHeader, latest: PointHeader | None) -> None:
        self.world.say(f"backup point {header.number}, {len(header.stale)} stale")
        self.world.counts["backup points"] += 1
        self.world.counts["clean stops"] += header.is_clean_stop
        self._latest = header
        self._written_s[header.number] = self.world.loop.now
        if header.number != (1 if latest is None else latest.number + 1):
            self.violation(f"point {header.number} follows {latest}")
        if latest is not None and header.oldest > latest.oldest:
            self._restore(header.oldest)
            oldest = header if header.oldest == header.number else Chain(self._view).point(header.oldest).header
            # A repetition has the time of the point before.
            self._check_window(oldest, None if header.time_ms == latest.time_ms else header.time_ms)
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

    def _restore(self, end: int) -> None:
        numbers, self._first_unrestored = range(self._first_unrestored, end), max(self._first_unrestored, end)
        self._history.is_paused = True
        try:
            for number in numbers:
                self._restored.append(restore_point(self.world, self._view, number))
        except Exception as error:
            self.violation(f"point {number} does not restore: {error!r}")
        finally:
            self._history.is_paused = False

    def watch(self) -> None:
        clocks = (LifeClock(self.world.loop, each.life) for each in self.world.brokers if each.life)
        self._highest_ms = max([self._highest_ms, *(each.wall_ms() for each in clocks)])

    def _check_store_of(self, name: str, point: Point) -> None:
        """A point must be in the store that has its objects."""
        root, objects = name.partition(POINTS)[0], self.store.objects
        stored_id = objects.get(root + BACKUP_ID)
        if stored_id is None or self._decrypt(BACKUP_ID, stored_id) != encode_backup_id(point.header.backup_id):
            self.violation(f"{name} was made for another store")
        is_late = any(each > name for each in objects if each.startswith(root + POINTS))
        if not is_late and any(root + each not in objects for each in (point.header.metadata_key, *point.object_sizes)):
            self.violation(f"{name} names objects that its store lacks")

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
        self._restore(latest.number + 1)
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
