"""Writes a registry's changes to the schemas topic. The writer has one thread, so it makes one change at a time.

The writer reads the topic to its end, computes the change from that state, and appends the records. The client gets its
response once the records have been read back. If another Barnabas registry has written meanwhile, the broker rejects
the batch (see `topic.py`), and the writer starts over.

The broker does not reject the batch if the other writer was Confluent's registry or Karapace. A record from one of
these registries can therefore land just before our batch. If that record has the same schema id or record key as one of
ours, the earlier record wins. The writer appends the earlier record again if our batch has overwritten it, and then
starts over.

The id of a permanently deleted schema must never be reused. So such a deletion also writes a `NOOP` record with the
highest schema ids that have been assigned. Confluent's registry and Karapace ignore that record.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from client.errors import UnreachableError
from gateway.registry.cluster.store import ReadPosition, Store
from gateway.registry.cluster.topic import SchemasTopic
from gateway.registry.state.records import NOOP, Key, Outcome, TopicRecord, encode_key
from gateway.registry.state.state import State
from protocol.records.record import Record, increment_sequence

BATCH_BYTES: Final = 256 << 10
"""The size limit of a record batch. Larger changes are split, so that they fit the topic's `max.message.bytes`."""
PAUSE_S: Final = 0.01
_NOOP: Final = encode_key(Key(keytype=NOOP))


class NotLeaderError(Exception):
    """Raised if this registry is no longer the leader. The requested change has not been made."""


class Writer:
    def __init__(self, topic: SchemasTopic, store: Store, is_leader: Callable[[], bool]) -> None:
        self._topic = topic
        self._store = store
        self._is_leader = is_leader

    def write[T](self, decide: Callable[[State], Outcome[T]], until_s: float) -> T:
        """Makes one change to the registry, and returns the response for the client.

        `decide` gets the current state, and returns the records to write and the response. This method writes the
        records to `_schemas`, and waits until they have been read back.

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
        """Writes `changes` to the topic, and returns whether they took effect.

        False means that they conflicted with a write of another registry.

        `position` is how far the topic had been read when the changes were computed. While this method runs, the reader
        thread appends each record that it reads from the topic to `seen`. This method searches `seen` for the writes of
        other registries.
        """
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
        """Resolves conflicts between `batch`, which we have just written, and another registry's records. Returns True
        if there was no conflict.

        The other registry wrote its records after we had read the topic, but before our batch arrived. `between` has
        those records, as a map from key to value. There are two kinds of conflict, and the other registry wins both:

        - Our batch has overwritten one of the other registry's records. This method then writes that record again.
        - A record in our batch uses a schema id that the other registry has just given to a different schema. Our
          registry rejects such a record while reading the topic, so this method only reports the conflict.
        """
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
