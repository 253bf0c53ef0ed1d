"""The rules for the settings of tiered topics, and the plan of `__remote_log_metadata`."""

from __future__ import annotations

import pytest

from config.checks import unknown_keys
from config.definition import ConfigError
from config.dynamic import ConfigLayers
from config.properties import load_node_config
from config.tiered_topics import copy_lag, plan_metadata_topic

TOPIC_KEY = "rlmm.config.remote.log.metadata.topic."


def node(*overrides):
    return load_node_config(overrides=["barnabas.tiered.url=s3://bucket", *overrides]).config


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("local.retention.ms=5 retention.ms=4", "must not be above retention.ms"),
        ("local.retention.ms=-1", "must not be above retention.ms"),
        ("local.retention.bytes=-1 retention.bytes=9", "must not be above retention.bytes"),
        ("local.retention.bytes=1 remote.log.copy.disable=true", "must be -2 or equal"),
        ("cleanup.policy=compact,delete", "cannot be compacted"),
        ("local.retention.bytes=9 local.retention.ms=-1 retention.ms=-1", None),
        ("local.retention.ms=4 retention.ms=4 remote.log.copy.disable=true", None),
    ],
)
def test_topic_settings(settings, message):
    overrides = {"remote.storage.enable": "true", **dict(each.split("=") for each in settings.split())}
    if message is None:
        ConfigLayers(node()).check_topic(overrides)
    else:
        with pytest.raises(ConfigError, match=message):
            ConfigLayers(node()).check_topic(overrides)


def test_copy_lag_follows_local_retention_and_then_retention():
    layers = ConfigLayers(node("log.remote.copy.lag.ms=-1", "log.retention.ms=70"))
    assert copy_lag(layers.topic_values({}), "ms") == 70
    assert copy_lag(layers.topic_values({"local.retention.ms": "7"}), "ms") == 7


@pytest.mark.parametrize(
    ("settings", "brokers", "expected"),
    [
        ("offsets.topic.replication.factor=1", 1, (1, "1")),
        ("offsets.topic.replication.factor=1", 3, (3, "2")),
        ("offsets.topic.replication.factor=3", 1, (3, "2")),
        (f"{TOPIC_KEY}replication.factor=1", 3, (1, "1")),
    ],
)
def test_replication_of_the_metadata_topic(settings, brokers, expected):
    plan = plan_metadata_topic(node(settings), brokers)
    assert (plan.partitions, plan.replication_factor, plan.settings["min.insync.replicas"]) == (50, *expected)


def test_keys_of_the_metadata_manager_are_known_and_checked():
    config = node(f"{TOPIC_KEY}min.isr=1", "rlmm.config.remote.log.metadata.producer.acks=all", f"{TOPIC_KEY}typo=1")
    assert unknown_keys(config) == [f"{TOPIC_KEY}typo"]
    with pytest.raises(ConfigError, match=r"num\.partitions"):
        node(f"{TOPIC_KEY}num.partitions=0")
