"""The findings about a backup."""

from __future__ import annotations

import pytest

from admin.backup_status import CLUSTER_KEYS
from admin.diagnosis.findings import findings
from admin.diagnosis.findings.backup import INTERVAL, age_text, proven_age_text
from gateway.console.doctor import Doctor
from tests.unit.admin.diagnosis.healthy import NOW_MS, healthy


def with_backup(state, age_s, interval_s=5, proven_ms=-1, unproven_ms=-1):
    """The last point is a day older than the age, as in an idle cluster. The first broker has just started."""
    snapshot = healthy()
    times = (-1, -1, -1) if age_s is None else (NOW_MS - 86_400_000, NOW_MS - 1000 * age_s, 1000 * age_s)
    for number, broker in enumerate(snapshot.brokers):
        values = (state, "the reason", 7, *times) if number else ("starting", "", 0, -1, -1, -1)
        values += (0, proven_ms, unproven_ms)
        broker.configs |= dict(zip((*CLUSTER_KEYS, INTERVAL), map(str, (*values, 1000 * interval_s)), strict=True))
    return snapshot


@pytest.mark.parametrize(
    ("state", "age_s", "expected"),
    [
        ("ok", 4, []),
        ("ok", 70, [("backup-behind", "warning", "the backup is 1m 10s old: the reason")]),
        ("starting", None, [("backup-behind", "warning", "there is no backup point yet")]),
        ("failing", 20, [("backup-failing", "warning", "the backup is 20s old, and its state is failing: the reason")]),
        ("failing", 600, [("backup-failing", "critical", "the backup is 10m old")]),
        ("damaged", 1, [("backup-damaged", "critical", "the backup is 1s old, and its state is damaged: the reason")]),
        ("fenced", 1, [("backup-fenced", "critical", "the backup is 1s old")]),
        ("unsupported", None, [("backup-unsupported", "critical", "the age of the last complete backup point")]),
    ],
)
def test_the_state_and_the_age_decide(state, age_s, expected):
    found = findings(with_backup(state, age_s))
    assert [(each.kind, each.severity.value) for each in found] == [each[:2] for each in expected]
    assert all(each.text.startswith(text) for each, (*_, text) in zip(found, expected, strict=True))


def test_a_backup_that_no_check_finds_restorable_is_reported():
    proven = with_backup("ok", 4, proven_ms=600_000, unproven_ms=600_000)
    assert (findings(proven), proven_age_text(proven)) == ([], "10m")
    (found,) = findings(with_backup("ok", 4, unproven_ms=4 * 3_600_000))
    assert found.text == "no check has found the backup restorable for 4h"


def test_a_long_interval_is_no_delay():
    assert findings(with_backup("ok", 600, interval_s=600)) == []


def test_the_console_gets_the_age():
    assert Doctor(lambda: with_backup("ok", 4)).report().backup_age == "4s"
    assert age_text(healthy()) is None
