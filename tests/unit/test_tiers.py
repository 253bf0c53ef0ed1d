"""A file that is skipped by mistake would silently lose its tests."""

from types import SimpleNamespace

import pytest

from tests.support.marks import check_extended_files, is_deselected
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
        ("def test_one(): ...", "extended and not long", True),
        ("def test_one(): ...", "not extended and not long", False),
        ("def test_one(): ...", "extended or long", False),
        ("pytest.param(1, marks=pytest.mark.extended)", "extended and not long", False),
        ("class TestOne:\n    pytestmark = pytest.mark.long", "not long", False),
    ],
)
def test_a_file_is_skipped_only_if_its_mark_deselects_all_tests(source, expression, expected):
    assert is_deselected(source, expression) == expected


def test_a_file_must_name_the_mark_extended_if_its_tests_have_it(tmp_path):
    item = SimpleNamespace(path=tmp_path / "test_one.py", get_closest_marker=lambda name: name == "extended")
    item.path.write_text("from cases import CASES")
    with pytest.raises(pytest.UsageError, match=r"test_one\.py"):
        check_extended_files([item])
    item.path.write_text("from cases import CASES  # Some are extended.")
    check_extended_files([item])


def test_the_help_of_make_fits_one_screen():
    recipe = (ROOT / "Makefile").read_text().partition("\nhelp:\n")[2].partition("\n\n")[0]
    assert 0 < len(recipe.splitlines()) <= 24
