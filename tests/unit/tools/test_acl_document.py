"""docs/reference/permissions.md is written from the table of APIs."""

from __future__ import annotations

import pytest

from docs.generators.acl_document import DOCUMENT, acl_document

pytestmark = pytest.mark.extended


def test_the_document_is_fresh() -> None:
    assert DOCUMENT.read_text() == acl_document(), "stale: run `make docs`"
