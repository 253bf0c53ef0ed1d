"""One cause is one problem, and each command of a remedy stands alone."""

import re

import pytest

from admin.diagnosis.down_nodes import find_node_states
from admin.diagnosis.finding import Severity, is_ignored
from admin.diagnosis.findings import findings
from admin.diagnosis.problems import group_problems
from admin.diagnosis.remedy import advise, format_remedy, list_display_lines
from admin.diagnosis.snapshot import LogDir, Outcome
from commands.client.doctor import show
from tests.features.doctor.record import RECORDED
from tests.support.cluster_snapshots import from_json
from tests.unit.admin.diagnosis.healthy import SECOND, healthy, probe, topic
from tests.unit.admin.diagnosis.test_findings import BROKEN


def with_stopped_node(*, min_isr=2):
    snapshot = healthy()
    snapshot.topics += [topic(f"topic-{number}") for number in range(5)]
    snapshot.brokers[1].is_fenced, snapshot.brokers[1].probe = True, None
    snapshot.bootstrap.append(probe("kafka-2", Outcome.REFUSED))
    snapshot.quorum.voters[1].last_fetch_ms -= 38 * SECOND
    for each in snapshot.topics:
        each.min_isr = min_isr
        for partition in each.partitions:
            partition.isr = [replica for replica in partition.isr if replica != 2]
            partition.leader = partition.isr[0]
    return snapshot


def list_problems(snapshot):
    return group_problems(findings(snapshot), snapshot)


def test_a_stopped_node_is_one_problem_with_one_remedy(capsys):
    snapshot = with_stopped_node()
    assert {each.kind for each in findings(snapshot)} == {
        *("bootstrap-refused", "broker-fenced", "voter-silent", "under-replicated")
    }
    assert str(find_node_states(snapshot)) == "2 of 3 nodes up"
    show(list_problems(snapshot))
    assert [each.strip() for each in capsys.readouterr().out.strip().splitlines()] == [
        "warning  Node 2 (kafka-2) is down or unreachable (last seen 38s ago).",
        "- Controller 2 has not been seen for 38s, so 2 of 3 controllers are up. If another one fails, the cluster "
        "cannot elect leaders or create topics.",
        "- 16 replicas on broker 2 are offline, in topics orders, topic-0, topic-1 and 5 more. All partitions are "
        "still available.",
        "Check its log for the cause, and start node 2 on kafka-2.",
        "If it is already running, check the network and firewall.",
        "Only if node 2 is gone for good, replace it with an empty node that has the same id and address, as in "
        '"A lost disk" in other-setups/recovery.md of the manual.',
    ]


@pytest.mark.parametrize("broker", ["ours", "kafka"])
@pytest.mark.parametrize(
    ("name", "severity", "nodes"),
    [
        ("broker-dead", Severity.WARNING, "2 of 3"),
        ("partition-offline", Severity.CRITICAL, "2 of 3"),
        ("partition-waits-for-one", Severity.CRITICAL, "2 of 3"),
        ("quorum-lost", Severity.CRITICAL, "1 of 3"),
        ("disk-gone", Severity.CRITICAL, "1 of 1"),
        ("advertised-refused", Severity.CRITICAL, "1 of 1"),
    ],
)
def test_a_recorded_incident_is_one_problem(name, severity, nodes, broker):
    snapshot = from_json((RECORDED / f"{name}-{broker}.json").read_bytes())
    assert [each.severity for each in list_problems(snapshot) if each.severity is not Severity.NOTE] == [severity]
    assert str(find_node_states(snapshot)).startswith(nodes)


def test_the_worst_consequence_sets_the_severity_and_many_are_abbreviated():
    problem, *_ = list_problems(with_stopped_node(min_isr=3))
    assert problem.severity is Severity.CRITICAL and problem.text.startswith("Node 2")
    assert sum("acks=all" in each for each in problem.details) == 3
    assert any(each.startswith("And 5 more") for each in problem.details)
    assert "still available" not in " ".join(problem.details)


def test_partitions_are_not_called_available_if_their_minimum_is_unknown():
    [problem] = list_problems(with_stopped_node(min_isr=None))
    assert "still available" not in " ".join(problem.details)


def test_other_causes_stay_apart_from_a_stopped_node():
    snapshot = with_stopped_node(min_isr=1)
    snapshot.topics[2].partitions[0].isr = [1]
    snapshot.brokers[0].log_dirs.append(LogDir(path="/b", error="KAFKA_STORAGE_ERROR"))
    texts = [each.text[:30] for each in list_problems(snapshot)]
    assert texts == [
        "Broker 1 has taken the log dir",
        "Node 2 (kafka-2) is down or un",
        "1 replica on broker 3 is out o",
    ]


def test_an_ignored_finding_is_no_detail():
    snapshot = with_stopped_node()
    [problem] = group_problems([each for each in findings(snapshot) if not is_ignored(each, ["voter-*"])], snapshot)
    assert len(problem.details) == 1
    assert group_problems([], snapshot) == []


@pytest.mark.parametrize("kind", BROKEN)
def test_a_text_begins_with_a_word_and_no_command_is_inside_a_sentence(kind):
    snapshot = healthy()
    BROKEN[kind](snapshot)
    for each in findings(snapshot):
        assert not re.match("orders|__|kafka-|readers|barnabas", each.text), "a name must not be capitalized"
        lines = list_display_lines(each.advice)
        assert not lines[0].is_command
        assert not [line.text for line in lines if not line.is_command and "barnabas " in line.text]


def test_a_name_cannot_add_a_command():
    name = "x\n  rm -r data"
    advice = advise(f"move {name}", f"mv '{name}' elsewhere")
    assert [each.is_command for each in list_display_lines(advice)] == [False, True]
    assert [each.startswith(" ") for each in format_remedy(advice).split("\n")] == [False, True]
    assert "\n" not in format_remedy(f"move {name}")
