"""Stock clients over TLS, with certificates of their own: librdkafka, aiokafka, Kafka's tools and ours.

The node has served the topic in plain text before, and was restarted with TLS on the same port and data.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from aiokafka import AIOKafkaConsumer
from confluent_kafka import Consumer, Producer

from credentials.outgoing import Outgoing
from tests.support.certificates import Authority, chain_of
from tests.support.java_tools import attempt, run
from tests.support.kafka_commands import Commands, output
from tests.support.key_stores import PASSWORD, key_store, properties_of, trust_store
from tests.support.librdkafka import produce, read_all
from tests.support.node import BarnabasNode, running_node
from tests.support.waiting import DEADLINE_MS, DEADLINE_S, wait_until

TOPIC = "t"
OLD = [b"written in plain text", b"and kept"]


@pytest.fixture(scope="module")
def authority() -> Authority:
    return Authority()


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory, authority: Authority) -> Path:
    folder = tmp_path_factory.mktemp("stores")
    client = authority.issue("client@example.com", common_name="client")
    (folder / "broker.jks").write_bytes(key_store(authority.issue()))
    (folder / "client.jks").write_bytes(key_store(client))
    (folder / "trust.jks").write_bytes(trust_store(authority.certificate))
    (folder / "ca.pem").write_text(authority.certificate)
    (folder / "client.pem").write_text(chain_of(client))
    (folder / "client.key").write_bytes(client.private_key_pem.bytes())
    properties = {"security.protocol": "SSL", **properties_of(folder, "client.jks", "trust.jks")}
    (folder / "client.properties").write_text("".join(f"{key}={text}\n" for key, text in properties.items()))
    return folder


@pytest.fixture(scope="module")
def secured(directory: Path) -> Iterator[BarnabasNode]:
    with running_node(directory / "node") as node:
        produce(node.bootstrap, TOPIC, OLD)
        node.stop()
        node.properties |= {
            "listeners": f"SSL://127.0.0.1:{node.port},CONTROLLER://127.0.0.1:0",
            "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL",
            "ssl.client.auth": "required",
            **properties_of(directory, "broker.jks", "trust.jks"),
        }
        node.start()
        yield node


def settings(node: BarnabasNode, directory: Path) -> dict[str, str]:
    return {
        "bootstrap.servers": node.bootstrap,
        "security.protocol": "ssl",
        "ssl.ca.location": str(directory / "ca.pem"),
        "ssl.certificate.location": str(directory / "client.pem"),
        "ssl.key.location": str(directory / "client.key"),
    }


def test_librdkafka_works_over_tls(secured: BarnabasNode, directory: Path) -> None:
    values = [bytes([number % 256]) * 1000 for number in range(5000)]
    producer = Producer({**settings(secured, directory), "linger.ms": 5})
    for value in values:
        producer.produce("many", value)
    assert producer.flush(DEADLINE_S) == 0
    group = {"group.id": "g", "auto.offset.reset": "earliest"}
    consumer = Consumer({**settings(secured, directory), **group})
    consumer.subscribe(["many"])
    read: list[bytes | None] = []
    while len(read) < len(values):
        read += [each.value() for each in consumer.consume(1000, 10)]
    consumer.close()
    assert read == values


async def test_aiokafka_reads_records_written_in_plain_text(
    secured: BarnabasNode, directory: Path, authority: Authority
) -> None:
    context = Outgoing("SSL", {**authority.trust, **authority.identity("me")}).tls()
    async with AIOKafkaConsumer(
        TOPIC,
        bootstrap_servers=secured.bootstrap,
        auto_offset_reset="earliest",
        security_protocol="SSL",
        ssl_context=context,
    ) as consumer:
        assert [(await consumer.getone()).value for _ in OLD] == OLD


@pytest.mark.parametrize("version", ["4.4.0", pytest.param("3.6.2", marks=pytest.mark.long)])
@pytest.mark.extended
def test_java_tools_work_over_tls(secured: BarnabasNode, directory: Path, version: str) -> None:
    boot = ("--bootstrap-server", secured.bootstrap)
    config = str(directory / "client.properties")
    assert TOPIC in run(version, "topics", *boot, "--command-config", config, "--list").splitlines()
    flag = "--command-config" if version == "4.4.0" else "--consumer.config"
    read = run(
        version,
        "console-consumer",
        *(*boot, flag, config, "--topic", TOPIC, "--from-beginning"),
        *("--max-messages", "2", "--timeout-ms", str(DEADLINE_MS)),
    )
    assert read.encode().splitlines() == OLD


@pytest.mark.extended
def test_barnabas_commands_work_over_tls(secured: BarnabasNode, directory: Path) -> None:
    line = f"--bootstrap-server {secured.bootstrap} --command-config {directory}/client.properties"
    assert TOPIC in output(f"kafka-topics {line} --list").decode().splitlines()
    read = output(f"kafka-console-consumer {line} --topic {TOPIC} --from-beginning --max-messages 2")
    assert read.splitlines() == OLD


@pytest.mark.extended
def test_certificates_are_renewed_while_the_node_runs(
    secured: BarnabasNode, directory: Path, authority: Authority
) -> None:
    (directory / "next.jks").write_bytes(key_store(authority.issue(), "other-secret"))
    key, config = "listener.name.ssl.ssl.keystore", str(directory / "client.properties")
    alter = (
        *("--bootstrap-server", secured.bootstrap, "--command-config", config, "--entity-type", "brokers"),
        *("--entity-name", "1", "--alter", "--add-config"),
    )
    refused = attempt("4.4.0", "configs", *alter, f"{key}.location={directory}/next.jks")
    assert "the password is wrong" in refused.text
    run("4.4.0", "configs", *alter, f"{key}.location={directory}/next.jks,{key}.password=other-secret")
    wait_until(lambda: "listener SSL: keys and certificates are renewed" in secured.log_text())
    assert PASSWORD not in secured.log_text() and "other-secret" not in secured.log_text()
    test_barnabas_commands_work_over_tls(secured, directory)


def test_migrate_topics_logs_in_at_the_source_with_a_certificate(secured, directory, own_node):
    commands, source = Commands(own_node.bootstrap), f"--from {secured.bootstrap} --from-config"
    (copied,) = commands.rows(f"migrate topics {TOPIC} {source} {directory / 'client.properties'}")
    values = [each.value for each in read_all(own_node.bootstrap, TOPIC)]
    assert values[: len(OLD)] == OLD and len(values) == copied["records"]
