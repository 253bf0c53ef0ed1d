"""Weak topics, nodes with different settings, and the retention hold, in `doctor` and in the watcher."""

import pytest

from admin.diagnosis.finding import Severity
from admin.diagnosis.findings import findings
from admin.watch.checks import evaluate_snapshot
from admin.watch.notification import Event
from admin.watch.tracker import ProblemTracker
from config.dynamic import ConfigLayers
from config.properties import load_node_config
from config.retention_hold import HOLD_SETTINGS
from tests.unit.admin.diagnosis.healthy import healthy, topic

UNCLEAN = "unclean.leader.election.enable"
GROWN = {
    "barnabas.cluster.id": "cluster",
    "default.replication.factor": "3",
    "min.insync.replicas": "2",
    "log.flush.interval.messages": "1",
    UNCLEAN: "false",
}


def generated(settings=()):
    snapshot = healthy()
    for each in snapshot.brokers:
        each.configs |= GROWN | dict(settings)
    return snapshot


def add_topic(snapshot, name, replicas=1, own=()):
    added = topic(name, partitions=1)
    added.durability = dict(own)
    added.partitions[0].replicas = added.partitions[0].isr = [1, 2, 3][:replicas]
    snapshot.topics.append(added)
    return snapshot


def watched(snapshot, *ignored):
    return [(each.kind, each.subject) for each in evaluate_snapshot(snapshot, ignored).problems]


@pytest.mark.parametrize(
    ("replicas", "own", "cluster", "kinds"),
    [
        (3, {"min.insync.replicas": "2", "flush.messages": "1", UNCLEAN: "false"}, {}, []),
        (2, {}, {}, ["topic-replicas"]),
        (1, {"flush.messages": "2"}, {}, ["topic-replicas", "topic-durability"]),
        (3, {"min.insync.replicas": "1"}, {}, ["topic-durability"]),
        (3, {UNCLEAN: "true"}, {}, ["topic-durability"]),
        (3, {UNCLEAN: "true"}, {UNCLEAN: "true"}, []),
        (3, {"flush.messages": "100"}, {"log.flush.interval.messages": "1000"}, []),
        (1, {"min.insync.replicas": "1", UNCLEAN: "true"}, {"default.replication.factor": "1"}, []),
        (3, {}, {"default.replication.factor": "5"}, []),
        (1, {"flush.messages": "2"}, {"barnabas.cluster.id": ""}, []),
        (1, {"flush.messages": "2"}, {"barnabas.topic.accepted": "other,shop.*"}, []),
        (1, {}, {"barnabas.topic.accepted": "shop,shop.cache2"}, ["topic-replicas"]),
    ],
)
def test_a_weak_topic_is_a_problem_for_the_watcher_and_a_note_for_doctor(replicas, own, cluster, kinds):
    snapshot = add_topic(generated(cluster), "shop.cache", replicas, own)
    assert watched(snapshot) == [(kind, "shop.cache") for kind in kinds]
    assert watched(snapshot, "topic:shop.c*") == []
    assert watched(snapshot, "topic:orders", "group:*") == watched(snapshot)
    assert all(each.severity is Severity.NOTE for each in findings(snapshot))


def test_each_new_weak_topic_causes_a_message():
    tracker = ProblemTracker(0)
    snapshot = add_topic(generated(), "first")
    tracker.update(evaluate_snapshot(snapshot, ()), 0)
    message = tracker.update(evaluate_snapshot(add_topic(snapshot, "second"), ()), 30)
    assert (message.event, [each.topic for each in message.findings]) == (Event.PROBLEM, ["second", "first"])
    assert [each.kind for each in findings(snapshot)].count("topic-replicas") == 2


def test_a_weak_topic_stays_a_problem_while_a_node_is_down():
    snapshot = add_topic(generated(), "cache", 2)
    snapshot.brokers[2].is_fenced, snapshot.brokers[2].configs = True, {}
    assert ("topic-replicas", "cache") in watched(snapshot)


def test_one_replica_is_no_problem_between_join_and_grow():
    snapshot = add_topic(generated(), "cache")
    snapshot.brokers[0].configs["default.replication.factor"] = "1"
    assert watched(snapshot) == []


@pytest.mark.parametrize(("factor", "count"), [("3", 1), ("1", 0)])
def test_a_grown_cluster_without_a_minimum_is_told_the_command(factor, count):
    snapshot = generated({"default.replication.factor": factor, "barnabas.topic.min.replicas": "1"})
    assert findings(snapshot) == []
    snapshot.brokers[0].default_keys = ["barnabas.topic.min.replicas"]
    assert ["barnabas.topic.min.replicas=3" in each.remedy for each in findings(snapshot)] == [True] * count


def running_with(*files, stored=None):
    """Returns a snapshot whose first brokers report what a node with each file would."""
    snapshot = healthy()
    for broker, settings in zip(snapshot.brokers, files, strict=False):
        config = load_node_config(None, {}, [f"{key}={value}" for key, value in settings.items()]).config
        entries = ConfigLayers(config, stored).describe_broker()
        broker.configs = {each.key.name: each.value for each in entries if each.value is not None}
    return snapshot


@pytest.mark.parametrize(
    ("first", "second", "kinds"),
    [
        ({"log.retention.hours": "-1"}, {}, ["retention-differs"]),
        ({"log.retention.hours": "-1"}, {"log.retention.ms": "-1"}, []),
        ({"log.retention.hours": "1"}, {"log.retention.minutes": "60", "log.retention.hours": "5"}, []),
        ({"log.retention.bytes": "1000000"}, {}, ["retention-differs"]),
        ({"offsets.retention.minutes": "100000"}, {}, ["retention-differs"]),
        ({"log.cleanup.policy": "compact"}, {}, ["retention-differs"]),
        ({"log.cleanup.policy": "compact,delete"}, {"log.cleanup.policy": "delete, compact"}, []),
        ({"log.flush.interval.messages": "1"}, {}, ["durability-differs"]),
        ({"log.flush.interval.ms": "100"}, {}, ["durability-differs"]),
        ({UNCLEAN: "true"}, {}, ["durability-differs"]),
    ],
)
def test_doctor_warns_if_the_effect_of_the_nodes_settings_differs(first, second, kinds):
    found = findings(running_with(first, second))
    assert [each.kind for each in found if each.severity is Severity.WARNING] == kinds


def test_doctor_advises_no_syncs_for_apache_kafka():
    snapshot = running_with({"log.flush.interval.messages": "1"}, {})
    kafka = snapshot.brokers[1]
    kafka.configs = {key: value for key, value in kafka.configs.items() if not key.startswith("barnabas.")}
    assert "durability-differs" not in [each.kind for each in findings(snapshot)]


@pytest.mark.parametrize(
    ("edits", "stored", "is_reported"),
    [
        ({}, {}, True),
        ({}, {"log.retention.bytes": "1000000"}, True),
        ({}, {"log.retention.ms": "-1"}, False),
        ({}, {"log.retention.ms": "1000"}, False),
        ({"log.retention.ms": "-1"}, {}, False),
        ({"log.retention.minutes": "5"}, {}, False),
        ({"log.retention.hours": "24"}, {}, False),
        ({"barnabas.retention.held": "false"}, {}, False),
    ],
)
def test_the_hold_is_reported_until_a_retention_is_chosen(edits, stored, is_reported):
    snapshot = running_with(HOLD_SETTINGS | edits, stored=stored)
    assert watched(snapshot) == [("retention-held", "")] * is_reported
