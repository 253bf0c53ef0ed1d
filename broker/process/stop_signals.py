"""Handles stop signals throughout the life of a process.

One request to stop often arrives as several signals:

- timeout(1) signals the command, and then the command's process group.
- make(1) forwards the terminal's signal.
- systemd signals every process of a service.
- The supervisor of `--processes` also signals its nodes.

So signals within a second of the first count as one request. A later signal makes the process exit without a clean
shutdown.

SIGHUP is a stop signal too, unless the process was started with SIGHUP ignored, as under nohup(1).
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
"""The environment variable that gives the supervisor's process id to each node under `--processes`."""


class SignalAction(Enum):
    STOP = auto()
    SAME = auto()
    """Do nothing, because the signal only repeats a stop request that has just been received."""
    HURRY = auto()
    """Exit immediately, without a clean shutdown."""


class ShutdownRequest:
    """Decides what each stop signal means: a clean stop, a repetition of the same request, or an immediate exit."""

    def __init__(self, monotonic: Callable[[], float], *, never_hurries: bool = False) -> None:
        self._monotonic = monotonic
        self._never_hurries = never_hurries
        self._first_s: float | None = None

    def add_signal(self) -> SignalAction:
        """Records a signal and returns the action to take."""
        now_s = self._monotonic()
        if self._first_s is None:
            self._first_s = now_s
            return SignalAction.STOP
        return (
            SignalAction.SAME if self._never_hurries or now_s - self._first_s <= SAME_REQUEST_S else SignalAction.HURRY
        )


def has_parent() -> bool:
    """Whether this node runs under the supervisor of `--processes`. The supervisor kills the node if a clean shutdown
    takes too long."""
    return os.environ.get(PARENT) == str(os.getppid())


def stop_with_parent(loop: asyncio.AbstractEventLoop, parent: int) -> None:
    """Arranges for this process to get SIGTERM when its parent exits. This function is not needed on Linux, where
    `processes.py` asks the kernel to send the signal.
    """
    if os.getppid() != parent:
        os.kill(os.getpid(), signal.SIGTERM)
    else:
        loop.call_later(PARENT_CHECK_INTERVAL_S, stop_with_parent, loop, parent)


def stop_signals() -> list[signal.Signals]:
    hang_up = [] if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else [signal.SIGHUP]
    return [signal.SIGTERM, signal.SIGINT, *hang_up]


def leave_on_signals() -> None:
    """Installs handlers that make the process exit immediately on a stop signal. These handlers are for the early phase
    of startup, when nothing has been opened yet.

    The signals' default action is not enough, because PID 1 in a container receives only signals for which it has a
    handler.
    """
    for number in stop_signals():
        signal.signal(number, lambda *_: os._exit(0))


def ignore_signals() -> None:
    """Ignores signals from now on, so that they cannot change the exit code."""
    for number in stop_signals():
        signal.signal(number, signal.SIG_IGN)


class EarlySignals:
    """Records signals until the event loop can handle them."""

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
