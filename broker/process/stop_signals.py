"""Signals that stop a process of ours, from its first moment to its last.

Who stops a node often sends several: timeout(1) signals the command and then its group, make passes on what the
terminal has sent to all, systemd signals every process of a service, and `--processes` tells its nodes once more. So
what comes within a second of the first is one wish to stop. A later signal does not wait for a clean stop.

SIGHUP counts unless it was ignored when the process began: that is what nohup(1) does.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from enum import Enum, auto
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import asyncio

SAME_REQUEST_S: Final = 1.0
PARENT_CHECK_INTERVAL_S: Final = 1.0
PARENT: Final = "BARNABAS_PARENT"
"""The variable that tells a node under `--processes` the id of its parent."""


class SignalAction(Enum):
    STOP = auto()
    SAME = auto()
    """The signal belongs to a wish that was there before."""
    HURRY = auto()
    """The process is to leave at once, without a clean stop."""


class ShutdownRequest:
    """Tells what the signals so far ask for."""

    def __init__(self, monotonic: Callable[[], float], *, never_hurries: bool = False) -> None:
        self._monotonic = monotonic
        self._never_hurries = never_hurries
        self._first_s: float | None = None

    def add_signal(self) -> SignalAction:
        """Takes one more signal, and returns what it asks for."""
        now_s = self._monotonic()
        if self._first_s is None:
            self._first_s = now_s
            return SignalAction.STOP
        return (
            SignalAction.SAME if self._never_hurries or now_s - self._first_s <= SAME_REQUEST_S else SignalAction.HURRY
        )


def has_parent() -> bool:
    """Tells whether this is a node under `--processes`. Its parent kills it where a clean stop takes too long."""
    return os.environ.get(PARENT) == str(os.getppid())


def stop_with_parent(loop: asyncio.AbstractEventLoop, parent: int) -> None:
    """Sends this process SIGTERM once its parent is gone, as Linux does by itself if it is asked (`processes.py`)."""
    if os.getppid() != parent:
        os.kill(os.getpid(), signal.SIGTERM)
    else:
        loop.call_later(PARENT_CHECK_INTERVAL_S, stop_with_parent, loop, parent)


def stop_signals() -> list[signal.Signals]:
    hang_up = [] if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else [signal.SIGHUP]
    return [signal.SIGTERM, signal.SIGINT, *hang_up]


def leave_on_signals() -> None:
    """Has signals end the process at once, as long as nothing is open.

    The first process of a container gets no signal that it has no handler for."""
    for number in stop_signals():
        signal.signal(number, lambda *_: os._exit(0))


def ignore_signals() -> None:
    """Ignores signals from now on. All is done, and the exit code is to say how."""
    for number in stop_signals():
        signal.signal(number, signal.SIG_IGN)


class EarlySignals:
    """Remembers signals until there is an event loop to take them."""

    def __init__(self) -> None:
        self._numbers = stop_signals()
        self._early: list[signal.Signals] = []
        for number in self._numbers:
            signal.signal(number, lambda number, _: self._early.append(signal.Signals(number)))

    def hand_over(self, loop: asyncio.AbstractEventLoop, on_signal: Callable[[signal.Signals], None]) -> None:
        for number in self._numbers:
            loop.add_signal_handler(number, on_signal, number)
        for number in self._early:
            on_signal(number)
