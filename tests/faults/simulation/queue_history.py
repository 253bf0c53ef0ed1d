"""The history of a queue: leaders hand out records, and workers answer for them.

Three rules hold at every delivery. No record goes to a second worker within the lock of the first. No record goes out
again once a worker was told that its acceptance or rejection is recorded. No leader stores the end of a record that a
later leader hands out, in either order: the later leader has read that end, or its read has fenced the write.

A lock ends with its time, with the worker's session, or when the worker gives the record back. A lock binds only the
leader that gave it, as in Kafka. A leader goes by the epoch in which it read the state.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import IntEnum


class Verdict(IntEnum):
    """The types of acknowledgements, with their numbers on the wire."""

    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4


@dataclass(slots=True)
class Lock:
    worker: str
    leader_epoch: int
    began_s: float
    end_s: float


@dataclass(slots=True)
class Fate:
    """All that has happened to one record."""

    locks: dict[int, Lock] = field(default_factory=dict)
    """The last lock of each leader epoch."""
    deliveries: int = 0
    sent: set[Verdict] = field(default_factory=set)
    releasing: set[str] = field(default_factory=set)
    """The workers whose release has had no answer. It may take effect at any time."""
    finished_in: int | None = None
    """The leader epoch in which its acceptance or rejection was confirmed."""
    stored_in: int | None = None
    """The first leader epoch in which the share coordinator took its end."""
    backoffs: dict[int, tuple[int, float]] = field(default_factory=dict)
    """By the number of a failed delivery: the leader epoch that stored the failure, and the end of the backoff."""
    earliest_ms: float = math.inf
    """The lowest time that a leader's clock showed at a delivery."""


class QueueHistory:
    def __init__(self, violation: Callable[[str], None], lock_s: float) -> None:
        """`lock_s` is the minimum duration of a lock, allowing for errors of the leader's clock."""
        self._violation = violation
        self._lock_s = lock_s
        self.fates: dict[tuple[int, int], Fate] = {}
        """By partition and offset."""
        self._held: dict[tuple[str, int], list[Lock]] = {}
        """By worker and broker, the locks of the present session."""

    def handed_out(
        self, worker: str, broker_id: int, leader_epoch: int, partition: int, offsets: Iterable[int], now_s: float
    ) -> None:
        held = self._held.setdefault((worker, broker_id), [])
        for offset in offsets:
            fate = self.fates.setdefault((partition, offset), Fate())
            last = fate.locks.get(leader_epoch)
            if last is not None and now_s < last.end_s and last.worker not in fate.releasing:
                self._violation(f"{worker} gets offset {offset} of {partition} within the lock of {last.worker}")
            if fate.finished_in is not None and leader_epoch >= fate.finished_in:
                self._violation(f"{worker} gets offset {offset} of {partition}, which is finished")
            fate.deliveries += 1
            fate.locks[leader_epoch] = lock = Lock(worker, leader_epoch, now_s, now_s + self._lock_s)
            held.append(lock)
            self._check_fencing(partition, offset)

    def failure_stored(
        self, leader_epoch: int, partition: int, offsets: Iterable[int], delivery_count: int, due_s: float
    ) -> None:
        for offset in offsets:
            self.fates[partition, offset].backoffs[delivery_count] = leader_epoch, due_s

    def check_backoff(
        self, leader_epoch: int, partition: int, offsets: Iterable[int], delivery_count: int, now_s: float
    ) -> None:
        """A stored failure binds its leader and all later ones."""
        for offset in offsets:
            epoch, due_s = self.fates[partition, offset].backoffs.get(delivery_count - 1, (0, 0.0))
            if leader_epoch >= epoch and now_s < due_s:
                self._violation(f"early: offset {offset} of {partition} has {due_s - now_s:.3f} s of its backoff left")

    def end_stored(self, leader_epoch: int, partition: int, offsets: Iterable[int]) -> None:
        """The share coordinator has told a leader that these records are finished, or on their way to be set aside."""
        for offset in offsets:
            fate = self.fates.setdefault((partition, offset), Fate())
            fate.stored_in = leader_epoch if fate.stored_in is None else min(fate.stored_in, leader_epoch)
            self._check_fencing(partition, offset)

    def _check_fencing(self, partition: int, offset: int) -> None:
        fate = self.fates[partition, offset]
        if fate.stored_in is not None and (last := max(fate.locks, default=-1)) > fate.stored_in:
            self._violation(f"epoch {last} hands out offset {offset} of {partition}, which epoch {fate.stored_in} ends")

    def session_ended(self, worker: str, broker_id: int) -> None:
        for lock in self._held.pop((worker, broker_id), ()):
            lock.end_s = 0.0

    def sent(self, worker: str, partition: int, verdicts: Iterable[tuple[int, Verdict]]) -> None:
        for offset, verdict in verdicts:
            fate = self.fates[partition, offset]
            fate.sent.add(verdict)
            if verdict is Verdict.RELEASE:
                fate.releasing.add(worker)

    def confirmed(self, worker: str, partition: int, verdicts: Iterable[tuple[int, Verdict]], sent_s: float) -> None:
        for offset, verdict in verdicts:
            fate = self.fates[partition, offset]
            own = [lock for lock in fate.locks.values() if lock.worker == worker and lock.began_s <= sent_s]
            lock = max(own, key=lambda each: each.began_s, default=None)
            if verdict is Verdict.RELEASE:
                fate.releasing.discard(worker)
            if lock is None or lock.end_s <= sent_s:
                continue  # A leader says yes to anything below its start offset.
            if verdict is Verdict.RENEW:
                lock.end_s = max(lock.end_s, sent_s + self._lock_s)
            elif verdict is Verdict.RELEASE:
                lock.end_s = 0.0
            else:
                fate.finished_in = lock.leader_epoch
