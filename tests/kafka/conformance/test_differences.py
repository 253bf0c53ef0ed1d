"""The list of differences is documented, and has no obsolete entries."""

from __future__ import annotations

import pytest

from bench.pages import ROOT
from tests.kafka.conformance.brokers import has_compared_all
from tests.kafka.conformance.differences import DIFFERENCES, sections, seen

pytestmark = pytest.mark.extended


def test_the_document_is_up_to_date() -> None:
    for section in sections():
        assert section.applied() == (ROOT / section.page).read_text(), "make docs"


def test_every_difference_is_still_one() -> None:
    """Runs last (see conftest)."""
    if not has_compared_all():
        pytest.skip("only after all cases")
    assert [each.what for each in DIFFERENCES if each not in seen and not each.unshown] == []
