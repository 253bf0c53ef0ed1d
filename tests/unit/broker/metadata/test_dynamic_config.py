"""What is in force when metadata changes; the layers themselves are tested in tests/unit/config."""

from __future__ import annotations

import logging
from collections.abc import Mapping

import pytest

from broker.metadata.delta import MetadataDelta
from broker.metadata.dynamic_config import DynamicConfig
from broker.metadata.image import EMPTY_IMAGE, MetadataImage, ResourceType
from broker.metadata.publishers import LoaderManifest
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

    def publish(self, name: str, settings: Mapping[str, str | None], kind: int = ResourceType.BROKER) -> None:
        delta = MetadataDelta(self.image)
        for key, value in settings.items():
            delta.replay(ConfigRecord(resource_type=kind, resource_name=name, name=key, value=value))
        self.image = delta.apply(self.image.provenance)
        self.dynamic.on_metadata(delta, self.image, LoaderManifest(True))


def test_what_concerns_this_broker_is_in_force_and_told() -> None:
    bench = Bench()
    bench.publish("", {"max.connections": "9"})
    bench.publish("1", {"max.connections": "8"})
    assert [layers.effective.max_connections for layers in bench.told] == [9, 8]
    bench.publish("1", {"max.connections": None})
    assert bench.dynamic.config.max_connections == 9
    assert bench.dynamic.config.log_retention_ms == 5 * 3_600_000


def test_what_concerns_others_is_not_told() -> None:
    bench = Bench()
    bench.publish("2", {"max.connections": "9"})
    bench.publish("t", {"retention.ms": "9"}, ResourceType.TOPIC)
    assert bench.told == []


def test_what_cannot_be_used_is_logged_and_stands_in_nobodys_way(caplog: pytest.LogCaptureFixture) -> None:
    bench = Bench()
    with caplog.at_level(logging.ERROR):
        bench.publish("1", {"log.segment.bytes": "many", "max.connections": "8"})
    assert bench.dynamic.config.max_connections == 8
    assert "log.segment.bytes" in caplog.text


def test_a_key_that_nobody_knows_is_warned_of_once(caplog: pytest.LogCaptureFixture) -> None:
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


def test_settings_that_contradict_each_other_leave_the_old_ones(caplog: pytest.LogCaptureFixture) -> None:
    bench = Bench()
    bench.publish("1", {"max.connections": "8"})
    with caplog.at_level(logging.ERROR):
        bench.publish("1", {"max.connections": "7", "listeners": "EXTERNAL://:1"})
    assert bench.dynamic.config.max_connections == 8
    assert "the old one stays" in caplog.text
    assert len(bench.told) == 1


def test_a_setting_of_a_group_beyond_narrowed_bounds_is_named(caplog: pytest.LogCaptureFixture) -> None:
    bench = Bench("group.consumer.max.session.timeout.ms=50000")
    settings = {"consumer.heartbeat.interval.ms": "6000", "share.isolation.level": "read_committed"}
    bench.publish("g", {"consumer.session.timeout.ms": "55000", **settings}, ResourceType.GROUP)
    assert caplog.messages == [
        "group g: consumer.session.timeout.ms=55000 is beyond this node's bounds, so 50000 applies"
    ]
