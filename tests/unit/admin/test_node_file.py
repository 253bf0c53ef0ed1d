"""Commands accept a node's own properties file in place of a client's."""

from __future__ import annotations

from pathlib import Path

import pytest

from client.errors import ClientError
from commands.connecting.connection import client_properties, node_file
from credentials.jaas import PLAIN, SCRAM, parse_property

NODE = f"""\
process.roles=broker,controller
node.id=1
listeners=CLIENTS://0.0.0.0:9092,INTERNAL://10.0.0.1:9094,OPEN://127.0.0.1:9095,CONTROLLER://10.0.0.1:9093
advertised.listeners=CLIENTS://kafka.example:19092,INTERNAL://10.0.0.1:9094,OPEN://127.0.0.1:9095
listener.security.protocol.map=CLIENTS:SASL_SSL,INTERNAL:SASL_PLAINTEXT,OPEN:PLAINTEXT,CONTROLLER:SSL
controller.listener.names=CONTROLLER
inter.broker.listener.name=INTERNAL
controller.quorum.bootstrap.servers=10.0.0.1:9093,10.0.0.2:9093
sasl.enabled.mechanisms=SCRAM-SHA-256,PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
ssl.truststore.type=PEM
ssl.truststore.location=/etc/all.pem
listener.name.controller.ssl.truststore.location=/etc/controllers.pem
listener.name.internal.plain.sasl.jaas.config={PLAIN} required username="broker" password="a \\\\"b\\\\" c";
listener.name.clients.scram-sha-256.sasl.jaas.config={SCRAM} required;
log.dirs=/var/lib/kafka
"""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "server.properties"
    path.write_text(NODE)
    return path


@pytest.mark.parametrize("servers", [None, "10.0.0.2:9094", "somewhere:1234"])
def test_a_client_logs_in_as_the_node_where_brokers_talk_to_each_other(file: Path, servers: str | None) -> None:
    properties = client_properties(str(file), servers=servers)
    assert (properties["security.protocol"], properties["sasl.mechanism"]) == ("SASL_PLAINTEXT", "PLAIN")
    module = parse_property(properties["sasl.jaas.config"])
    assert (module.options["username"], module.options["password"]) == ("broker", 'a "b" c')


def test_the_address_selects_the_listener(file: Path) -> None:
    assert client_properties(str(file), servers="10.0.0.2:9095")["security.protocol"] == "PLAINTEXT"
    properties = client_properties(str(file), servers="10.0.0.2:9093", of_controllers=True)
    assert properties["security.protocol"] == "SSL"
    assert properties["ssl.truststore.location"] == "/etc/controllers.pem"


@pytest.mark.parametrize("server", ["kafka.example:19092", "10.0.0.1:9092"])
def test_a_node_without_a_password_for_the_listener_names_the_one_that_it_can_use(file: Path, server: str) -> None:
    with pytest.raises(ClientError, match=r"no name and password for listener CLIENTS.*\(INTERNAL\)"):
        client_properties(str(file), servers=server)


def test_credentials_may_come_from_a_jaas_file(file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file.write_text("\n".join(line for line in NODE.splitlines() if "plain.sasl.jaas" not in line))
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(f'KafkaServer {{ {PLAIN} required username="node" password="p"; }};')
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={jaas}")
    assert parse_property(client_properties(str(file))["sasl.jaas.config"]).options["username"] == "node"


def test_the_node_file_gives_the_cluster_address(file: Path) -> None:
    node = node_file(str(file))
    assert node is not None
    assert node.brokers() == "10.0.0.1:9094"
    assert node.controllers() == "10.0.0.1:9093,10.0.0.2:9093"


def test_a_file_with_client_settings_is_treated_as_a_client_file(file: Path) -> None:
    file.write_text(f"{NODE}security.protocol=SSL\n")
    assert node_file(str(file)) is None
    assert client_properties(str(file))["ssl.truststore.location"] == "/etc/all.pem"


def test_errors_in_the_node_file_are_reported(file: Path) -> None:
    file.write_text("process.roles=broker\nnode.id=x\n")
    with pytest.raises(ClientError, match=r"node\.id = x"):
        client_properties(str(file))
