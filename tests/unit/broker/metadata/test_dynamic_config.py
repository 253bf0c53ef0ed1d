"""The effective configuration after metadata changes. The layers themselves are tested in tests/unit/config."""

from __future__ import annotations

import logging
from collections.abc import Mapping

import pytest

from broker.metadata.delta import MetadataDelta
from broker.metadata.dynamic_config import DynamicConfig
from broker.metadata.image import EMPTY_IMAGE, ConfigResourceType, MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.replication.topic_settings import topic_settings
from config.definition import ConfigError
from config.dynamic import ConfigLayers
from config.properties import load_node_config
from protocol.metadata.configs import ConfigRecord
from tests.support.controller import level_record, replayed


class Bench:
    def __init__(self, *overrides: str) -> None:
        self.dynamic = DynamicConfig(load_node_config(overrides=["log.retention.hours=5", *overrides]).config)
        self.told: list[ConfigLayers] = []
        self.dynamic.add_listener(self.told.append)
        self.image: MetadataImage = EMPTY_IMAGE

    def publish(self, name: str, settings: Mapping[str, str | None], kind: int = ConfigResourceType.BROKER) -> None:
        delta = MetadataDelta(self.image)
        for key, value in settings.items():
            delta.replay(ConfigRecord(resource_type=kind, resource_name=name, name=key, value=value))
        self.image = delta.apply(self.image.provenance)
        self.dynamic.on_metadata(delta, self.image, LoaderManifest(True))

    def reported(self) -> list[str]:
        return [each.subject for each in self.dynamic.safeguards.listed()]


def test_changes_for_this_broker_are_applied_and_announced() -> None:
    bench = Bench()
    bench.publish("", {"max.connections": "9"})
    bench.publish("1", {"max.connections": "8"})
    assert [layers.effective.max_connections for layers in bench.told] == [9, 8]
    bench.publish("1", {"max.connections": None})
    assert bench.dynamic.config.max_connections == 9
    assert bench.dynamic.config.log_retention_ms == 5 * 3_600_000


def test_changes_for_other_brokers_are_not_announced() -> None:
    bench = Bench()
    bench.publish("2", {"max.connections": "9"})
    bench.publish("t", {"retention.ms": "9"}, ConfigResourceType.TOPIC)
    assert bench.told == []


@pytest.mark.ignored_settings
def test_an_invalid_value_is_reported_and_the_others_apply() -> None:
    bench = Bench()
    bench.publish("1", {"log.segment.bytes": "many", "max.connections": "8"})
    assert bench.dynamic.config.max_connections == 8
    assert bench.reported() == ["broker 1 log.segment.bytes"]
    bench.publish("1", {"log.segment.bytes": None})
    assert bench.reported() == []


@pytest.mark.ignored_settings
def test_an_unknown_key_gets_one_warning(caplog: pytest.LogCaptureFixture) -> None:
    bench = Bench()
    with caplog.at_level(logging.WARNING):
        bench.publish("", {"log.cleaner.threadzz": "2"})
        bench.publish("1", {"max.connections": "8"})
    assert [record.getMessage() for record in caplog.records] == [
        "unknown key log.cleaner.threadzz in the dynamic configuration; did you mean log.cleaner.threads?"
    ]


def test_a_file_that_differs_from_the_metadata_is_warned_of(caplog: pytest.LogCaptureFixture) -> None:
    """With eligible leader replicas the controller has copied the setting from its own file, for all nodes."""
    bench = Bench("min.insync.replicas=2")
    bench.publish("", {"min.insync.replicas": "1"})
    assert not caplog.messages
    bench.image = replayed(bench.image, [level_record("eligible.leader.replicas.version", 1)])
    for _ in range(2):
        bench.publish("", {"min.insync.replicas": "1"})
    (told,) = caplog.messages
    assert told.startswith("min.insync.replicas=2") and "config set cluster min.insync.replicas=2" in told
    bench.publish("", {"min.insync.replicas": "2"})
    assert len(caplog.messages) == 1


@pytest.mark.parametrize(
    "stale",
    [
        {"cordoned.log.dirs": "/removed"},
        {"listeners": "EXTERNAL://:1"},
        {"log.cleaner.threads": "4000"},
        {"cordoned.log.dirs": "/removed", "listeners": "EXTERNAL://:1", "log.cleaner.threads": "4000"},
    ],
)
@pytest.mark.ignored_settings
def test_a_contradictory_key_discards_no_other(stale) -> None:
    bench = Bench()
    bench.publish("", {"log.retention.ms": "-1"})
    bench.publish("1", {"max.connections": "7", **stale})
    assert (bench.dynamic.config.max_connections, bench.dynamic.config.log_retention_ms) == (7, -1)
    assert sorted(bench.reported()) == [f"broker 1 {name}" for name in sorted(stale)]
    assert bench.told[-1] is bench.dynamic.layers


@pytest.mark.ignored_settings
def test_a_contradictory_key_blocks_no_later_change() -> None:
    bench = Bench()
    stored = {"cordoned.log.dirs": "/removed"}
    bench.publish("1", stored)
    bench.dynamic.layers.check_broker({**stored, "max.connections": "7"}, stored, is_cluster_default=False)
    with pytest.raises(ConfigError, match="/other is not among"):
        bench.dynamic.layers.check_broker({"cordoned.log.dirs": "/other"}, stored, is_cluster_default=False)


@pytest.mark.ignored_settings
def test_a_contradiction_in_both_layers_is_ignored_in_both() -> None:
    bench = Bench()
    bench.publish("", {"log.cleaner.threads": "4000", "max.connections": "7"})
    bench.publish("1", {"log.cleaner.threads": "4000"})
    assert (bench.dynamic.config.log_cleaner_threads, bench.dynamic.config.max_connections) == (1, 7)
    assert len(bench.reported()) == 2


@pytest.mark.parametrize(
    ("cluster", "own", "retention_ms"),
    [
        ({"log.retention.ms": "a year"}, {}, -1),
        ({"log.retention.ms": "0"}, {}, -1),
        ({"log.retention.hours": "9000"}, {}, -1),
        ({"log.retention.ms": "70"}, {"log.retention.ms": "a year"}, -1),
        ({"log.retention.ms": "a year"}, {"log.retention.ms": "70"}, 70),
        ({"log.retention.ms": "70", "log.retention.hours": "9000"}, {}, 70),
        ({"log.retention.hours": "9000"}, {"log.retention.ms": "70"}, 70),
        ({"log.segment.bytes": "many"}, {}, 5 * 3_600_000),
    ],
)
@pytest.mark.ignored_settings
def test_an_unusable_retention_is_never_replaced_by_a_default(cluster, own, retention_ms) -> None:
    bench = Bench()
    bench.publish("", cluster)
    bench.publish("1", own)
    assert bench.dynamic.layers.topic_values({})["retention.ms"] == retention_ms
    assert bench.dynamic.layers.topic_values({"retention.ms": "9"})["retention.ms"] == 9


@pytest.mark.parametrize(
    ("name", "attribute", "value"),
    [
        ("retention.ms", "retention_ms", -1),
        ("retention.bytes", "retention_bytes", -1),
        ("local.retention.ms", "local_retention_ms", -1),
        ("cleanup.policy", "deletes_old_segments", False),
        ("remote.storage.enable", "is_tiered", True),
    ],
)
@pytest.mark.ignored_settings
def test_an_unreadable_value_of_a_topic_keeps_its_records(name, attribute, value) -> None:
    bench = Bench("log.retention.bytes=1000")
    bench.publish("orders", {name: "of a later release"}, ConfigResourceType.TOPIC)
    config = topic_settings(bench.dynamic.layers, bench.image.configs.of_topic("orders")).log_config
    assert getattr(config, attribute) == value
    assert bench.reported() == [f"topic orders {name}"]
    bench.publish("orders", {name: None}, ConfigResourceType.TOPIC)
    assert bench.reported() == []


def test_a_setting_of_a_group_beyond_narrowed_bounds_is_named(caplog: pytest.LogCaptureFixture) -> None:
    bench = Bench("group.consumer.max.session.timeout.ms=50000")
    settings = {"consumer.heartbeat.interval.ms": "6000", "share.isolation.level": "read_committed"}
    bench.publish("g", {"consumer.session.timeout.ms": "55000", **settings}, ConfigResourceType.GROUP)
    assert caplog.messages == [
        "group g: consumer.session.timeout.ms=55000 is beyond this node's bounds, so 50000 applies"
    ]
