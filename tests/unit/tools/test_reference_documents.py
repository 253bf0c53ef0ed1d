"""The references of commands and findings are current and complete."""

import re

from admin.diagnosis.finding import NOT_CHECKED, Finding, Severity
from admin.watch.checks import is_urgent, report_failure
from docs.generators import commands_document, findings_document
from docs.generators.finding_kinds import KINDS, NOTE, SENT_NOTE
from protocol.extensions.apply_status import ApplyState
from protocol.extensions.group_backlog import BacklogKind
from protocol.extensions.refusals import RefusalKind
from tests.support.finding_kinds import find_kinds_in_source
from tests.support.launcher import ROOT
from tests.support.manual import section

DESCRIBED = {kind.name: kind for kinds in KINDS.values() for kind in kinds}


def test_the_documents_are_current():
    assert commands_document.DOCUMENT.read_text() == commands_document.commands_document(), "run `make docs`"
    assert findings_document.DOCUMENT.read_text() == findings_document.findings_document(), "run `make docs`"


def test_the_reference_has_all_kinds_and_no_others():
    backup_states = set(re.findall(r"^\| `(\w+)` \|", section("backup", "Monitoring"), re.M)) - {"ok", "starting"}
    kinds = {
        *find_kinds_in_source(),
        *(each.value for each in BacklogKind if each is not BacklogKind.UNDECIDED),
        *(f"backup-{state}" for state in backup_states),
        *(f"cluster-file-{state}" for state in ApplyState),
        *(each.value for each in RefusalKind),
        NOT_CHECKED,
        report_failure("").problems[0].kind,
    }
    page = findings_document.findings_document()
    assert {kind for kind in kinds if f"`{kind}`" not in page} == set(), "add it to finding_kinds.py"
    assert DESCRIBED.keys() - kinds == set()


def test_the_notes_that_the_watcher_sends_are_marked():
    for kind in DESCRIBED.values():
        if kind.severity in (NOTE, SENT_NOTE) and kind.name != NOT_CHECKED:
            assert is_urgent(Finding(kind.name, Severity.NOTE, "", "")) == (kind.severity == SENT_NOTE), kind.name


def test_the_alerts_exist():
    alerts = re.findall(r"- alert: (\w+)", (ROOT / "ops/prometheus/alerts.yml").read_text())
    assert {name for kind in DESCRIBED.values() for name in kind.alerts.split()} - set(alerts) == set()
