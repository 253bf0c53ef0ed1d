"""What `doctor` and the watcher make of a broker from a later release."""

import msgspec
import pytest

from admin.diagnosis import broker_reports
from admin.diagnosis.findings import findings
from admin.diagnosis.snapshot import Snapshot
from admin.watch.checks import evaluate_snapshot
from admin.watch.tracker import ProblemTracker
from protocol.extensions import node_status
from protocol.extensions.node_status import CLUSTER_FILE, HEALTH, REFUSALS, SAFEGUARDS, SATURATION, SCRUB
from protocol.extensions.scrub_status import ScrubStatus
from protocol.extensions.tags import Tag
from tests.support.client_timeouts import without_socket_timeouts
from tests.unit.admin.diagnosis.scripted_cluster import ScriptedCluster


@pytest.fixture
def cluster():
    with without_socket_timeouts(), ScriptedCluster().running() as cluster:
        yield cluster


def refusal(kind, is_problem=True, **key):
    return {"key": {"kind": kind, **key}, "count": 9, "first_age_s": 60, "last_age_s": 1, "is_problem": is_problem}


def diagnose(cluster, ignored=()):
    """Returns the texts by kind, and the kinds that the watcher sends."""
    snapshot = msgspec.json.decode(msgspec.json.encode(cluster.collect()), type=Snapshot)
    texts = {each.kind: each.text for each in findings(snapshot)}
    return texts, {each.kind for each in evaluate_snapshot(snapshot, ignored).problems}


def test_unknown_kinds_are_shown_and_hide_no_known_ones(cluster):
    later = refusal("quota-exceeded", principal="User:shop")
    cluster.statuses[1][REFUSALS.key] = [later, refusal("jobs-dropped", group="mail", name="orders")]
    cluster.statuses[2][REFUSALS.key] = [later, refusal("Not a <name>")]
    cluster.statuses[3][SAFEGUARDS.key] = [{"reason": "key-lost", "subject": "orders-0", "detail": "why"}]
    cluster.tags[1][Tag.GROUP_BACKLOGS] = [
        {"group": "billing", "kind": "group-poisoned", "offset": 17},
        {"group": "search", "kind": "group-stopped"},
    ]
    texts, sent = diagnose(cluster)
    known = {"jobs-dropped", "group-stopped"}
    assert sent == texts.keys() == known | {"quota-exceeded", "unknown-problem", "key-lost", "group-poisoned"}
    assert '"principal":"User:shop"' in texts["quota-exceeded"] and '"offset":17' in texts["group-poisoned"]
    assert diagnose(cluster, ["user:shop", "group:billing", "unknown-*", "key-lost"])[1] == known


def test_an_unknown_value_in_a_known_kind_is_still_that_problem(cluster):
    cluster.statuses[1][REFUSALS.key] = [refusal("requests-invalid", error=30_000)]
    texts, sent = diagnose(cluster)
    assert sent == {"requests-invalid"} and '"error":30000' in texts["requests-invalid"]


def test_unknown_keys_and_fields_are_shown_without_an_alarm(cluster):
    cluster.statuses[2] = {
        "barnabas.quantum.status": {"is_entangled": True},
        "barnabas.backup.status.region": "north",
        SATURATION.key: {"disk": {"level": 0.9}, "network": None, "memory": {"level": 0.8}},
        HEALTH.key: {"report": {"disks": [{"path": "/data", "queue_length": 4}]}},
        REFUSALS.key: [refusal("quota-exceeded", is_problem=False)],
    }
    lag = {"progress": "paused", "waited": None, "moved": {"seconds": 1}, "retention_used": 0.9}
    cluster.tags[2][Tag.GROUP_LAG] = [{"group": "billing", "total": lag, "slowest": "a-0", "expiring": "a-0"}]
    texts, sent = diagnose(cluster)
    assert texts.keys() == {"unknown-status", "memory-saturated", "group-near-retention"}
    assert "unknown-status" not in sent
    shown = ("is_entangled", "north", 'status.disk = {"level":0.9}', "disks.queue_length = 4", "quota-", '"paused"')
    assert [each for each in shown if each not in texts["unknown-status"]] == []
    assert "network" not in texts["unknown-status"]


@pytest.mark.parametrize(
    ("status", "value"),
    [
        (CLUSTER_FILE, {"broker": 1, "state": "reverted"}),
        (HEALTH, {"report": "reverted"}),
        (SAFEGUARDS, [{"reason": ["reverted"]}]),
        (SAFEGUARDS, "reverted, and no JSON"),
        (REFUSALS, [{"is_problem": "reverted"}]),
        (REFUSALS, {"rows": "reverted"}),
    ],
)
def test_an_unreadable_status_is_the_only_one_that_is_not_checked(cluster, status, value):
    cluster.statuses[1] = {status.key: value, SCRUB.key: {"is_overdue": True}}
    texts, sent = diagnose(cluster)
    assert sent == {"not-looked-at", "scrub-overdue"}
    assert texts["not-looked-at"].startswith(f"broker 1 on 127.0.0.1 could not be checked ({status.key})")
    assert "reverted" in texts["not-looked-at"]


def test_a_reported_group_does_not_end_when_its_kind_becomes_unknown(cluster):
    tracker, events = ProblemTracker(hold_s=0), []
    for now_s, kind in enumerate(("group-stuck", "group-poisoned", None)):
        cluster.tags[1][Tag.GROUP_BACKLOGS] = [{"group": "billing", "kind": kind}] if kind else []
        message = tracker.update(evaluate_snapshot(cluster.collect(), ()), now_s)
        events.append(message and message.event.value)
    assert events == ["started", None, "all-clear"]


def test_a_new_row_of_the_table_is_collected_without_further_code(cluster, monkeypatch):
    rules = {"access": node_status.Access.DESCRIBE_CONFIGS, "overflow": node_status.Overflow.REFUSE}
    new = node_status.Status("barnabas.new.status", dict[int, ScrubStatus], "a test", **rules)
    for module in (node_status, broker_reports):
        monkeypatch.setattr(module, "STATUSES", (*module.STATUSES, new))
    cluster.statuses[2][new.key] = {"7": {"holes": 3}}
    assert [each.read_status(new) for each in cluster.collect().brokers] == [None, {7: ScrubStatus(holes=3)}, None]
