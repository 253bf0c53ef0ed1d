"""Counts the work that something takes: unlike its time, that is the same on every machine."""

from __future__ import annotations

import sys
import tracemalloc
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any


def calls_of(function: Callable[[], object]) -> int:
    """Returns how many functions a function calls, directly or not."""
    calls = 0

    def count(_frame: object, event: str, _: object) -> None:
        nonlocal calls
        calls += event in ("call", "c_call")

    before = sys.getprofile()
    sys.setprofile(count)
    try:
        function()
    finally:
        sys.setprofile(before)
    return calls


@contextmanager
def counted_lines(*packages: str) -> Iterator[Counter[str]]:
    """Counts the lines that run in these packages, by function. Unlike `calls_of`, it sees loops that call nothing."""
    lines: Counter[str] = Counter()

    def trace(frame: Any, event: str, _: object) -> Any:
        if not frame.f_globals.get("__name__", "").startswith(packages):
            return None
        lines[frame.f_code.co_qualname] += event == "line"
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        yield lines
    finally:
        sys.settrace(before)


def peak_bytes_of(function: Callable[[], object]) -> int:
    """Returns the most memory that a function holds at once, as far as Python allocates it."""
    tracemalloc.start()
    try:
        function()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
