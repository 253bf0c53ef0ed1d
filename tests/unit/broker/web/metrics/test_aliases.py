"""How many of the metrics that public dashboards query are served, and under which names."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from broker.web.metrics.aliases import ALL, USUAL, metric_aliases
from broker.web.metrics.table import METRICS

ASKED_FOR = Path(__file__).with_name("asked_for.tsv")


def served(which: str) -> set[str]:
    histograms = [metric.name for metric in METRICS.values() if metric.type == "histogram"]
    further = [each.name for names in metric_aliases(which).values() for each in names]
    return {*METRICS, *further, *(name + part for name in histograms for part in ("_bucket", "_count", "_sum"))}


def asked_for() -> list[tuple[int, str, str]]:
    """(number of dashboards, name, origin)"""
    lines = [line.split("\t") for line in ASKED_FOR.read_text().splitlines() if not line.startswith("#")]
    return [(int(count), name, owner) for count, name, owner in lines]


@pytest.mark.parametrize(("which", "share"), [(USUAL, 0.91), (ALL, 0.93)])
def test_most_of_what_public_dashboards_ask_brokers_for_is_served(which: str, share: float) -> None:
    names = served(which)
    of_kafka = [(count, name) for count, name, owner in asked_for() if owner == "Kafka"]
    assert len(of_kafka) > 150
    found = sum(count for count, name in of_kafka if name in names)
    assert found / sum(count for count, _ in of_kafka) >= share
    often = [name for count, name in of_kafka if count > 6 and name not in names]
    assert often == [], "missing, and often asked for"


def test_no_name_is_there_twice() -> None:
    further = [each.name for names in metric_aliases(ALL).values() for each in names]
    assert len(further) == len(set(further))
    assert not set(further) & set(METRICS)
    assert all(re.fullmatch(r"kafka_[a-zA-Z0-9_]+", name) for name in further)
    usual = [each for names in metric_aliases(USUAL).values() for each in names]
    assert set(usual) < {each for names in metric_aliases(ALL).values() for each in names}


def test_rules_name_the_same_bean_in_their_ways() -> None:
    names = {each.name: each for each in metric_aliases(ALL)["kafka_server_brokertopicmetrics_bytesin_total"]}
    assert set(names) == {
        "kafka_server_brokertopicmetrics_bytesinpersec",
        "kafka_server_brokertopicmetrics_bytesinpersec_total",
        "kafka_server_brokertopicmetrics_bytesinpersec_count",
        "kafka_server_brokertopicmetrics_total_bytesinpersec_count",
        "kafka_server_BrokerTopicMetrics_BytesIn_total",
        "kafka_server_BrokerTopicMetrics_BytesInPerSec",
    }
    # A sum over topics with Bitnami's names must not include their total.
    assert not names["kafka_server_brokertopicmetrics_bytesinpersec_count"].of_all_topics
    assert not names["kafka_server_brokertopicmetrics_total_bytesinpersec_count"].of_topics
