"""The table of Kafka's tests is up to date, and every failing test has a reason that still applies."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.kafka.upstream_suite import table
from tests.kafka.upstream_suite.run import read_report
from tests.kafka.upstream_suite.selections import SELECTIONS, selected
from tests.kafka.upstream_suite.table import BARNABAS, FAIL, KAFKA, LACKS, NOT_RUN, PASS, SKIP

pytestmark = pytest.mark.extended


def case(name: str, display: str = "", inside: str = "") -> str:
    return f'<testcase name="{name}" classname="a.ATest">{inside}<system-out>{display}</system-out></testcase>'


ABORTED = "org.opentest4j.TestAbortedException: a node in a process of its own: no Log.size\n\tat somewhere"
REPORT = "\n".join(
    (
        "<testsuite>",
        case("lonely(ClusterInstance)[1]", "Type=Raft-Combined"),
        case("lonely(ClusterInstance)[2]", "Type=Raft-Isolated"),
        case("many()[4]", "Type=Raft-Isolated", '<error message="timed out">stack</error>'),
        case("many()[1]", "Type=Raft-Isolated", '<failure message="expected">stack</failure>'),
        case("many()[2]", "Type=Raft-Combined"),
        case("combined()[1]", "Type=Raft-Combined"),
        case("grouped(String)[2]", "grouped(String).groupProtocol=consumer"),
        case("fenced(String, boolean)[2]", "fenced(String, boolean).groupProtocol=classic.isTV2Enabled=false"),
        case("left_out()", "", "<skipped>it is flaky</skipped>"),
        case("elsewhere()", "", f"<skipped>{ABORTED}</skipped>"),
        case("wrapped()", "", f'<failure message="in a loop">Caused by: {ABORTED}</failure>'),
        "</testsuite>",
    )
)


def test_the_document_is_up_to_date() -> None:
    assert table.DOCUMENT.read_text() == table.document(table.read_outcomes()), "make docs"


def test_every_test_that_passes_only_on_kafka_has_a_reason() -> None:
    assert table.unexplained(table.read_outcomes()) == []


def _needs_reason(by_broker: dict[str, str]) -> bool:
    return table.falls_short(by_broker) or by_broker == {table.KAFKA: table.NOT_RUN, table.BARNABAS: table.FAIL}


def test_no_reason_is_left_over() -> None:
    used = {table.reason_of(test) for test, each in table.read_outcomes().items() if _needs_reason(each)}
    # The reason of a flaky test still applies after a run in which it passed.
    used |= {reason for reason in table.reasons() if reason.is_flaky}
    assert [reason.pattern for reason in table.reasons() if reason.is_run and reason not in used] == []


def test_outcomes_are_of_the_selected_classes() -> None:
    assert {test[0] for test in table.read_outcomes()} == set(selected(list(SELECTIONS)))


def test_no_class_is_both_selected_and_left_out() -> None:
    assert not {name for names in table.read_left_out().values() for name in names} & set(selected(list(SELECTIONS)))


def test_a_selection_stands_for_its_classes_and_a_class_for_itself() -> None:
    assert selected(["tools", "a.B"]) == [*SELECTIONS["tools"], "a.B"]


def test_a_report_is_read(tmp_path: Path) -> None:
    (tmp_path / "report.xml").write_text(REPORT)
    found = {test: outcome for (_, test), (outcome, _) in read_report(tmp_path / "report.xml").items()}
    assert found == {
        "lonely": PASS,
        "many[1]": FAIL,
        "many[2]": FAIL,
        "combined": PASS,
        "grouped[consumer]": PASS,
        "fenced[classic, TV1]": PASS,
        "left_out": SKIP,
        "elsewhere": f"{LACKS}Log.size",
        "wrapped": f"{LACKS}Log.size",
    }


def test_a_run_replaces_the_earlier_outcomes_on_that_broker() -> None:
    before = {
        ("A", "gone"): {KAFKA: NOT_RUN, BARNABAS: PASS},
        ("A", "kept"): {KAFKA: PASS, BARNABAS: PASS},
        ("B", "other"): {KAFKA: PASS, BARNABAS: FAIL},
    }
    kept, other, new = {KAFKA: PASS, BARNABAS: NOT_RUN}, {KAFKA: PASS, BARNABAS: FAIL}, {KAFKA: NOT_RUN, BARNABAS: FAIL}
    after = table.merged(before, BARNABAS, "A", {("A", "new"): FAIL})
    assert after == {("A", "kept"): kept, ("A", "new"): new, ("B", "other"): other}
    part = table.merged(before, BARNABAS, "A#k", {})
    assert part == {**before, ("A", "kept"): kept}
