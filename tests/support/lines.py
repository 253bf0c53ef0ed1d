"""Runs `barnabas topic` and similar commands in this process, and checks them against a table."""

from __future__ import annotations

import io
import json
import shlex
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import redirect_stderr, redirect_stdout
from typing import Any, Final, NamedTuple
from unittest import mock

from commands.client import COMMANDS
from commands.client.main import main
from common.exits import FAILED, OK
from tests.support.kafka_commands import Done

_READING: Final = ("list", "get", "describe", "info", "health", "dirs")
"""Actions that change nothing."""


class Line(NamedTuple):
    """A command and its expected result: rows with at least these values, or a part of the error."""

    words: str
    expected: Sequence[Mapping[str, Any]] | str
    stdin: str = ""
    code: int | None = None
    """The exit code, where that is not the one that goes with rows or an error."""


def run_line(words: str, bootstrap: str, stdin: str = "") -> Done:
    """Runs a cluster command whose output is not a terminal."""
    command, *rest = shlex.split(words)
    assert command in COMMANDS
    out, errors = io.StringIO(), io.StringIO()
    with redirect_stdout(out), redirect_stderr(errors), mock.patch.object(sys, "stdin", io.StringIO(stdin)):
        try:
            code = main([command, *rest, "-b", bootstrap])
        except SystemExit as error:
            code = int(error.code or 0)
    return Done(code, out.getvalue(), errors.getvalue())


def problems(lines: Iterable[Line], bootstrap: str, settle: Callable[[], None] = lambda: None) -> list[str]:
    """Runs the lines in order, and returns the unexpected results.

    `settle` is called after changes, for brokers that learn of them only after the response.
    """
    found = []
    for line in lines:
        done = run_line(line.words, bootstrap, line.stdin)
        if not _is_expected(line, done):
            found.append(f"barnabas {line.words}\n  ended with {done.code}\n{done.out}{done.errors}")
        if done.code == OK and done.out and line.words.split()[1] not in _READING:
            settle()
    return found


def _is_expected(line: Line, done: Done) -> bool:
    if isinstance(line.expected, str):
        return done.code == (FAILED if line.code is None else line.code) and line.expected in done.errors
    rows = [json.loads(row) for row in done.out.splitlines()]
    return (
        done.code == (OK if line.code is None else line.code)
        and len(rows) == len(line.expected)
        and all(_has(row, expected) for row, expected in zip(rows, line.expected, strict=True))
    )


def _has(found: Any, expected: Any) -> bool:
    """Whether a value is as expected; objects may have more in them."""
    if isinstance(expected, Mapping):
        return isinstance(found, Mapping) and all(
            key in found and _has(found[key], each) for key, each in expected.items()
        )
    if isinstance(expected, list):
        return len(found) == len(expected) and all(map(_has, found, expected, strict=False))
    return bool(found == expected)
