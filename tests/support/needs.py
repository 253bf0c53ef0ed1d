"""A test that needs a tool says so: it is skipped with the reason where the tool is missing, and fails in CI.

A test that needs Linux is skipped elsewhere, in CI, too.
"""

from __future__ import annotations

import os
import sys

import pytest

is_quick_test = False
"""Whether the running test belongs to `make test`. tests/conftest.py sets it."""


def needs_tool(available: bool, reason: str) -> None:
    """Like `needs`, for a program or privilege that `make test` has to do without."""
    if is_quick_test:
        pytest.fail(f"a test of `make test` needs {reason}: mark it `extended`")
    needs(available, reason)


def needs(available: bool, reason: str) -> None:
    if available:
        return
    if os.environ.get("CI") == "true":
        pytest.fail(f"missing in CI: {reason}")
    pytest.skip(reason)


def needs_linux(reason: str) -> None:
    if sys.platform != "linux":
        pytest.skip(reason)


def forget_cached(file: int) -> None:
    """Syncs a file, and drops it from the page cache."""
    if sys.platform != "linux":
        pytest.skip("only Linux empties its page cache on demand")
    os.fsync(file)
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
