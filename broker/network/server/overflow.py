"""Decides which large request may be read while request memory is full.

If incomplete requests fill the memory and all reading stops, none of them can ever finish. So one sender at a time gets
the *turn*: the node reads its request beyond the memory limit. The sender keeps the turn until that request's memory is
released.

A slow sender with the turn would keep everyone waiting, so the node takes the turn away. If a fast sender is waiting,
that happens at once. If another slow sender is waiting, it happens after `TURN_S`. The interrupted sender loses little
time, because the kernel keeps buffering its data. A sender counts as fast until it is measured to be slow.

The bytes of an interrupted sender stay in memory, so several senders can be beyond the limit at once. These rules bound
the excess:

- All senders together may exceed the limit by the maximum request size.
- Slow senders together may use half of that allowance, in the order in which they began to wait. The first slow sender
  may always finish its request.
- The sender with the turn may need more than is left of the allowance. The node then closes the connections of
  interrupted senders, newest first.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from broker.network.server.limits import FAST_BYTES_PER_S, SenderPace

TURN_S: Final = 0.05
SLOW_TURN_INTERVAL_S: Final = 5 * TURN_S
"""The interval at which a slow sender of a large request gets priority, so that fast senders cannot starve it.

While request memory is full, the node reads only one large request at a time. A fast sender normally interrupts a slow
one. Once per interval, a slow sender is not interrupted.
"""
_LAST_READ_S: Final = 0.002


class LargeRequestReader(Protocol):
    """The part of a connection's reader that `OverflowQueue` uses."""

    pace: SenderPace

    @property
    def arrived_bytes(self) -> int: ...

    @property
    def missing_bytes(self) -> int:
        """How many bytes of the connection's large request have not arrived yet."""
        ...

    @property
    def max_request_bytes(self) -> int: ...

    def set_reading(self, is_reading: bool) -> None: ...
    def close_for(self, reason: str) -> None: ...


@dataclass(slots=True)
class _Turn:
    reader: LargeRequestReader
    is_protected: bool
    """Whether this turn is safe from interruption by fast senders. A turn is the permission to read beyond the memory
    limit.

    Normally a fast sender takes the turn from a slow sender at once. To keep slow senders from starving, a slow sender
    gets a protected turn once per `SLOW_TURN_INTERVAL_S`. The protection ends if the sender is still slow after
    `TURN_S`.
    """
    missing_bytes_min: int
    """The lowest value that `reader.missing_bytes` may reach before the node has to free memory.

    All readers together may exceed the memory limit by the maximum request size. Suppose that 30 MB of this allowance
    are left, and that 50 MB of the request have not arrived yet. The value is then 20 MB. If `reader.missing_bytes`
    falls below that value, the node closes other connections that have read beyond the memory limit.
    """
    checked_missing_bytes: int
    is_received: bool = False


class OverflowQueue:
    def __init__(self, loop: asyncio.AbstractEventLoop, monotonic: Callable[[], float]) -> None:
        self._loop = loop
        self._monotonic = monotonic
        self.waiting: dict[LargeRequestReader, None] = {}
        """The readers of the connections that are paused because request memory is full. They are in the order in which
        they began to wait."""
        self.has_delayed = False
        """Whether any connection has had to wait for request memory since the server last reset this flag."""
        self._is_memory_full = False
        self._turn: _Turn | None = None
        self._missing_at_first: dict[LargeRequestReader, int] = {}
        """Each reader's `missing_bytes` before it began to read beyond the memory limit.

        Subtracting the current `missing_bytes` gives the number of bytes read beyond the limit. A reader is added when
        it is first allowed to read beyond the limit. `_find_slow_reader` also adds the slow readers that are still
        waiting for that permission.
        """
        self._slow_turn_due_s = 0.0
        self._timer: asyncio.TimerHandle | None = None

    # The memory.

    def on_memory_full(self) -> None:
        self._is_memory_full = True
        if self._turn is None and self.waiting:
            self._pass_turn()

    def on_memory_free(self, free_bytes: float) -> None:
        """Resumes reading on connections that were waiting for request memory. It resumes just enough connections for
        their requests to fill `free_bytes`.

        Resuming all waiting connections would fill the memory with incomplete requests again. But the resumed
        connections may receive no data, and leave the memory unused. In that case a timer resumes the remaining
        connections a little later.
        """
        self._is_memory_full, self._turn = False, None
        self._missing_at_first.clear()
        while self.waiting and free_bytes >= 0:
            reader = next(iter(self.waiting))
            del self.waiting[reader]
            free_bytes -= reader.missing_bytes
            reader.set_reading(True)

    # The readers.

    def has_turn(self, reader: LargeRequestReader) -> bool:
        return self._turn is not None and self._turn.reader is reader and not self._turn.is_received

    def request_turn(self, reader: LargeRequestReader) -> bool:
        """Asks for permission to keep reading while request memory is full. If the result is False, the reader is
        resumed later.
        """
        turn = self._turn
        if turn is not None and self.has_turn(reader):
            self._enforce_bound(turn)
            return True
        if reader not in self.waiting:
            reader.pace.classify(self._monotonic(), reader.arrived_bytes)
            self.waiting[reader] = None
            if turn is None or (not reader.pace.is_slow and self._is_interruptible(turn)):
                self._pass_turn()
            self._on_waiting()
        return reader not in self.waiting

    def on_received(self, reader: LargeRequestReader) -> None:
        """Records that the reader's large request has fully arrived, or will never be completed."""
        self.waiting.pop(reader, None)
        self._missing_at_first.pop(reader, None)
        if self._turn is not None and self._turn.reader is reader:
            self._turn.is_received = True

    def on_released(self, reader: LargeRequestReader) -> None:
        """Records that the memory of the reader's complete requests has been freed.

        Only one reader at a time may read beyond the memory limit. If `reader` has that permission and its large
        request is complete, the permission passes to the next waiting reader.
        """
        if self._turn is not None and self._turn.reader is reader and self._turn.is_received:
            self._turn = None
            self._pass_turn()

    # Turns.

    def _is_interruptible(self, turn: _Turn) -> bool:
        return turn.reader.pace.is_slow and not (turn.is_protected or turn.is_received)

    def _pass_turn(self) -> None:
        """Passes the permission to read beyond the memory limit to the next eligible waiting reader.

        The reader that had the permission goes back to waiting.
        """
        now_s = self._monotonic()
        is_slow_due = now_s >= self._slow_turn_due_s
        fast = next((each for each in self.waiting if not each.pace.is_slow), None)
        reader = (self._find_slow_reader() if fast is None or is_slow_due else None) or fast
        if reader is None:
            return
        is_protected = is_slow_due and reader is not fast
        if is_slow_due:
            self._slow_turn_due_s = now_s + SLOW_TURN_INTERVAL_S
        del self.waiting[reader]
        if self._turn is not None:
            self.waiting[self._turn.reader] = None
            self._turn.reader.set_reading(False)
        self._missing_at_first.setdefault(reader, reader.missing_bytes)
        room_bytes = reader.max_request_bytes - sum(map(self._bytes_beyond_limit, self._missing_at_first))
        self._turn = _Turn(reader, is_protected, reader.missing_bytes - room_bytes, reader.missing_bytes)
        reader.set_reading(True)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._on_waiting()

    def _find_slow_reader(self) -> LargeRequestReader | None:
        """Chooses the next slow reader that may read beyond the memory limit. Returns None if none qualifies.

        A reader receives one connection's requests, and counts as slow if its client sends slowly. Slow readers share
        an allowance of extra memory, which is half of the maximum request size. They get their shares in the order in
        which they began to wait. The first reader always qualifies. A later reader qualifies only if enough of the
        allowance is left to finish its request.
        """
        slow = [each for each in self.waiting if each.pace.is_slow]
        if not slow:
            return None
        for reader in slow:
            self._missing_at_first.setdefault(reader, reader.missing_bytes)
        first, *others = self._missing_at_first
        allowed, room_bytes = {first}, first.max_request_bytes // 2 - self._bytes_beyond_limit(first)
        for reader in others:
            if self._missing_at_first[reader] <= room_bytes:
                room_bytes -= self._missing_at_first[reader]
                allowed.add(reader)
        return next((each for each in slow if each in allowed), None)

    def _bytes_beyond_limit(self, reader: LargeRequestReader) -> int:
        return self._missing_at_first[reader] - reader.missing_bytes

    def _enforce_bound(self, turn: _Turn) -> None:
        while turn is self._turn and turn.reader.missing_bytes < turn.missing_bytes_min:
            others = [each for each in self._missing_at_first if each is not turn.reader]
            sizes = [self._bytes_beyond_limit(each) for each in others]
            # Some may have disconnected since the turn began.
            room_bytes = turn.reader.max_request_bytes - sum(sizes)
            turn.missing_bytes_min = self._missing_at_first[turn.reader] - room_bytes
            if turn.reader.missing_bytes >= turn.missing_bytes_min or not any(sizes):
                return
            latest = [each for each, size in zip(others, sizes, strict=True) if size][-1]
            self.on_received(latest)
            latest.close_for("it is too slow, and another request needs its memory (queued.max.request.bytes)")

    # The timer, which runs only while readers wait.

    def _on_waiting(self) -> None:
        if not self.waiting:
            return
        self.has_delayed = True
        if self._timer is None:
            if self._turn is not None:
                self._turn.checked_missing_bytes = self._turn.reader.missing_bytes
            self._timer = self._loop.call_later(TURN_S, self._on_timer, self._monotonic() + 2 * TURN_S)

    def _on_timer(self, late_s: float | None) -> None:
        if late_s is not None and self._monotonic() > late_s:
            # The node was busy, and may not have read the socket yet.
            self._timer = self._loop.call_later(_LAST_READ_S, self._on_timer, None)
            return
        self._timer, turn = None, self._turn
        if not self._is_memory_full:
            self.on_memory_free(float("inf"))
        elif turn is None:
            self._pass_turn()
        elif not turn.is_received and (
            turn.checked_missing_bytes - turn.reader.missing_bytes < FAST_BYTES_PER_S * TURN_S
        ):
            turn.reader.pace.is_slow, turn.is_protected = True, False
            self._pass_turn()
        self._on_waiting()
