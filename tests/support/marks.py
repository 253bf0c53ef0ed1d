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
    mark = _FILE_MARK.search(source)
    terms = expression.split(" and ")
    is_conjunction = all(re.fullmatch(r"(not )?\w+", term) for term in terms)
    return mark is not None and is_conjunction and f"not {mark[1]}" in terms
