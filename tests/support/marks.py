"""The marks `extended` and `long`, which move a test from `make test` to `make test-all` or `make long`."""

import re

import pytest

_FILE_MARK = re.compile(r"^pytestmark = \[?pytest\.mark\.(extended|long)\b", re.MULTILINE)


def mark_long(values, *slow):
    """Returns `values` as parameters of a test. The `slow` ones have the mark `long`."""
    assert all(each in values for each in slow), slow
    return [pytest.param(each, marks=pytest.mark.long) if each in slow else each for each in values]


def is_deselected(source, expression):
    """Whether `-m expression` certainly selects no test of a file, so that pytest need not import it."""
    terms = expression.split(" and ")
    if not all(re.fullmatch(r"(not )?\w+", term) for term in terms):
        return False
    mark = _FILE_MARK.search(source)
    return (mark is not None and f"not {mark[1]}" in terms) or ("extended" in terms and not names_extended(source))


def names_extended(source):
    return "extended" in source


def check_extended_files(items):
    """Refuses a file that `make test-all` would omit although it has tests for it. `make test` imports such a file."""
    paths = {item.path for item in items if item.get_closest_marker("extended")}
    if omitted := sorted(str(path) for path in paths if not names_extended(path.read_text(encoding="utf-8"))):
        raise pytest.UsageError(f"these files import the mark `extended`, and must name it in a comment: {omitted}")
