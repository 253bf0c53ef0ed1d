"""Neither a mistaken setting nor a request for all topics makes the cluster lose its own data."""

import json
from collections import defaultdict
from types import SimpleNamespace

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions

from client.errors import RefusedError
from config.internal_retention import list_keeping_settings
from gateway.console.changes.topics import create as create_in_console
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC
from protocol.internal_topics import INTERNAL_TOPICS, MIGRATIONS_TOPIC, REMOTE_LOG_METADATA_TOPIC, SCHEMAS_TOPIC
from tests.features.protect.test_clients import own_settings
from tests.support.kafka_commands import Commands, output
from tests.support.librdkafka import admin, cluster_of, create_topic
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.tiering import QUICK_TIERING, TIERED_TOPIC, wait_until_remote
from tests.support.waiting import DEADLINE_S, wait_until


def test_a_setting_that_loses_entries_needs_force(tmp_path):
    with running_node(tmp_path) as node:
        run = Commands(node.bootstrap)
        for name, topic in INTERNAL_TOPICS.items():
            keeping = list_keeping_settings(is_compacted=topic.is_compacted)
            losing = "cleanup.policy=delete" if topic.is_compacted else "retention.ms=86400000"
            create_topic(node.bootstrap, name, config=keeping)
            for line in (
                f"config set topic {name} {losing} -y",
                f"topic alter {name} --unset cleanup.policy -y",
                f"kafka-configs --alter --topic {name} --add-config {losing}",
            ):
                done = run.run(line)
                assert done.code == 1 and topic.loss in done.errors and "add --force" in done.errors, line
            assert own_settings(node.bootstrap, name) == keeping
            run.text(f"config set topic {name} segment.ms=600000")
            run.text(f"config set topic {name} {losing} --force")
            assert losing in map("=".join, own_settings(node.bootstrap, name).items())
        run.text(f"kafka-configs --alter --topic {SCHEMAS_TOPIC} --add-config retention.ms=86400000 --force")
        run.text(f"topic delete {REMOTE_LOG_METADATA_TOPIC} -y")


def test_creation_is_guarded_too_and_doctor_reports_what_other_tools_set(tmp_path):
    with running_node(tmp_path, {"log.retention.bytes": "1000000000"}) as node:
        run = Commands(node.bootstrap)

        def list_expiring():
            return [line for line in run.run("doctor --json").out.splitlines() if "internal-topic-expires" in line]

        for name, topic in INTERNAL_TOPICS.items():
            losing = "cleanup.policy=delete" if topic.is_compacted else "retention.ms=3600000"
            for line in (f"topic create {name} -c {losing}", f"kafka-topics --create --topic {name} --config {losing}"):
                done = run.run(line)
                assert done.code == 1 and topic.loss in done.out + done.errors, line
        with pytest.raises(RefusedError, match="--force"):
            fields = defaultdict(str, name=SCHEMAS_TOPIC, policy="delete")
            create_in_console(SimpleNamespace(fields=fields))
        run.text(f"topic create {SCHEMAS_TOPIC} {GROUP_METADATA_TOPIC} -c retention.ms=1h")
        # Brokers create this topic with these settings, and without a limit on its size of its own.
        create_topic(node.bootstrap, SHARE_STATE_TOPIC, config={"cleanup.policy": "delete", "retention.ms": "-1"})
        assert own_settings(node.bootstrap, SCHEMAS_TOPIC)["cleanup.policy"] == "compact"
        assert list_expiring() == []

        run.text(f"topic create {REMOTE_LOG_METADATA_TOPIC} -c retention.ms=1h --force")
        create_topic(node.bootstrap, MIGRATIONS_TOPIC)
        found = "".join(list_expiring())
        for remedy in (f"{REMOTE_LOG_METADATA_TOPIC} retention.ms=-1", f"{MIGRATIONS_TOPIC} cleanup.policy=compact"):
            assert remedy in found
            run.text(f"config set topic {remedy} -y")
        assert list_expiring() == []


def change_all_topics(bootstrap):
    """Sends each of Kafka's admin requests that can lose records, and ignores the refusals."""
    client = admin(bootstrap)
    counts = {name: len(each.partitions) for name, each in cluster_of(client).topics.items()}
    assert {"orders", SCHEMAS_TOPIC, REMOTE_LOG_METADATA_TOPIC} <= counts.keys()

    def finish(futures):
        for each in futures.values():
            each.exception(DEADLINE_S)

    def alter(operation, settings):
        entries = [ConfigEntry(key, value, incremental_operation=operation) for key, value in settings.items()]
        resources = [ConfigResource("topic", name, incremental_configs=entries) for name in counts]
        finish(client.incremental_alter_configs(resources))

    losing = [
        {"retention.ms": "1"},
        {"retention.bytes": "0"},
        {"cleanup.policy": "compact"},
        {"cleanup.policy": "delete"},
        {"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"},
    ]
    alter(AlterConfigOpType.DELETE, dict.fromkeys(("barnabas.protected", "cleanup.policy", "retention.ms", "flush.ms")))
    for settings in losing:
        alter(AlterConfigOpType.SET, settings)
    alter(AlterConfigOpType.APPEND, {"cleanup.policy": "delete"})
    for settings in ({}, *losing):
        finish(client.alter_configs([ConfigResource("topic", name, set_config=settings) for name in counts]))
    for name, count in counts.items():
        for number in range(count):  # librdkafka fails all partitions of a call together.
            finish(client.delete_records([TopicPartition(name, number, -1)]))
    finish(client.create_partitions([NewPartitions(name, count + 1) for name, count in counts.items()]))
    finish(client.delete_topics(list(counts)))


@pytest.mark.extended
@pytest.mark.filterwarnings("ignore:alter_configs:DeprecationWarning")
def test_a_protected_topic_survives_admin_requests_for_all_topics(tmp_path):
    (tmp_path / "store").mkdir()
    schema = {"type": "record", "name": "Order", "fields": [{"name": "note", "type": "string"}]}
    (tmp_path / "order.avsc").write_text(json.dumps(schema))
    (port,) = free_ports(1)
    properties = {
        **QUICK_TIERING,
        "barnabas.tiered.url": f"file://{tmp_path}/store",
        "gateway.registry.port": str(port),
    }
    values = [{"note": f"{number} {'x' * 10_000}"} for number in range(250)]
    with running_node(tmp_path / "node", properties) as node:
        run, registry = Commands(node.bootstrap), f"--schema-registry http://127.0.0.1:{port}"
        create_topic(node.bootstrap, "orders", config=TIERED_TOPIC)
        create_topic(node.bootstrap, "unprotected")
        run.text(f"schema register orders-value {tmp_path}/order.avsc {registry}")
        lines = "".join(f"{json.dumps(each)}\n" for each in values).encode()
        output(f"produce orders --encode -b {node.bootstrap} {registry}", lines)
        wait_until_remote(node.bootstrap, "orders", 1)
        run.text(f"topic protect orders {SCHEMAS_TOPIC}")
        for line in ("topic delete {}", "topic trim {} --before end", "config set topic {} retention.ms=1d --force"):
            errors = run.refusal(line.format(REMOTE_LOG_METADATA_TOPIC))
            assert "such as 'orders'" in errors and "--yes" not in errors, line

        change_all_topics(node.bootstrap)

        wait_until(lambda: "unprotected" not in cluster_of(admin(node.bootstrap)).topics)
        node.restart()
        assert [each["value"] for each in run.rows(f"consume orders -e --decode {registry}")] == values
        assert own_settings(node.bootstrap, SCHEMAS_TOPIC)["cleanup.policy"] == "compact"
        kept = own_settings(node.bootstrap, REMOTE_LOG_METADATA_TOPIC)
        assert kept.items() >= list_keeping_settings(is_compacted=False).items()
