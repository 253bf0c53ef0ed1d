"""Makes Ctrl-C end a command at once, with exit code 130, as shells expect.

No KeyboardInterrupt is raised, for two reasons. The exception crashes an extension module that is initializing. And if
the exception is raised in a callback, Python only prints it and continues. A command that needs to clean up uses
`cleanup_on_interrupt`.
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
    """Installs a handler that makes Ctrl-C exit the process.

    Call it once before a command starts. If the process was started with SIGINT ignored, the signal stays ignored.
    """
    if signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
        signal.signal(signal.SIGINT, _end)


@contextmanager
def cleanup_on_interrupt(step: Callable[[], object]) -> Iterator[None]:
    """Runs `step` before the process exits, if Ctrl-C is pressed during the `with` block."""
    _steps.append(step)
    try:
        yield
    finally:
        _steps.remove(step)


def _end(number: int, frame: FrameType | None) -> None:
    signal.signal(signal.SIGINT, lambda *_: os._exit(INTERRUPTED))  # A second Ctrl-C exits without waiting.
    for step in reversed(_steps):
        with suppress(Exception):
            step()
    with suppress(Exception):
        sys.stdout.flush()  # Completes partly written lines.
    os._exit(INTERRUPTED)
