"""Checks histories of sends, polls and transactions for the anomalies that Jepsen's Kafka workload names.

Each checker maps a `History` to one sentence per anomaly. `anomalies` runs the checkers that must find nothing, and
`curiosities` those whose findings are allowed but worth counting. Operations poll with read_committed, and producers
are idempotent.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from typing import Final

from tests.faults.simulation.transaction_history import History, Op, Outcome, Read, Send


def inconsistent_offsets(history: History) -> Iterator[str]:
    """One offset of a key holds two values."""
    for key, offsets in history.log.items():
        for offset, values in offsets.items():
            if len(values) > 1:
                yield f"offset {offset} of {key} holds {sorted(values)}"


def duplicates(history: History) -> Iterator[str]:
    """One value is at two offsets of its key."""
    for (key, value), places in history.index.items():
        if len(places) > 1:
            yield f"{value} is in {key} {len(places)} times"


def unsent(history: History) -> Iterator[str]:
    """A value is read from a key to which it was never sent."""
    for key, value in history.readers:
        if (key, value) not in history.writer:
            yield f"{value} is read from {key}, where nobody sent it"


def lost_writes(history: History) -> Iterator[str]:
    """Consumers have read past a value that must exist, but none has read it. If only another of its values shows that
    the transaction was committed, the transaction is torn."""
    highest = history.highest_read()
    for (key, value), op in history.writer.items():
        index = history.last_index(key, value)
        if index is None or (key, value) in history.readers or not history.has_committed(op):
            continue
        if index <= highest.get(key, -1):
            torn = "" if op.outcome is Outcome.OK else ", whose transaction is torn"
            yield f"{value} at index {index} of {key} is lost{torn}"


def aborted_reads(history: History) -> Iterator[str]:
    """G1a: a write that certainly failed is read."""
    for (key, value), readers in history.readers.items():
        writer = history.writer.get((key, value))
        if writer is not None and writer.outcome is Outcome.FAIL:
            yield f"{value} of {key} was not sent, or aborted, and process {readers[0].process} reads it"


def precommitted_reads(history: History) -> Iterator[str]:
    """A transaction reads its own writes."""
    for op in history.ops:
        own = {(send.key, send.value) for send in op.sends} if op.is_transaction else set()
        for read in op.reads:
            if (read.key, read.value) in own:
                yield f"a transaction of process {op.process} reads its own {read.value} of {read.key}"


def unseen(history: History) -> Iterator[str]:
    """A value that must exist was never read, although all keys have been read to their ends."""
    for (key, value), op in history.writer.items():
        if history.has_committed(op) and (key, value) not in history.readers:
            yield f"{value} of {key} is never seen"


def _steps(history: History, key: int, values: Iterable[int]) -> Iterator[tuple[int, int]]:
    """Returns pairs of consecutive indexes. Repeated values are left to `duplicates`."""
    last: int | None = None
    for value in values:
        index = history.last_index(key, value)
        if index is None:
            continue
        if last is not None:
            yield last, index
        last = index


def _by_key(items: Iterable[Read | Send]) -> dict[int, list[int]]:
    found: dict[int, list[int]] = {}
    for item in items:
        found.setdefault(item.key, []).append(item.value)
    return found


def internal_polls(history: History) -> Iterator[str]:
    """Within one operation a consumer skips records or goes back. This is allowed for keys that were revoked or
    assigned."""
    for op in history.ops:
        for key, values in _by_key(op.reads).items():
            for last, index in () if key in op.rebalanced else _steps(history, key, values):
                if index != last + 1:
                    yield f"process {op.process} goes from index {last} of {key} to {index} in one operation"


def external_polls(history: History) -> Iterator[str]:
    """From one operation to the next a consumer skips something, or goes back. Not for consumers that subscribe. A
    transaction that is not committed is taken back: the consumer goes on where it was before."""
    positions: dict[tuple[int, int], int] = {}
    for op in history.ops:
        if op.moves_to is not None:
            positions = {place: index for place, index in positions.items() if place[0] != op.process}
        for key, values in _by_key(op.reads).items():
            first, last = history.last_index(key, values[0]), history.last_index(key, values[-1])
            before = positions.get((op.process, key))
            if before is not None and first is not None and first != before + 1:
                yield f"process {op.process} goes from index {before} of {key} to {first}"
            if last is not None and (op.outcome is Outcome.OK or not op.is_transaction):
                positions[op.process, key] = last


def nonmonotonic_sends(history: History) -> Iterator[str]:
    """A later send of a process to a key precedes an earlier one in the log, within one operation or across two."""
    last: dict[tuple[int, int], int] = {}
    for op in history.ops:
        if not history.has_committed(op):
            continue
        for send in op.sends:
            index = history.last_index(send.key, send.value)
            place = op.process, send.key
            if index is None:
                continue
            if index <= last.get(place, -1):
                yield f"process {op.process} sends {send.value} to {send.key}: index {index} after {last[place]}"
            last[place] = index


def split_sends(history: History) -> Iterator[str]:
    """A value of another operation lies between two values of one operation. Allowed: transactions may interleave."""
    for op in history.ops:
        for key, values in _by_key(op.sends).items():
            for last, index in _steps(history, key, values):
                if index > last + 1:
                    yield f"between two values of process {op.process} in {key} are {index - last - 1} of others"


def reads_again(history: History) -> Iterator[str]:
    """A process reads a value twice, in operations that both count. Allowed for consumers that subscribe."""
    counts: dict[tuple[int, int, int], int] = {}
    for op in history.ops:
        if op.outcome is Outcome.OK:
            for read in op.reads:
                place = op.process, read.key, read.value
                counts[place] = counts.get(place, 0) + 1
    for (process, key, value), count in counts.items():
        if count > 1:
            yield f"process {process} reads {value} of {key} {count} times"


def circular_reads(history: History, *, with_writes: bool = False) -> Iterator[str]:
    """G1c: transactions form a cycle in which each reads a write of the next. With `with_writes`, the order in a log is
    an edge too; such cycles are allowed, because the writes of two transactions may interleave."""
    ops = [op for op in history.ops if op.is_transaction and history.has_committed(op)]
    numbers = {id(op): number for number, op in enumerate(ops)}
    edges: list[dict[int, None]] = [{} for _ in ops]

    def edge(source: Op | None, target: Op | None) -> None:
        first, second = numbers.get(id(source)), numbers.get(id(target))
        if first is not None and second is not None and first != second:
            edges[first][second] = None

    for place, readers in history.readers.items():
        for reader in readers:
            edge(history.writer.get(place), reader)
    for key, offsets in history.log.items() if with_writes else ():
        values = [next(iter(offsets[offset])) for offset in sorted(offsets)]
        for value, following in pairwise(values):
            edge(history.writer.get((key, value)), history.writer.get((key, following)))
    for circle in _components(edges):
        if len(circle) > 1:
            yield f"transactions of the processes {sorted(ops[each].process for each in circle)} read in a circle"


def _components(edges: list[dict[int, None]]) -> Iterator[list[int]]:
    """Strongly connected components (Tarjan), without recursion."""
    order: dict[int, int] = {}
    low: dict[int, int] = {}
    stack: list[int] = []
    on_stack: set[int] = set()
    for root in range(len(edges)):
        if root in order:
            continue
        work = [(root, iter(edges[root]))]
        order[root] = low[root] = len(order)
        stack.append(root)
        on_stack.add(root)
        while work:
            node, targets = work[-1]
            for target in targets:
                if target not in order:
                    order[target] = low[target] = len(order)
                    stack.append(target)
                    on_stack.add(target)
                    work.append((target, iter(edges[target])))
                    break
                if target in on_stack:
                    low[node] = min(low[node], order[target])
            else:
                work.pop()
                if work:
                    low[work[-1][0]] = min(low[work[-1][0]], low[node])
                if low[node] == order[node]:
                    found = stack[stack.index(node) :]
                    del stack[-len(found) :]
                    on_stack.difference_update(found)
                    yield found


Checker = Callable[[History], Iterator[str]]

NEVER: Final[dict[str, Checker]] = {
    "inconsistent-offsets": inconsistent_offsets,
    "duplicate": duplicates,
    "unsent": unsent,
    "lost-write": lost_writes,
    "aborted-read": aborted_reads,
    "precommitted-read": precommitted_reads,
    "internal-poll": internal_polls,
    "nonmonotonic-send": nonmonotonic_sends,
    "circular-read": circular_reads,
    "unseen": unseen,
}
"""The anomalies that no history may have. `unseen` needs a history that ends with everything read."""
WITHOUT_SUBSCRIBING: Final[dict[str, Checker]] = {"external-poll": external_polls}
"""The anomalies that are forbidden for consumers that assign keys to themselves."""
ALLOWED: Final[dict[str, Checker]] = {
    "split-send": split_sends,
    "read-again": reads_again,
    "circle-with-writes": lambda history: circular_reads(history, with_writes=True),
}


def anomalies(ops: Iterable[Op], *, is_subscribed: bool = False) -> dict[str, list[str]]:
    """Returns all anomalies of the history by name; empty if there are none."""
    return _found(NEVER if is_subscribed else {**NEVER, **WITHOUT_SUBSCRIBING}, History(ops))


def curiosities(ops: Iterable[Op]) -> dict[str, list[str]]:
    """Returns the allowed anomalies that occurred, by name."""
    return _found(ALLOWED, History(ops))


def _found(checkers: dict[str, Checker], history: History) -> dict[str, list[str]]:
    found = {name: list(checker(history)) for name, checker in checkers.items()}
    return {name: sentences for name, sentences in found.items() if sentences}
