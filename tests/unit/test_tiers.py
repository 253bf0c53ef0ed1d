"""A file that is skipped by mistake would silently lose its tests."""

import pytest

from tests.support.marks import is_deselected
from tests.support.node import ROOT


@pytest.mark.parametrize(
    ("source", "expression", "expected"),
    [
        ("pytestmark = pytest.mark.extended", "not extended and not long", True),
        ("pytestmark = [pytest.mark.long, pytest.mark.timeout(9)]", "extended and not long", True),
        ("pytestmark = pytest.mark.extended", "extended and not long", False),
        ("pytestmark = pytest.mark.extended", "long", False),
        ("pytestmark = pytest.mark.long", "", False),
        ("pytestmark = pytest.mark.long", "long or extended and not long", False),
        ("@pytest.mark.long", "not long", False),
        ("class TestOne:\n    pytestmark = pytest.mark.long", "not long", False),
    ],
)
def test_a_file_is_skipped_only_if_its_mark_deselects_all_tests(source, expression, expected):
    assert is_deselected(source, expression) == expected


def test_the_help_of_make_fits_one_screen():
    recipe = (ROOT / "Makefile").read_text().partition("\nhelp:\n")[2].partition("\n\n")[0]
    assert 0 < len(recipe.splitlines()) <= 24
