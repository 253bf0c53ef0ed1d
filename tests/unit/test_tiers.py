"""A pattern that matches no file would silently move tests out of their tier."""

from tests import tiers
from tests.support.node import ROOT


def test_every_pattern_matches_a_file():
    patterns = [each.partition("::")[0] for each in (*tiers.QUICK, *tiers.EXCEPT)]
    assert [each for each in patterns if not any((ROOT / "tests").glob(each))] == []


def test_the_help_of_make_fits_one_screen():
    recipe = (ROOT / "Makefile").read_text().partition("\nhelp:\n")[2].partition("\n\n")[0]
    assert 0 < len(recipe.splitlines()) <= 24
