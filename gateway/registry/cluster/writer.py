"""Turns a decision into records of the topic. It serves one thread, so a registry writes one change at a time.

The writer reads the topic to its end, decides, appends, and reads its own records back before it responds. The broker
refuses the batch if another registry of Barnabas has written meanwhile (see `topic.py`), and the writer decides again.

Confluent's registry and Karapace write without that sequence, so their records can come between decision and batch. If
they have taken the same id or the same key, theirs count: the writer restores them, and decides again.

A permanent deletion also writes the highest ids, in a `NOOP` record that those two ignore.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final, TypeVar

from client.errors import UnreachableError
from gateway.registry.cluster.store import ReadPosition, Store
from gateway.registry.cluster.topic import SchemasTopic
from gateway.registry.state.records import NOOP, Key, Outcome, TopicRecord, encode_key
from gateway.registry.state.state import State
from protocol.records.record import Record, increment_sequence

T = TypeVar("T")

BATCH_BYTES: Final = 256 << 10
"""The largest batch to write. Larger changes are split, so that they fit the topic's `max.message.bytes`."""
PAUSE_S: Final = 0.01
_NOOP: Final = encode_key(Key(keytype=NOOP))


class NotLeaderError(Exception):
    """This registry is no longer the leader, and has not made the change."""


class Writer:
    def __init__(self, topic: SchemasTopic, store: Store, is_leader: Callable[[], bool]) -> None:
        self._topic = topic
        self._store = store
        self._is_leader = is_leader

    def write(self, decide: Callable[[State], Outcome[T]], until_s: float) -> T:
        """Runs `decide` on the current state, writes its records, and returns its response once they are read back.

        Raises NotLeaderError, ClientError, and the errors of `decide`. After a ClientError the change may have been
        made.
        """
        while time.monotonic() < until_s:
            self._store.reach(self._topic.end(), until_s)
            with self._store.watching() as seen:
                with self._store.held() as state:
                    position, repairs = self._store.position, state.repairs()
                    outcome = Outcome(None, repairs) if repairs else decide(state)
                if not self._is_leader():
                    raise NotLeaderError
                if self._append(outcome.changes, position, seen, until_s) and not repairs:
                    return outcome.answer  # type: ignore[return-value]
            time.sleep(PAUSE_S)
        raise UnreachableError(f"The change was not made in time: {self._store.problem or 'other changes came first'}")

    def _append(
        self, changes: Sequence[TopicRecord], position: ReadPosition, seen: list[Record], until_s: float
    ) -> bool:
        """Writes changes that were decided at `position`, and returns whether they took effect."""
        for batch in _batches(changes):
            offset = self._topic.append(batch, position.sequence)
            if offset is None:
                return False
            end = offset + len(batch)
            self._store.reach(end, until_s)
            if [(each.key, each.value) for each in seen if offset <= each.offset < end] != batch:
                return False  # The broker treated the batch as a duplicate of another registry's.
            between = {each.key: each.value for each in seen if position.offset <= each.offset < offset}
            position = ReadPosition(end, increment_sequence(position.sequence, len(batch)))
            if between and not self._keep_or_undo(batch, between, position, seen, until_s):
                return False
        return True

    def _keep_or_undo(
        self,
        batch: Sequence[TopicRecord],
        between: dict[bytes | None, bytes | None],
        position: ReadPosition,
        seen: list[Record],
        until_s: float,
    ) -> bool:
        """Returns whether a batch is still valid although other records came before it. If not, restores those."""
        covered = [
            TopicRecord(key, between[key]) for key, value in batch if between.get(key, value) != value and key != _NOOP
        ]
        with self._store.held() as state:
            rejected = {each.key for each in state.repairs()}
        if covered:
            self._append(covered, position, seen, until_s)
        return not covered and not any(each.key in rejected for each in batch)


def _batches(changes: Sequence[TopicRecord]) -> Iterator[list[TopicRecord]]:
    batch: list[TopicRecord] = []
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
