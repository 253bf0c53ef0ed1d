"""One variable raises the fixtures' time limits."""

import pytest

from barnabas.testing import Broker, BrokerError, Cluster, process, queries
from barnabas.testing.timeouts import VARIABLE, scale_timeout
from tests.support.kafka_commands import Commands


@pytest.mark.parametrize(("text", "seconds"), [("", 10), ("1", 10), (" 2.5\r", 25)])
def test_the_factor_is_a_number(text, seconds, monkeypatch):
    monkeypatch.setenv(VARIABLE, text)
    assert scale_timeout(10) == seconds


@pytest.mark.parametrize("text", ["slow", "30s", "0", "0.5", "-2", "nan", "inf", "1001"])
def test_a_wrong_factor_is_refused_before_anything_starts(text, monkeypatch, tmp_path):
    monkeypatch.setenv(VARIABLE, text)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    with pytest.raises(ValueError, match=f"{VARIABLE} must be a number from 1 to 1000, not '{text}'"):
        Broker().start()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.extended
def test_the_factor_raises_starts_waits_and_sessions_but_not_own_settings(monkeypatch):
    monkeypatch.setenv(VARIABLE, "1000")
    monkeypatch.setattr(process, "START_TIMEOUT_S", 0.12)  # No node starts that fast.
    with Cluster(2, {"controller.quorum.fetch.timeout.ms": "7000"}) as cluster:
        with pytest.raises(TimeoutError, match=r"no topic orders after 0\.1 s"):
            cluster.wait_for_records("orders", timeout=0.0001)
        with pytest.raises(TimeoutError, match=r"no topic orders after 0\.1 s"):
            cluster.wait_until_consumed("orders", "billing", timeout=0.0001)
        settings = Commands(cluster.bootstrap_servers).text("kafka-configs --describe --all --broker 1").split()
    assert "broker.session.timeout.ms=3000000" in settings
    assert "controller.quorum.fetch.timeout.ms=7000" in settings


def test_the_factor_raises_the_wait_for_a_leader(monkeypatch):
    monkeypatch.setenv(VARIABLE, "4")
    monkeypatch.setattr(queries, "LEADER_TIMEOUT_S", 0.01)
    with pytest.raises(BrokerError, match=r"no leader, for 0\.04 s"):
        queries.retry(lambda: None, "no leader")
