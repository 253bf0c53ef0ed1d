"""The real MirrorMaker 2 copies settings into a protected topic, and leaves the audit history alone."""

import pytest

from config.protection import PROTECTED
from protocol.extensions.audit_call import ENTRIES_MAX
from tests.features.protect.test_clients import WEEK, own_settings
from tests.kafka.oracle.test_mirror_maker import MIRROR_DEADLINE_S, running_mirror_maker
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import produce, read_all
from tests.support.metrics_page import samples_of, scrape
from tests.support.node import running_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

SYNCS_PER_WEEK = 7 * 24 * 6
FLOWS = [f"old{number}" for number in range(8)]
"""A flow syncs at most once a second. So the source has several names, and each gets its own flow."""
TOPICS = [f"orders-{number}" for number in range(12)]
YEAR_MS = "31536000000"


def describe_flows(source, target):
    settings = {
        "clusters": ",".join([*FLOWS, "new"]),
        "new.bootstrap.servers": target,
        "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
        "topics": "orders-.*",
        "sync.topic.configs.interval.seconds": "1",
        "sync.topic.acls.enabled": "false",
        "emit.heartbeats.enabled": "false",
        "emit.checkpoints.enabled": "false",
        "offset.storage.partitions": "1",
        "status.storage.partitions": "1",
        "replication.factor": "1",
    }
    for topic in ("offset-syncs.topic", "checkpoints.topic", "config.storage", "offset.storage", "status.storage"):
        settings[f"{topic}.replication.factor"] = "1"
    for name in FLOWS:
        settings |= {f"{name}.bootstrap.servers": source, f"{name}->new.enabled": "true"}
    return "".join(f"{key}={value}\n" for key, value in settings.items())


def count_alterations(node):
    samples = samples_of(scrape(node.metrics_port))
    counts = (each for each in samples if each.name == "kafka_network_requestmetrics_requests_total")
    return sum(each.value for each in counts if each.labels["request"] == "IncrementalAlterConfigs")


def test_a_week_of_syncs_into_protected_copies(tmp_path):
    assert len(TOPICS) * SYNCS_PER_WEEK > ENTRIES_MAX, "an entry for each sync would fill the history"
    with running_node(tmp_path / "old") as old, running_node(tmp_path / "new") as new:
        source, target = Commands(old.bootstrap), Commands(new.bootstrap)
        source.text(f"topic create {' '.join(TOPICS)} -c max.message.bytes=5000000")
        produce(old.bootstrap, TOPICS[0], [b"a"])
        for line in (f"topic create payments {' '.join(TOPICS)}", "topic delete payments -y", "topic protect orders-*"):
            target.text(line)
        (tmp_path / "mirror.properties").write_text(describe_flows(old.bootstrap, new.bootstrap))

        def await_settings(changed):
            def has_arrived():
                return all(own_settings(new.bootstrap, each).items() >= expected.items() for each in TOPICS)

            expected = {**WEEK, PROTECTED: "true", **changed}
            wait_until(has_arrived, f"the copies have {changed}", MIRROR_DEADLINE_S)

        with running_mirror_maker(tmp_path, "connect-mirror-maker.sh mirror.properties --clusters new"):
            await_settings({"max.message.bytes": "5000000"})
            source.text(f"config set topic orders-* retention.ms={YEAR_MS}")
            await_settings({"retention.ms": YEAR_MS})
            wanted = count_alterations(new) + SYNCS_PER_WEEK
            source.text("config unset topic orders-* retention.ms -y")
            wait_until(lambda: count_alterations(new) >= wanted, "a week of syncs", 2 * MIRROR_DEADLINE_S)
            await_settings({"retention.ms": YEAR_MS})
            wait_until(lambda: read_all(new.bootstrap, TOPICS[0]), "the record is copied", MIRROR_DEADLINE_S)

        assert [each["action"] for each in target.rows("cluster audit -t payments")] == ["create-topic", "delete-topic"]
        *_, first, second = history = target.rows(f"cluster audit -t {TOPICS[0]}")
        assert len(history) == 4, "its creation, its protection, and two syncs"
        assert first["fields"]["set:max.message.bytes"] == "5000000"
        assert second["fields"] == {
            "topic": TOPICS[0],
            "set:retention.ms": YEAR_MS,
            "old:retention.ms": WEEK["retention.ms"],
        }
