"""The audit log: one line for each successful administrative change, under the logger `audit`.

    principal=User:alice address=10.0.0.7 client_id=deploy action=delete-topic topic=orders topic_id=...

Each change is logged by the node that makes it. The active controller logs metadata changes
(`broker/controller/audited_changes.py`). The coordinator or the partition's leader logs all other changes. Apache Kafka
has no such log.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, NamedTuple

from broker.security.origin import Origin
from common.audit import Fields, format_fields, logger

LINES_AT_ONCE: Final = 64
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


def log_changes(origin: Origin, changes: Iterable[Change]) -> None:
    """Writes an audit line for each change. A long list of changes is spread over several iterations of the event
    loop.
    """
    if logger.isEnabledFor(logging.INFO):
        principal = OWN_PRINCIPAL if origin.is_own else origin.principal
        sender = format_fields(
            (("principal", principal), ("address", origin.client_host), ("client_id", origin.client_id))
        )
        _log_some(sender, iter(changes))


def _log_some(sender: str, changes: Iterator[Change]) -> None:
    some = list(islice(changes, LINES_AT_ONCE))
    for action, fields in some:
        logger.info("%s %s", sender, format_fields((("action", action), *fields)))
    if len(some) == LINES_AT_ONCE:
        asyncio.get_running_loop().call_soon(_log_some, sender, changes)


def join_numbers(numbers: Iterable[int]) -> str:
    return ",".join(map(str, numbers))


def join_offsets(offsets: Mapping[int, int]) -> str:
    return ",".join(f"{partition}:{offset}" for partition, offset in sorted(offsets.items()))


@dataclass
class _HeldBack:
    origin: Origin
    timer: asyncio.TimerHandle
    requests: int = 0
    offsets: dict[int, int] = field(default_factory=dict)


class RecordDeletionLog:
    """Writes the audit lines for DeleteRecords at a limited rate, because Kafka Streams sends that request constantly.

    For each combination of principal, address and topic, the first deletion is logged at once. Further deletions are
    summarized in one line at the end of a fixed interval.
    """

    def __init__(self) -> None:
        self._held: dict[tuple[str, str, str], _HeldBack] = {}

    def add(self, origin: Origin, topic: str, offsets: Mapping[int, int]) -> None:
        """Logs a deletion of records, or saves it for a later log line that summarizes several deletions. `offsets` has
        the new log start offset of each partition.
        """
        key = origin.principal, origin.client_host, topic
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

    def _begin_interval(self, key: tuple[str, str, str], origin: Origin) -> None:
        timer = asyncio.get_running_loop().call_later(DELETE_RECORDS_INTERVAL_S, self._end_interval, key)
        self._held[key] = _HeldBack(origin, timer)

    def _end_interval(self, key: tuple[str, str, str], *, is_last: bool = False) -> None:
        held = self._held.pop(key)
        held.timer.cancel()
        if held.requests:
            _log_deletion(held.origin, key[2], held.offsets, held.requests)
            if not is_last:
                self._begin_interval(key, held.origin)


def _log_deletion(origin: Origin, topic: str, offsets: Mapping[int, int], requests: int) -> None:
    log_changes(origin, [change("delete-records", topic=topic, before=join_offsets(offsets), requests=requests)])
