"""From a node's samples and certificates to the findings that announce trouble."""

from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from admin.diagnosis.finding import Severity
from admin.diagnosis.findings import findings
from admin.watch.checks import evaluate_snapshot
from broker.node.disk_forecast import DiskForecast
from credentials.expiry import find_expiries
from credentials.stores import KeyEntry, Stores
from protocol.extensions.forecast_status import CertificateExpiry, ForecastStatus
from protocol.extensions.group_backlog import Backlog, BacklogKind
from protocol.extensions.group_lag import Age, GroupLag, Progress, TimeLag
from tests.support.remedies import read_commands
from tests.unit.admin.diagnosis.healthy import DAY, GB, NOW_MS, healthy


def watched_notes(snapshot):
    assert all(each.severity is Severity.NOTE for each in findings(snapshot))
    return [each.kind for each in evaluate_snapshot(snapshot, ()).problems]


@pytest.mark.parametrize(
    ("hours", "free_gb", "is_filling"),
    [
        pytest.param(25, lambda hour: 96 - hour, True, id="71 hours left"),
        pytest.param(25, lambda hour: 98 - hour, False, id="73 hours left"),
        pytest.param(23, lambda hour: 30 - hour, False, id="no history"),
        pytest.param(25, lambda hour: 50, False, id="steady"),
        pytest.param(25, lambda hour: 20 - 10 * (hour % 1), False, id="retention frees it every hour"),
        pytest.param(60, lambda hour: max(10, 40 - hour), False, id="levelled off"),
        pytest.param(25, lambda hour: 50 - hour if hour < 25 else 100, False, id="just enlarged"),
    ],
)
def test_a_filling_disk(hours, free_gb, is_filling):
    forecast = DiskForecast()
    for now_s in range(0, hours * 3600 + 1, 300):
        forecast.add(now_s, int(free_gb(now_s / 3600) * GB))
    snapshot = healthy()
    if forecast.has_history:
        snapshot.brokers[0].forecast = ForecastStatus(full_in_s={"/data": forecast.predict_full_in_s()})
    assert watched_notes(snapshot) == ["disk-filling"] * is_filling


def with_lag(total, backlog=None, **more):
    snapshot = healthy()
    snapshot.lags = [GroupLag(group="shop", total=total, slowest="orders-0", expiring="orders-0", **more)]
    snapshot.backlogs = [Backlog("shop", backlog, "orders", 0, 900, 900)] if backlog else []
    return snapshot


def test_a_stopped_group_can_give_up_one_topic():
    snapshot = healthy()
    snapshot.backlogs = [Backlog("shop", BacklogKind.STOPPED, "orders", 0, 1000, 900)]
    [finding] = findings(snapshot)
    [words] = read_commands(finding.remedy, "If it will never read orders")
    assert words[:4] == ["group", "delete-offsets", "--topic=orders", "shop"]


def test_retention_and_checks_that_could_not_run():
    assert watched_notes(with_lag(TimeLag(Progress.FALLING_BEHIND, Age(9), Age(1), 0.79))) == []
    assert watched_notes(with_lag(TimeLag(Progress.CATCHING_UP, Age(9), Age(1), 0.8))) == ["group-near-retention"]
    snapshot = with_lag(TimeLag(Progress.UNKNOWN, None, Age(1)), unmeasured="orders-0")
    snapshot.unknown["quorum"] = "not authorized"
    assert watched_notes(snapshot) == ["not-looked-at"] * 2


def test_a_new_coordinator_does_not_rule_out_the_problems_of_a_group():
    before = evaluate_snapshot(with_lag(TimeLag(Progress.STUCK, Age(900), Age(900), 0.9), BacklogKind.STUCK), ())
    keys = {each.key for each in before.problems}
    assert len(keys) == 2
    unsampled = with_lag(TimeLag(Progress.UNKNOWN, Age(9, True), Age(9, True)), BacklogKind.UNDECIDED)
    assert keys <= evaluate_snapshot(unsampled, ()).undecided
    assert not keys & evaluate_snapshot(with_lag(TimeLag(Progress.KEEPING_UP, Age(0), Age(9, True))), ()).undecided


def test_the_verdict_of_a_coordinator_ends_the_problem_of_a_group_that_is_behind():
    [before] = evaluate_snapshot(with_lag(TimeLag(Progress.STUCK, Age(900), Age(900)), BacklogKind.STUCK), ()).problems
    after = with_lag(TimeLag(Progress.FALLING_BEHIND, Age(910, True), Age(910, True)))
    assert before.key not in evaluate_snapshot(after, ()).undecided


def certificate(text):
    """Takes SUBJECT/ISSUER/DAYS, and optionally /LIFETIME."""
    subject, issuer, days, lifetime = f"{text}/365".split("/")[:4]
    key = Ed25519PrivateKey.generate()
    names = [x509.Name.from_rfc4514_string(f"CN={each}") for each in (issuer, subject)]
    times = [
        datetime.fromtimestamp((NOW_MS + each * DAY) / 1000, UTC) for each in (int(days) - int(lifetime), int(days))
    ]
    return (
        x509.CertificateBuilder(*names, key.public_key(), 1, *times).sign(key, None).public_bytes(Encoding.PEM).decode()
    )


@pytest.mark.parametrize(
    ("chain", "trusted", "expected"),
    [
        ("node/ca/31", "ca/ca/31", None),
        ("node/ca/29", "ca/ca/99", "listener SSL of broker 1 expires in 29d"),
        ("node/ca/19/90", "ca/ca/99", None),
        ("node/ca/17/90", "ca/ca/99", "listener SSL of broker 1 expires in 17d"),
        ("node/ca/2/6", "ca/ca/99", None),
        ("node/node/29", "node/node/29", "listener SSL of broker 1 expires in 29d"),
        ("node/ca/99", "ca/ca/29 other/other/99", "the CA of broker 1 expires in 29d"),
        ("node/middle/99 middle/ca/-1", "ca/ca/99", "the CA of broker 1 has expired"),
        ("node/public/99", "clients/clients/5", "the CA of broker 1 expires in 5d"),
        ("node/ca/99 ca/ca/5", "ca/ca/99 ca/ca/5 unused/unused/-5", None),
    ],
)
def test_only_certificates_in_use_are_reported(chain, trusted, expected):
    stores = Stores(KeyEntry("", None, [*map(certificate, chain.split())]), [*map(certificate, trusted.split())])
    snapshot = healthy()
    snapshot.brokers[0].forecast = ForecastStatus([CertificateExpiry("SSL", *each) for each in find_expiries(stores)])
    assert [each.text for each in findings(snapshot)] == ([f"the certificate of {expected}"] if expected else [])
