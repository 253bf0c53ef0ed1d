"""Which topics are copied, with which settings."""

import pytest

from admin.migration.plan import select_topics
from admin.migration.settings import TopicConfig, choose_settings
from client.errors import ClientError

FOREVER = str(2**63 - 1)


def test_the_state_of_the_source_is_skipped_but_not_that_of_applications():
    copied = ["__amazon_msk_connect_offsets_a", "_confluent-ksql-a_command_topic", "app-counts-changelog"]
    skipped = ["__amazon_msk_canary", "__consumer_offsets", "_confluent-metrics", "_schemas", "own"]
    assert select_topics(["*"], ["tmp.*"], [*copied, *skipped, "tmp.1"], ["own"]) == (copied, skipped)
    assert select_topics(["_confluent-metrics"], [], skipped, [])[0] == ["_confluent-metrics"]
    with pytest.raises(ClientError, match="Nothing to copy"):
        select_topics(["_schemas"], [], skipped, [])


def test_a_copy_gets_the_effective_rules_but_nothing_about_machines():
    own = {"min.insync.replicas": "3", "redpanda.remote.read": "true", "compression.type": "zstd"}
    inherited = {
        "cleanup.policy": "delete, compact",
        "retention.ms": "5",
        "delete.retention.ms": "-1",
        "message.timestamp.difference.max.ms": FOREVER,
        "max.message.bytes": "a lot",
        "segment.bytes": "104857600",
    }
    values, left_out = choose_settings(TopicConfig(inherited | own, own))
    assert values == {
        "cleanup.policy": "compact,delete",
        "retention.ms": "5",
        "compression.type": "zstd",
        "delete.retention.ms": FOREVER,
        "message.timestamp.before.max.ms": FOREVER,
        "message.timestamp.after.max.ms": FOREVER,
    }
    assert left_out == ["max.message.bytes=a lot", "min.insync.replicas=3", "redpanda.remote.read=true"]


def test_a_policy_is_never_guessed():
    for effective in (
        {"retention.ms": "5"},
        {"cleanup.policy": "delete"},
        {"cleanup.policy": "x", "retention.ms": "5"},
    ):
        assert choose_settings(TopicConfig(effective, {})) is None
