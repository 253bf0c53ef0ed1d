"""The references of commands and findings are current and complete."""

from admin.diagnosis.kinds import KINDS
from docs.generators import commands_document, findings_document


def test_the_documents_are_current():
    assert commands_document.DOCUMENT.read_text() == commands_document.commands_document(), "run `make docs`"
    assert findings_document.DOCUMENT.read_text() == findings_document.findings_document(), "run `make docs`"


def test_the_reference_has_all_kinds():
    page = findings_document.findings_document()
    assert [kind for kind in KINDS if f"`{kind}`" not in page] == []
