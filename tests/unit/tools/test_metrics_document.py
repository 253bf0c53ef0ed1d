"""docs/reference/metrics.md is written from the table of metrics."""

from __future__ import annotations

import re

import pytest

from broker.web.metrics.table import METRICS
from docs.generators.metrics_document import DOCUMENT, metrics_document
from tests.support.manual import section

pytestmark = pytest.mark.extended


def test_the_document_is_current():
    assert DOCUMENT.read_text() == metrics_document(), "stale: run `make docs`"


def test_the_recommended_metrics_exist():
    table = section("run/metrics", "The most useful ones")
    names = set(re.findall(r"`((?:kafka|barnabas|process)_\w+)", table))
    assert names
    assert names - METRICS.keys() == set()
