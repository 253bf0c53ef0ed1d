"""Histories of clients that send, poll and do both in transactions, and the facts derived from them.

The terms come from Jepsen's Kafka workload: a key is a partition, every value is sent once, an operation of a process
ends `ok`, `fail` (it certainly did not happen) or `info` (nobody knows). The *index* of a value is its place among
those that are known to be in the log of its key: offsets without the gaps that markers and aborted records leave.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple


class Outcome(Enum):
    OK = "ok"
    FAIL = "fail"
    INFO = "info"


class Send(NamedTuple):
    key: int
    value: int
    offset: int | None = None
    """The acknowledged offset; None if there was none."""


class Read(NamedTuple):
    key: int
    offset: int
    value: int


class Poll(NamedTuple):
    reads: tuple[Read, ...]
    """In the order in which the consumer returned them, possibly of several keys."""


@dataclass(frozen=True)
class Op:
    process: int
    outcome: Outcome
    steps: tuple[Send | Poll, ...] = ()
    is_transaction: bool = False
    moves_to: tuple[int, ...] | None = None
    """The keys that the process consumes from here on: it has assigned them, or begins anew. None: as before."""
    rebalanced: frozenset[int] = frozenset()
    """Keys that were revoked or assigned during the operation."""

    @property
    def sends(self) -> Iterator[Send]:
        return (step for step in self.steps if isinstance(step, Send))

    @property
    def reads(self) -> Iterator[Read]:
        return (read for step in self.steps if isinstance(step, Poll) for read in step.reads)


class History:
    """The operations in the order in which they ended, and the facts derived from them."""

    def __init__(self, ops: Iterable[Op]) -> None:
        self.ops: Sequence[Op] = tuple(ops)
        self.writer: dict[tuple[int, int], Op] = {}
        """By key and value."""
        self.readers: dict[tuple[int, int], list[Op]] = {}
        for op in self.ops:
            for send in op.sends:
                self.writer[send.key, send.value] = op
            for read in op.reads:
                self.readers.setdefault((read.key, read.value), []).append(op)
        self.log: dict[int, dict[int, dict[int, None]]] = {}
        """Key, offset, and the values that were seen there: the values that were read, regardless of the operation's
        outcome, and those that were certainly written."""
        for op in self.ops:
            for read in op.reads:
                self._place(read.key, read.offset, read.value)
            if self.has_committed(op):
                for send in op.sends:
                    if send.offset is not None:
                        self._place(send.key, send.offset, send.value)
        self.index: dict[tuple[int, int], list[int]] = {}
        """The places of a value, by key and value."""
        for key, offsets in self.log.items():
            for index, offset in enumerate(sorted(offsets)):
                for value in offsets[offset]:
                    self.index.setdefault((key, value), []).append(index)

    def _place(self, key: int, offset: int, value: int) -> None:
        self.log.setdefault(key, {}).setdefault(offset, {})[value] = None

    def has_committed(self, op: Op) -> bool:
        """Whether its writes must exist: it ended ok, or one of them was read. Outside a transaction each send is
        independent, and an operation has only one."""
        if op.outcome is Outcome.OK:
            return True
        return op.outcome is Outcome.INFO and any((send.key, send.value) in self.readers for send in op.sends)

    def last_index(self, key: int, value: int) -> int | None:
        places = self.index.get((key, value))
        return None if places is None else places[-1]

    def highest_read(self) -> dict[int, int]:
        """The highest index that somebody has read, by key."""
        found: dict[int, int] = {}
        for key, value in self.readers:
            index = self.last_index(key, value)
            if index is not None:
                found[key] = max(index, found.get(key, -1))
        return found
