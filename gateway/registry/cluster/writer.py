"""Turns a decision into records of the topic. It serves one thread, so a registry writes one change at a time.

The writer reads the topic to its end, decides, appends, and reads its own records back before it answers. The broker
refuses the batch if another registry of Barnabas has written meanwhile (see `topic.py`), and the writer decides again.

Confluent's registry and Karapace write without that sequence, so their records can come between decision and batch.
If they have taken the same id or the same key, theirs count: the writer restores them, and decides again.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final, TypeVar

from client.errors import UnreachableError
from gateway.registry.cluster.store import Place, Store
from gateway.registry.cluster.topic import Topic
from gateway.registry.state.records import NOOP, Change, Key, Outcome, spelled
from gateway.registry.state.state import State
from protocol.records.record import Record, increment_sequence

T = TypeVar("T")

BATCH_BYTES: Final = 256 << 10
"""A larger change has several batches, so that it fits the topic's `max.message.bytes`."""
PAUSE_S: Final = 0.01
_NOOP: Final = spelled(Key(keytype=NOOP))


class Deposed(Exception):
    """This registry is no longer the leader, and has not made the change."""


class Writer:
    def __init__(self, topic: Topic, store: Store, is_leader: Callable[[], bool]) -> None:
        self._topic = topic
        self._store = store
        self._is_leader = is_leader

    def write(self, decide: Callable[[State], Outcome[T]], until_s: float) -> T:
        """Returns the answer once its records are committed and in the state.

        Raises Deposed, ClientError, and the errors of `decide`. After a ClientError the change may have been made."""
        while time.monotonic() < until_s:
            self._store.reach(self._topic.end(), until_s)
            with self._store.watching() as seen:
                with self._store.held() as state:
                    place, repairs = self._store.place, state.repairs()
                    outcome = Outcome(None, repairs) if repairs else decide(state)
                if not self._is_leader():
                    raise Deposed
                if self._append(outcome.changes, place, seen, until_s) and not repairs:
                    return outcome.answer  # type: ignore[return-value]
            time.sleep(PAUSE_S)
        raise UnreachableError(f"The change was not made in time: {self._store.problem or 'other changes came first'}")

    def _append(self, changes: Sequence[Change], place: Place, seen: list[Record], until_s: float) -> bool:
        """Tells whether the changes count, as they were decided at `place`."""
        for batch in _batches(changes):
            offset = self._topic.append(batch, place.sequence)
            if offset is None:
                return False
            end = offset + len(batch)
            self._store.reach(end, until_s)
            if [(each.key, each.value) for each in seen if offset <= each.offset < end] != batch:
                return False  # The broker took the batch for a repetition of another registry's.
            between = {each.key: each.value for each in seen if place.offset <= each.offset < offset}
            place = Place(end, increment_sequence(place.sequence, len(batch)))
            if between and not self._has_survived(batch, between, place, seen, until_s):
                return False
        return True

    def _has_survived(
        self,
        batch: Sequence[Change],
        between: dict[bytes | None, bytes | None],
        place: Place,
        seen: list[Record],
        until_s: float,
    ) -> bool:
        """Tells whether a batch counts although the records `between` came before it. Else it is undone."""
        covered = [
            Change(key, between[key]) for key, value in batch if between.get(key, value) != value and key != _NOOP
        ]
        with self._store.held() as state:
            rejected = {each.key for each in state.repairs()}
        if covered:
            self._append(covered, place, seen, until_s)
        return not covered and not any(each.key in rejected for each in batch)


def _batches(changes: Sequence[Change]) -> Iterator[list[Change]]:
    batch: list[Change] = []
    size = 0
    for each in changes:
        own = len(each.key) + len(each.value or b"")
        if batch and size + own > BATCH_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(each)
        size += own
    if batch:
        yield batch
