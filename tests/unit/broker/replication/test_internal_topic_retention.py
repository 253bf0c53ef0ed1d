"""The cluster's default retention must not delete the state that internal topics hold."""

import pytest

from broker.replication.topic_settings import effective_overrides
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC


@pytest.mark.parametrize("topic", [SHARE_STATE_TOPIC, REMOTE_LOG_METADATA_TOPIC])
@pytest.mark.parametrize("key", ["retention.bytes", "retention.ms"])
def test_an_uncompacted_internal_topic_does_not_inherit_retention(topic, key):
    assert effective_overrides(topic, {"cleanup.policy": "delete"})[key] == "-1"
    assert effective_overrides(topic, {key: "5"})[key] == "5"
