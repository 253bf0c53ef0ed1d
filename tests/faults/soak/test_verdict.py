"""The soak fails on what it is meant to find."""

import pytest

from tests.faults.soak.verdict import GRACE_S, false_alarms, log_alarms, missing_messages, trends, watcher_alarms

EVENTS = [
    {"name": "kill", "begun": 100, "at": 130, "is_fault": True},
    {"name": "verify", "begun": 300, "at": 330, "is_fault": False},
]


@pytest.mark.parametrize(
    ("at", "kind", "count"),
    [
        (99, "any", 1),
        (110, "any", 0),
        (131, "any", 0),
        (131 + GRACE_S, "any", 1),
        (310, "any", 1),
        (110, "traceback", 1),
        (110, "impaired", 1),
    ],
)
def test_only_a_recent_fault_justifies_an_alarm(at, kind, count):
    assert len(false_alarms([{"at": at, "source": "log", "kind": kind, "text": ""}], EVENTS)) == count


def test_the_alarms_in_a_log():
    lines = (
        "WARNING node slow",
        "ERROR   node broker 2 failed",
        "INFO    kafka.authorizer.logger Principal = User:a is Denied operation = READ",
        "WARNING node Broker 2 is impaired: the disk of /data hangs. Other replicas take over.",
        "ERROR   node failed\n    Traceback (most recent call last):",
    )
    log = "".join(f"2026-07-14 09:12:44.218 {line}\n" for line in lines)
    kinds = [each["kind"] for each in log_alarms("node1", log)]
    assert kinds == ["node broker N failed", "denied", "impaired", "traceback"]


def test_a_leak_differs_from_a_cache_that_fills():
    samples = [{"at": at, "name": "node1", "memory_mb": min(at, 50), "descriptors": at} for at in range(120)]
    assert [each.resource for each in trends(samples) if each.is_growing] == ["descriptors"]


def test_the_watcher_must_report_a_long_fault_and_nothing_else():
    problem = {"at": 110, "findings": [{"kind": "broker-fenced", "text": ""}], "unchecked": []}
    all_clear = {"at": 200, "findings": [], "unchecked": []}
    maintenance = [{**EVENTS[0], "name": "maintenance"}]
    for events, count in ((maintenance, 0), ([], 1), ([{**EVENTS[0], "name": "rolling_restart"}], 1)):
        assert len(false_alarms(watcher_alarms([problem, all_clear]), events)) == count
    for messages, count in (([problem, all_clear], 0), ([problem], 1), ([all_clear], 1)):
        assert len(list(missing_messages(messages, maintenance))) == count
