from __future__ import annotations

import pytest

from broker.controller.config_rules import NodeConfigRules
from broker.metadata.image import ConfigResource, ConfigResourceType
from config.properties import load_node_config
from protocol.errors import ApiError, ErrorCode

TOPIC = ConfigResource(ConfigResourceType.TOPIC, "orders")
BROKER = ConfigResource(ConfigResourceType.BROKER, "1")
ALL_BROKERS = ConfigResource(ConfigResourceType.BROKER, "")
GROUP = ConfigResource(ConfigResourceType.GROUP, "shop")


@pytest.fixture
def rules() -> NodeConfigRules:
    return NodeConfigRules(load_node_config(overrides=["min.insync.replicas=2"]).config)


@pytest.mark.parametrize(
    ("resource", "config"),
    [
        (TOPIC, {"retention.ms": "5", "cleanup.policy": "compact"}),
        (BROKER, {"log.retention.ms": "5", "cordoned.log.dirs": "*"}),
        (ALL_BROKERS, {"max.connections": "5"}),
        (GROUP, {"consumer.session.timeout.ms": "50000"}),
        (GROUP, {"errors.deadletterqueue.topic.name": ""}),
    ],
)
def test_valid_settings_pass(rules: NodeConfigRules, resource: ConfigResource, config: dict[str, str]) -> None:
    rules.validate(resource, config, {}, {}, {})


@pytest.mark.parametrize(
    ("resource", "config", "code"),
    [
        (TOPIC, {"retention.mss": "5"}, ErrorCode.INVALID_CONFIG),
        (TOPIC, {"retention.ms": "soon"}, ErrorCode.INVALID_CONFIG),
        (BROKER, {"num.partitions": "5"}, ErrorCode.INVALID_CONFIG),
        (ALL_BROKERS, {"cordoned.log.dirs": "*"}, ErrorCode.INVALID_CONFIG),
        (ConfigResource(ConfigResourceType.BROKER, "one"), {}, ErrorCode.INVALID_REQUEST),
        (GROUP, {"errors.deadletterqueue.topic.name": "dlq.a b"}, ErrorCode.INVALID_CONFIG),
        (ConfigResource(ConfigResourceType.GROUP, ""), {}, ErrorCode.INVALID_REQUEST),
        (ConfigResource(ConfigResourceType.CLIENT_METRICS, ""), {}, ErrorCode.INVALID_REQUEST),
        (ConfigResource(ConfigResourceType.CLIENT_METRICS, "all"), {"interval.ms": "1"}, ErrorCode.INVALID_REQUEST),
        (ConfigResource(ConfigResourceType.CLIENT_METRICS, "all"), {"match": "a"}, ErrorCode.INVALID_CONFIG),
        (ConfigResource(1, "x"), {}, ErrorCode.INVALID_REQUEST),
    ],
)
def test_invalid_settings_have_an_error_code(
    rules: NodeConfigRules, resource: ConfigResource, config: dict[str, str], code: ErrorCode
) -> None:
    with pytest.raises(ApiError) as caught:
        rules.validate(resource, config, {}, {}, {})
    assert caught.value.code == code


def test_lists_and_defaults(rules: NodeConfigRules) -> None:
    assert rules.is_list(ConfigResourceType.TOPIC, "cleanup.policy")
    assert not rules.is_list(ConfigResourceType.TOPIC, "retention.ms")
    assert not rules.is_list(ConfigResourceType.TOPIC, "unknown")
    assert rules.default_value(ConfigResourceType.TOPIC, "cleanup.policy") == "delete"
    assert rules.default_value(ConfigResourceType.BROKER, "log.retention.ms") is None


def test_the_effective_value(rules: NodeConfigRules) -> None:
    key = "min.insync.replicas"
    assert rules.topic_value(key, {}, {}, {}) == "2"
    assert rules.topic_value(key, {}, {}, {key: "3"}) == "3"
    assert rules.topic_value(key, {}, {key: "4"}, {key: "3"}) == "4"
    assert rules.topic_value(key, {key: "5"}, {key: "4"}, {key: "3"}) == "5"
    assert rules.topic_value(key, {}, {}, {}) == "2"


def test_the_limits_in_another_brokers_file_do_not_matter(rules: NodeConfigRules) -> None:
    broker = {"listeners": "EXTERNAL://:1", "min.insync.replicas": "4", "log.segment.bytes": "many"}
    assert rules.topic_value("min.insync.replicas", {}, broker, {}) == "4"
    assert rules.topic_value("segment.bytes", {}, broker, {}) == "1073741824"
    assert rules.topic_value("segment.ms", {}, {"log.roll.ms": "0"}, {}) == "604800000"


def test_all_effective_values(rules: NodeConfigRules) -> None:
    entries = rules.effective_topic_config({"retention.ms": "5"}, {}, {"log.segment.bytes": "2000000"})
    sources = {entry.name: (entry.value, entry.source) for entry in entries}
    assert len(entries) == 37
    assert sources["retention.ms"] == ("5", 1)
    assert sources["segment.bytes"] == ("2000000", 3)
    assert sources["min.insync.replicas"] == ("2", 4)
    # Internal keys are reported where they are set.
    assert len(rules.effective_topic_config({"internal.segment.bytes": "5"}, {}, {})) == 38
    assert sources["flush.ms"] == (str((1 << 63) - 1), 5)
