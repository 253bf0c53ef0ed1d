"""Ctrl-C ends a command at once, with exit code 130, as shells have it.

No KeyboardInterrupt is raised: where it meets the start of an extension module, that crashes, and where it meets a
callback, it is printed and lost. A command that would leave something behind says so by `cleanup_on_interrupt`.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType
from typing import Final

INTERRUPTED: Final = 130
_steps: Final[list[Callable[[], object]]] = []


def end_at_ctrl_c() -> None:
    """Is called once, before a command begins. Who has started it with Ctrl-C ignored wants to have it so."""
    if signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
        signal.signal(signal.SIGINT, _end)


@contextmanager
def cleanup_on_interrupt(step: Callable[[], object]) -> Iterator[None]:
    """Has `step` done where Ctrl-C ends the process inside of the block."""
    _steps.append(step)
    try:
        yield
    finally:
        _steps.remove(step)


def _end(number: int, frame: FrameType | None) -> None:
    signal.signal(signal.SIGINT, lambda *_: os._exit(INTERRUPTED))  # Who presses it twice does not want to wait.
    for step in reversed(_steps):
        with suppress(Exception):
            step()
    with suppress(Exception):
        sys.stdout.flush()  # Lines that were begun are ended.
    os._exit(INTERRUPTED)
