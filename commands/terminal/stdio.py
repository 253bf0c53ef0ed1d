"""Sets up the standard streams, which may be a terminal, a pipe, or closed."""

from __future__ import annotations

import io
import os
import sys


def prepare() -> None:
    """Prepares standard input, output and error at the start of a command.

    A closed input or output is replaced by /dev/null. Output is encoded as UTF-8, regardless of the locale.
    """
    if sys.stdin is None:
        sys.stdin = open(os.devnull)  # noqa: SIM115
    if sys.stdout is None:
        sys.stdout = open(os.devnull, "w")  # noqa: SIM115
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors="backslashreplace")


def give_up_output() -> None:
    """Discards further output after a broken pipe (`| head`), so that the interpreter does not complain at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
