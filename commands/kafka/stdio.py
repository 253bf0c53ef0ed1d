"""Standard input and output, whatever is behind them: a terminal, a pipe, nothing at all."""

from __future__ import annotations

import io
import os
import sys


def prepare() -> None:
    """Prepares the standard streams.

    Those that the caller has closed are empty. Text goes out as Java prints it, whatever the locale."""
    if sys.stdin is None:
        sys.stdin = open(os.devnull)  # noqa: SIM115
    if sys.stdout is None:
        sys.stdout = open(os.devnull, "w")  # noqa: SIM115
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors="backslashreplace")


def give_up_output() -> None:
    """Throws output away from now on, because its reader has gone (`| head`). It keeps the interpreter from complaining
    at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
