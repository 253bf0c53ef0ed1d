"""The warning of a restore from a point that lacks the nodes' settings."""

from broker.metadata.image import ConfigResourceType
from config.properties import load_node_config
from restore.unknown_settings import describe_retention_risk
from tests.support.controller import config_record, image_of, topic_records

TOPICS = [
    *topic_records("plain", 1, []),
    *topic_records("own", 2, []),
    config_record(ConfigResourceType.TOPIC, "own", "retention.ms", "5"),
    *topic_records("table", 3, []),
    config_record(ConfigResourceType.TOPIC, "table", "cleanup.policy", "compact"),
]


def describe(records, *settings):
    return describe_retention_risk(image_of(*records), load_node_config(None, {}, settings).config)


def test_it_names_the_topics_that_follow_the_nodes_file():
    assert "of their own (plain) delete records older than 7" in describe(TOPICS)


def test_there_is_none_if_the_file_deletes_nothing():
    assert describe(TOPICS, "log.retention.hours=-1") is None
    assert describe([*TOPICS, config_record(ConfigResourceType.BROKER, "", "log.retention.ms", "5")]) is None
    assert describe([*TOPICS, config_record(ConfigResourceType.BROKER, "", "barnabas.read.only", "true")]) is None
