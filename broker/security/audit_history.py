"""A node's most recent administrative changes, and the time since which none of them is missing. No I/O.

The entries are kept encoded, which takes a fifth of the memory, and no time of the garbage collector.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Generator, Iterator
from operator import itemgetter
from typing import Any, Final

import msgspec

from protocol.extensions.audit_call import (
    ENTRIES_MAX,
    ROUTINE_ENTRIES_MAX,
    AuditEntry,
    AuditReply,
    Completeness,
    ReadAudit,
)
from protocol.extensions.audit_matching import concerns_topic, is_by_user

BYTES_PER_ENTRY: Final = 400
"""With its limit of entries, this gives a history's limit of bytes. A typical entry has half this size."""
FULL: Final = "made the last change that its full history has dropped"

_decode: Final = msgspec.msgpack.Decoder(AuditEntry).decode


class _Entries:
    """A queue of encoded entries that drops the oldest ones at its limits."""

    def __init__(self, count_max: int) -> None:
        self.queue: deque[msgspec.Raw] = deque()
        self.complete = Completeness(0, "")
        self._count_max = count_max
        self._bytes = 0

    def add(self, data: msgspec.Raw) -> None:
        self.queue.append(data)
        self._bytes += len(data)
        while len(self.queue) > self._count_max or self._bytes > self._count_max * BYTES_PER_ENTRY:
            dropped = self.queue.popleft()
            self._bytes -= len(dropped)
            self.complete = max(self.complete, Completeness(_decode(dropped).time_ms + 1, FULL))


class AuditHistory:
    def __init__(self) -> None:
        self._ordinary = _Entries(ENTRIES_MAX)
        self._routine = _Entries(ROUTINE_ENTRIES_MAX)
        self.gap = Completeness(0, "")
        """The last time at which entries may have been lost for another reason than the limits."""

    def __iter__(self) -> Iterator[msgspec.Raw]:
        return iter([*self._ordinary.queue, *self._routine.queue])

    def add(self, data: msgspec.Raw, *, is_routine: bool) -> None:
        (self._routine if is_routine else self._ordinary).add(data)

    def find_completeness(self, *, with_routine: bool) -> Completeness:
        complete = max(self.gap, self._ordinary.complete)
        return max(complete, self._routine.complete) if with_routine else complete

    def note_gap(self, complete: Completeness, *, is_routine: bool = False) -> None:
        """Records that changes before `complete.since_ms` may be missing, or only routine ones."""
        entries = self._routine if is_routine else self._ordinary
        entries.complete = max(entries.complete, complete)

    def prepend(self, earlier: AuditHistory) -> None:
        """Puts the entries of `earlier` before the present ones. `earlier` must not be used afterwards."""
        for first, second in ((earlier._ordinary, self._ordinary), (earlier._routine, self._routine)):
            first.complete = max(first.complete, second.complete)
            for data in second.queue:
                first.add(data)
        self._ordinary, self._routine, self.gap = earlier._ordinary, earlier._routine, earlier.gap

    def read(self, call: ReadAudit, voters: list[int]) -> Generator[None, None, AuditReply]:
        """Returns the newest entries that match. It yields after each entry, and reads the history as it was when it
        began.
        """
        complete = self.find_completeness(with_routine=call.with_routine)
        found: list[Any] = []  # Encoded entries go into the reply as they are.
        hidden_routine, has_more = 0, False
        newest_first = (_decode_all(list(reversed(each.queue))) for each in (self._ordinary, self._routine))
        for _, entry, data in heapq.merge(*newest_first, key=itemgetter(0), reverse=True):
            yield
            if not _matches(entry, call):
                continue
            if entry.is_routine and not call.with_routine:
                hidden_routine += 1
            elif len(found) < call.count:
                found.append(data)
            else:
                has_more = True
                break
        return AuditReply(
            entries=found[::-1], has_more=has_more, hidden_routine=hidden_routine, complete=complete, voters=voters
        )


def _decode_all(encoded: list[msgspec.Raw]) -> Iterator[tuple[tuple[int, int], AuditEntry, msgspec.Raw]]:
    for data in encoded:
        entry = _decode(data)
        yield entry.order, entry, data


def _matches(entry: AuditEntry, call: ReadAudit) -> bool:
    return (
        (call.since_ms is None or entry.time_ms >= call.since_ms)
        and (call.until_ms is None or entry.time_ms < call.until_ms)
        and (call.user is None or is_by_user(entry, call.user))
        and (call.topic is None or concerns_topic(entry, call.topic))
    )
