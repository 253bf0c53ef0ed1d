"""Makes the indexes of small segments use their files, as those of full segments do."""

from contextlib import contextmanager
from unittest.mock import patch

import pytest

from storage import paged_index, segment


@contextmanager
def small_index_pages():
    with (
        patch.multiple(paged_index, TAIL_ENTRIES=2, PAGE_ENTRIES=3, SPILL_ENTRIES=4),
        patch.object(segment, "TAIL_ENTRIES", 2),
    ):
        yield


@pytest.fixture(scope="module", autouse=True)
def with_small_index_pages():
    """Applies to each test module that imports it."""
    with small_index_pages():
        yield
