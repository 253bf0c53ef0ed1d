"""Reads single key presses while a command runs."""

from __future__ import annotations

import os
import select
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from common.interrupts import cleanup_on_interrupt


@contextmanager
def pressed_keys() -> Iterator[Callable[[float], str]]:
    """Yields a function that waits for a key press, for at most the number of seconds in its argument.

    The function returns the key, or an empty string on a timeout. If standard input is not a terminal, the function
    just sleeps.
    """
    if not sys.stdin.isatty():
        yield _sleep
        return
    import tty

    descriptor = sys.stdin.fileno()
    with preserve_terminal_mode(descriptor):
        tty.setcbreak(descriptor)
        yield lambda seconds: _key(descriptor, seconds)


@contextmanager
def preserve_terminal_mode(terminal: int) -> Iterator[None]:
    """Saves the terminal's mode, such as its echo setting, and restores the mode when the block ends."""
    import termios

    restore = partial(termios.tcsetattr, terminal, termios.TCSADRAIN, termios.tcgetattr(terminal))
    try:
        with cleanup_on_interrupt(restore):
            yield
    finally:
        restore()


def _key(descriptor: int, seconds: float) -> str:
    ready, _, _ = select.select([descriptor], [], [], max(0.0, seconds))
    return os.read(descriptor, 1).decode(errors="replace") if ready else ""


def _sleep(seconds: float) -> str:
    time.sleep(max(0.0, seconds))
    return ""
