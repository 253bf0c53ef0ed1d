"""A progress bar, shown only on a terminal, so that standard error stays clean in scripts and logs."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from common.interrupts import cleanup_on_interrupt

_LONG_S: Final = 2.0


def is_watched() -> bool:
    """Whether a progress bar would be visible."""
    return sys.stderr.isatty()


@contextmanager
def progress(what: str, total: float | None) -> Iterator[Callable[[float], None]]:
    """Shows a progress bar labelled `what` while the `with` block runs. Yields a function to call with the amount done
    so far.

    `total` is the full amount, or None if it is unknown.
    """
    if not is_watched():
        yield lambda done: None
        return
    from rich.console import Console
    from rich.progress import Progress

    bar = Progress(console=Console(stderr=True), transient=True)
    with bar, cleanup_on_interrupt(bar.stop):
        task = bar.add_task(what, total=total)
        yield lambda done: bar.update(task, completed=done)


@contextmanager
def record_count(what: str) -> Iterator[Callable[[int], None]]:
    """Shows how many records are done, for work of unknown size. Yields a function to call with that number.

    Nothing appears in the first seconds, so that a short pipeline's commands do not write over each other.
    """
    if not is_watched():
        yield lambda done: None
        return
    from rich.console import Console
    from rich.progress import Progress, TimeElapsedColumn

    columns = ("{task.description}", "{task.completed:,} records", TimeElapsedColumn())
    bar = Progress(*columns, console=Console(stderr=True), transient=True)
    task, began_s = bar.add_task(what, total=None), time.monotonic()

    def update(done: int) -> None:
        bar.update(task, completed=done)
        if not bar.live.is_started and time.monotonic() - began_s >= _LONG_S:
            stack.enter_context(bar)

    with ExitStack() as stack, cleanup_on_interrupt(bar.stop):
        yield update


@contextmanager
def byte_progress(what: str, total: int) -> Iterator[Callable[[int], None]]:
    """Shows a progress bar with bytes, rate and remaining time. Yields a function that advances the bar by a number of
    bytes.
    """
    if not is_watched():
        yield lambda size: None
        return
    from rich.console import Console
    from rich.progress import BarColumn, DownloadColumn, Progress, TimeRemainingColumn, TransferSpeedColumn

    columns = ("{task.description}", BarColumn(), DownloadColumn(), TransferSpeedColumn(), TimeRemainingColumn())
    bar = Progress(*columns, console=Console(stderr=True), transient=True)
    with bar, cleanup_on_interrupt(bar.stop):
        task = bar.add_task(what, total=total)
        yield lambda size: bar.advance(task, size)
