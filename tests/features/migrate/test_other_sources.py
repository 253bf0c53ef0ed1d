"""Sources that differ from a current, open Apache Kafka: an old one with quotas and few permissions, and `kfake`."""

import subprocess
from pathlib import Path

import pytest

from admin.migration import activity
from tests.faults.client_events.libraries import GO_FLAGS, build_program
from tests.features.migrate.applications import CODECS, commit, read_commits, read_details, write_transactions
from tests.features.zookeeper.clusters import OldCluster
from tests.support.apache_kafka import ApacheKafka
from tests.support.kafka_commands import Commands
from tests.support.kafka_peer import java_command
from tests.support.librdkafka import create_topic, produce
from tests.support.ports import free_ports
from tests.support.waiting import poll

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def _short_pause(monkeypatch):
    monkeypatch.setattr(activity, "QUIET_S", 0.0)


def move_orders(old, new, source):
    """Copies `orders`, which has two partitions, in two runs."""
    commands = Commands(new.bootstrap)
    for codec in CODECS:
        write_transactions(old, "orders", codec, partitions=2, codec=codec)
    commit(old, "billing", "orders", [15, 40])
    commands.text(f"migrate topics orders {source}")
    write_transactions(old, "orders", "later", partitions=2)
    done = poll(
        lambda: commands.run(f"migrate topics orders {source} --finish"),
        lambda done: "a transaction is open" not in done.errors and "changed meanwhile" not in done.errors,
        "the last markers are written",
    )
    assert done.code == 0, done.errors
    assert commands.rows(f"migrate topics orders {source} --check")[0]["records"] == 240
    assert read_details(new.bootstrap, "orders", 2) == read_details(old, "orders", 2)
    assert [each[0] for each in read_commits(new.bootstrap, "billing", "orders", 2)] == [15, 40]


def test_kfake_is_copied_and_apache_kafka_opens_the_result(own_node, tmp_path):
    folder = build_program(Path(__file__).parent / "kfake", "go", "build", *GO_FLAGS, "-o", "main")
    with subprocess.Popen([folder / "main"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as kfake:
        old = kfake.stdout.readline().strip()
        create_topic(old, "orders", 2)
        move_orders(old, own_node, f"--from {old}")
    expected = read_details(own_node.bootstrap, "orders", 2)
    assert own_node.stop() == 0
    kafka = ApacheKafka(tmp_path / "kafka", data=own_node.data)
    try:
        assert read_details(kafka.start().await_broker().bootstrap, "orders", 2) == expected
        produce(kafka.bootstrap, "orders", [b"more"], {"enable.idempotence": True})
        assert "runs Apache Kafka" in Commands(kafka.bootstrap).refusal(f"migrate topics x --from {kafka.bootstrap}")
    finally:
        kafka.kill()


def test_kafka_2_2_with_quotas_and_few_permissions(own_node, tmp_path):
    version, secured = "2.2.2", f"127.0.0.1:{free_ports(1)[0]}"
    plain = "org.apache.kafka.common.security.plain.PlainLoginModule required"
    settings = {
        "authorizer.class.name": "kafka.security.auth.SimpleAclAuthorizer",
        "allow.everyone.if.no.acl.found": "false",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{plain} user_mover="secret";',
        "connections.max.idle.ms": "3000",
        **{f"{name}.replication.factor": "1" for name in ("offsets.topic", "transaction.state.log", "default")},
        "transaction.state.log.min.isr": "1",
        "min.insync.replicas": "1",
    }
    old = OldCluster(tmp_path, version, settings, brokers=(1,))
    listeners = f"PLAINTEXT://{old.bootstrap},SASL_PLAINTEXT://{secured}"
    old.brokers[0].properties |= {"listeners": listeners, "advertised.listeners": listeners}
    (tmp_path / "old.properties").write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        f'sasl.jaas.config={plain} username="mover" password="secret";'
    )
    source, commands = f"--from {secured} --from-config {tmp_path}/old.properties", Commands(own_node.bootstrap)
    try:
        old.zookeeper.start()
        old.start_old()
        create_topic(old.bootstrap, "orders", 2)
        create_topic(old.bootstrap, "legacy", 1, {"message.format.version": "0.10.2"})
        for name in ("hidden", "unreadable", "no-settings"):
            create_topic(old.bootstrap, name)
        for acl in (
            *(f"read,describe-configs topic {name}" for name in ("orders", "legacy")),
            "describe topic unreadable",
            "read topic no-settings",
            "describe group billing",
        ):
            Commands(old.bootstrap).text(f"acl allow User:mover {acl}")
        quota = "--entity-type users --entity-name mover --alter --add-config consumer_byte_rate=100000"
        line = ["--zookeeper", old.address, *quota.split()]
        subprocess.run(
            java_command("kafka.admin.ConfigCommand", line, version=version, with_programs=False), check=True
        )
        produce(old.bootstrap, "legacy", [bytes(1000) + b"%d" % each for each in range(1000)])
        produce(old.bootstrap, "legacy", [b"%d" % each for each in range(100)], {"compression.type": "gzip"})
        commit(old.bootstrap, "secret", "orders", [0, 0])

        done = commands.run(f"migrate topics * {source} --dry-run")
        assert done.code == 1 and "hidden" not in done.out
        assert "topic unreadable: the login may not read it" in done.errors
        assert "topic no-settings: its retention and cleanup policy cannot be read" in done.errors
        assert "only the groups that the login may describe" in done.errors
        assert "may not describe the topic hidden" in commands.refusal(f"migrate topics hidden {source}")
        for step in ("", "--check"):
            commands.text(f"migrate topics legacy {source} {step}")
        assert read_details(own_node.bootstrap, "legacy") == read_details(old.bootstrap, "legacy")
        move_orders(old.bootstrap, own_node, source)
    finally:
        old.kill()
