"""Sets up the standard streams, which may be a terminal, a pipe, or closed."""

from __future__ import annotations

import errno
import io
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from client.errors import ClientError

_NO_SPACE: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)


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


@contextmanager
def writing_output() -> Iterator[None]:
    """Flushes standard output at the end. Raises ClientError if there is no space for what the block has written."""
    try:
        yield
        sys.stdout.flush()
    except OSError as error:
        if error.errno not in _NO_SPACE:
            raise
        raise ClientError(f"{error.filename or 'The output'} cannot be written: {error.strerror}") from None


def flush_before_error() -> None:
    """Flushes standard output, or discards it if that fails, so that the command can still report its error."""
    try:
        sys.stdout.flush()
    except OSError:
        give_up_output()
