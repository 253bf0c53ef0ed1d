"""docs/permissions.md is written from the table of APIs."""

from __future__ import annotations

from docs.generators.acl_document import DOCUMENT, acl_document


def test_the_document_is_fresh() -> None:
    assert DOCUMENT.read_text() == acl_document(), "stale: run `make docs`"
