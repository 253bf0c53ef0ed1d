"""The audit log: for each successful administrative change, a line under the logger `audit`, and an entry in the
node's history (`audit_history.py`), which `barnabas cluster audit` reads.

    principal=User:alice address=10.0.0.7 client_id=deploy action=delete-topic topic=orders topic_id=...

Each change is recorded by the node that makes it. The active controller records metadata changes
(`broker/controller/audited_changes.py`). The coordinator or the partition's leader records all other changes. Apache
Kafka has no such log.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from broker.environment.environment import Clock
from broker.security.audit_history import AuditHistory
from broker.security.origin import Origin
from common.audit import Fields, format_fields, logger, to_text
from protocol.extensions.audit_call import AuditEntry, Completeness
from protocol.extensions.serialization import to_msgpack

CHANGES_AT_ONCE: Final = 64
ENTRY_CHARACTERS_MAX: Final = 8000
"""The size of an entry's fields at which its further fields are left out."""
MOVED_OFFSETS_MAX: Final = 32
ROUTINE_REPEATS: Final = 10
ROUTINE_PERIOD_MS: Final = 24 * 3600 * 1000
ROUTINE_KEYS_MAX: Final = 10_000
_REPEATED_ACTIONS: Final = ("delete-records", "elect-leaders", "renew-token")
"""The actions that programs repeat on a schedule."""
_REMOVALS: Final = ("unregister-broker", "remove-voter", "UnregisterBroker", "RemoveRaftVoter")
"""The actions, and the requests with an unknown outcome, after which a node is no longer asked for its history."""
BEGAN: Final = "started with an empty history"
"""An empty file does not show whether the node is new, or has crashed before it saved anything."""
REMOVED_NODE: Final = "removed a node from the cluster, whose history is gone"
DELETE_RECORDS_INTERVAL_S: Final = 60.0
DELETE_RECORDS_KEYS_MAX: Final = 1000
OWN_PRINCIPAL: Final = "this-node"
"""The principal logged for the node's own changes, such as creating an internal topic. It cannot be a real principal,
because it has no colon.
"""


class Change(NamedTuple):
    action: str
    fields: Fields


def change(action: str, *more: tuple[str, object], **fields: object) -> Change:
    """Builds an audit log entry. `more` holds (name, value) pairs for fields whose names are known only at run time."""
    return Change(action, (*fields.items(), *more))


class AuditLog:
    def __init__(self, clock: Clock, metadata_offset: Callable[[], int]) -> None:
        self._clock = clock
        self._metadata_offset = metadata_offset
        self.history = AuditHistory()
        self.history.gap = Completeness(clock.wall_ms(), BEGAN)
        self.on_entry: Callable[[msgspec.Raw], None] = lambda data: None
        """Is called with each new entry of the history, in order to save it."""
        self._routine = _RoutineDetector()
        self._pending: deque[Iterator[None]] = deque()
        self._next_turn: asyncio.Handle | None = None

    def record(
        self, origin: Origin, changes: Iterable[Change], *, is_metadata: bool = False, with_lines: bool = True
    ) -> None:
        """Writes a line for each change, and adds it to the history. `is_metadata` says that the controller has made
        the changes. A long list is spread over several iterations of the event loop, and later changes wait for it.
        """
        time_ms = self._clock.wall_ms()
        position = 2 * self._metadata_offset()
        if not is_metadata:
            position += 1

        def record_each() -> Iterator[None]:
            for each in changes:
                if with_lines:
                    _log_line(origin, each)
                self._add_entry(origin, each, time_ms, position)
                yield

        self._pending.append(record_each())
        self._record_some()

    def record_registry_change(self, line: Fields) -> None:
        """Adds a change to the history that this node's schema registry has made, and has logged with these fields."""
        (_, principal), (_, address), (_, client_id), (_, action), *rest = line
        fields = dict(rest)
        claimed_name = str(fields.pop("claimed_name", ""))
        origin = Origin(0, str(client_id), str(principal), str(address), "REGISTRY", claimed_name=claimed_name)
        self.record(origin, [change(str(action), *fields.items())], with_lines=False)

    def flush(self) -> None:
        """Records the changes that still wait for their turn. Called before the node stops."""
        while self._pending:
            self._record_some()

    def _record_some(self) -> None:
        if self._next_turn is not None:
            self._next_turn.cancel()
        left = CHANGES_AT_ONCE
        while self._pending:
            recorded = list(islice(self._pending[0], left))
            left -= len(recorded)
            if not left:
                break  # The first list may have more changes.
            self._pending.popleft()
        self._next_turn = asyncio.get_running_loop().call_soon(self._record_some) if self._pending else None

    def _add_entry(self, origin: Origin, made: Change, time_ms: int, position: int) -> None:
        fields = dict(made.fields)
        is_routine = self._routine.is_routine(origin, made.action, str(fields.get("topic")), time_ms)
        entry = AuditEntry(
            time_ms,
            position,
            to_text(_principal_of(origin)),
            origin.claimed_name,
            origin.client_host,
            to_text(origin.client_id),
            made.action,
            tuple(_limit_fields(made.fields)),
            is_routine,
        )
        data = msgspec.Raw(to_msgpack(entry))
        self.history.add(data, is_routine=is_routine)
        if fields.get("request", made.action) in _REMOVALS:
            self.history.note_gap(Completeness(time_ms, REMOVED_NODE))
        self.on_entry(data)


class _RoutineDetector:
    """Recognizes the changes that programs make on a schedule, such as the purges of Kafka Streams."""

    def __init__(self) -> None:
        self._times_ms: dict[tuple[str, str, str], list[int]] = {}
        """The times of the latest changes by principal, action and topic. The key with the oldest change is first."""

    def is_routine(self, origin: Origin, action: str, topic: str, time_ms: int) -> bool:
        if action not in _REPEATED_ACTIONS or origin.claimed_name:
            return False
        if action == "delete-records" and topic.endswith("-repartition"):
            return True
        key = origin.principal, action, topic
        earlier_ms = self._times_ms.pop(key, [])[-ROUTINE_REPEATS:]
        if len(self._times_ms) >= ROUTINE_KEYS_MAX:
            del self._times_ms[next(iter(self._times_ms))]
        self._times_ms[key] = [*earlier_ms, time_ms]
        return len(earlier_ms) == ROUTINE_REPEATS and time_ms - earlier_ms[0] < ROUTINE_PERIOD_MS


def _limit_fields(fields: Fields) -> Iterator[tuple[str, str]]:
    characters = 0
    for number, (name, value) in enumerate(fields):
        if characters > ENTRY_CHARACTERS_MAX:
            yield "omitted_fields", str(len(fields) - number)
            return
        pair = to_text(name), to_text(value)
        characters += sum(map(len, pair))
        yield pair


def _principal_of(origin: Origin) -> str:
    return OWN_PRINCIPAL if origin.is_own else origin.principal


def _log_line(origin: Origin, made: Change) -> None:
    if logger.isEnabledFor(logging.INFO):
        sender = (
            ("principal", _principal_of(origin)),
            ("address", origin.client_host),
            ("client_id", origin.client_id),
        )
        claim = [("claimed_name", origin.claimed_name)] if origin.claimed_name else []
        logger.info("%s", format_fields((*sender, ("action", made.action), *made.fields, *claim)))


def describe_move(action: str, group: str, topic: str, offsets: Mapping[int, int], old: Mapping[int, object]) -> Change:
    """Describes that a group was moved to `offsets` in a topic. `old` lacks the partitions that had no offset.

    Only some partitions are listed, preferably those whose offset has changed.
    """
    listed = sorted(offsets, key=lambda each: (old.get(each) == offsets[each], each))[:MOVED_OFFSETS_MAX]
    return change(
        action,
        *([("omitted_partitions", len(offsets) - len(listed))] if len(listed) < len(offsets) else []),
        group=group,
        topic=topic,
        offsets=join_offsets({each: offsets[each] for each in listed}),
        old_offsets=join_offsets({each: old.get(each, "none") for each in listed}),
    )


def join_numbers(numbers: Iterable[int]) -> str:
    return ",".join(map(str, numbers))


def join_offsets(offsets: Mapping[int, object]) -> str:
    return ",".join(f"{partition}:{offset}" for partition, offset in sorted(offsets.items()))


_DeletionKey = tuple[str, str, str, str]


@dataclass
class _HeldBack:
    origin: Origin
    timer: asyncio.TimerHandle
    requests: int = 0
    offsets: dict[int, int] = field(default_factory=dict)


class RecordDeletionLog:
    """Writes the audit lines for DeleteRecords at a limited rate, because Kafka Streams sends that request constantly.

    For each combination of principal, address, topic and claimed name, the first deletion is logged at once. Further
    deletions are summarized in one line at the end of a fixed interval.
    """

    def __init__(self) -> None:
        self._held: dict[_DeletionKey, _HeldBack] = {}

    def add(self, origin: Origin, topic: str, offsets: Mapping[int, int]) -> None:
        """Logs a deletion of records, or saves it for a later log line that summarizes several deletions. `offsets` has
        the new log start offset of each partition.
        """
        key = origin.principal, origin.client_host, topic, origin.claimed_name
        held = self._held.get(key)
        if held is not None:
            held.origin = origin
            held.requests += 1
            held.offsets.update(offsets)
            return
        if len(self._held) >= DELETE_RECORDS_KEYS_MAX:
            self._end_interval(next(iter(self._held)), is_last=True)
        _log_deletion(origin, topic, offsets, 1)
        self._begin_interval(key, origin)

    def flush(self) -> None:
        """Logs all record deletions that are still waiting for their summary line. Called before the node stops."""
        for key in list(self._held):
            self._end_interval(key, is_last=True)

    def _begin_interval(self, key: _DeletionKey, origin: Origin) -> None:
        timer = asyncio.get_running_loop().call_later(DELETE_RECORDS_INTERVAL_S, self._end_interval, key)
        self._held[key] = _HeldBack(origin, timer)

    def _end_interval(self, key: _DeletionKey, *, is_last: bool = False) -> None:
        held = self._held.pop(key)
        held.timer.cancel()
        if held.requests:
            _log_deletion(held.origin, key[2], held.offsets, held.requests)
            if not is_last:
                self._begin_interval(key, held.origin)


def _log_deletion(origin: Origin, topic: str, offsets: Mapping[int, int], requests: int) -> None:
    _log_line(origin, change("delete-records", topic=topic, before=join_offsets(offsets), requests=requests))
