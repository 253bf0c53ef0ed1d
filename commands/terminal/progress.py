"""A progress bar, shown only on a terminal, so that standard error stays clean in scripts and logs."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from common.interrupts import cleanup_on_interrupt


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
