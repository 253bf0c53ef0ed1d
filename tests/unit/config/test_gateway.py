"""Which nodes have a console, a registry and a REST proxy, and how these reach the cluster."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest

from config.definition import ConfigError
from config.gateway import client_properties, list_client_addresses, listener_for, protocols_of, service_bindings
from config.node_config import NodeConfig
from config.properties import load_node_config
from config.services import CONSOLE_PORTS
from config.single_node import settings_at
from config.variables import properties_in

SECURED = (
    "listeners=OUT://:9092,IN://:9094,TLS://:9095,OPEN://:9096",
    "advertised.listeners=OUT://localhost:1,IN://node:9094,TLS://node.example.org:9095,OPEN://node:9096",
    "listener.security.protocol.map=OUT:SASL_PLAINTEXT,IN:SASL_PLAINTEXT,TLS:SSL,OPEN:PLAINTEXT",
    "inter.broker.listener.name=IN",
    "sasl.enabled.mechanisms=PLAIN",
    "sasl.mechanism.inter.broker.protocol=PLAIN",
    "listener.name.tls.ssl.truststore.location=trust.p12",
    "ssl.keystore.location=key.p12",
    *(f"{key}.port=0" for key in ("console", "gateway.registry", "gateway.rest")),
)


def ports_of(config: NodeConfig) -> dict[str, Sequence[int]]:
    return {offer.name: tuple(offer.ports) for offer in service_bindings(config)}


def test_a_plain_node_has_all_three_services_and_avoids_the_ports_of_others() -> None:
    assert ports_of(load_node_config().config) == {"console": CONSOLE_PORTS, "registry": (8081, 0), "rest": (8082, 0)}
    beside = load_node_config(at_port=settings_at(9192)).config
    assert ports_of(beside) == {"console": CONSOLE_PORTS, "registry": (0,), "rest": (0,)}
    assert not {8081, 8082} & {*CONSOLE_PORTS}


@pytest.mark.parametrize(
    ("name", "key"),
    [("console", "console.port"), ("registry", "gateway.registry.port"), ("rest", "gateway.rest.port")],
)
def test_a_setting_decides(name: str, key: str) -> None:
    assert ports_of(load_node_config(overrides=[f"{key}=8123"]).config)[name] == (8123,)
    for off in (f"{key}=-1", f"{key}=", "listeners=PLAINTEXT://127.0.0.1:9192"):
        assert name not in ports_of(load_node_config(overrides=[off]).config)


def test_a_properties_file_has_to_enable_the_services(tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text(
        "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n"
        "controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=localhost:9093\n"
    )
    assert ports_of(load_node_config(file).config) == {}
    with file.open("a") as more:
        more.write("console.port=8080\n")
    assert ports_of(load_node_config(file).config) == {"console": (8080,)}


def clients_of(config: NodeConfig) -> dict[str, dict[str, str]]:
    found = {
        offer.name: listener_for(config, config.listeners, protocols_of(offer)) for offer in service_bindings(config)
    }
    return {name: client_properties(config, listener) for name, listener in found.items() if listener}


@pytest.mark.parametrize(
    ("overrides", "address"), [(SECURED, "localhost:1"), (("listeners=PLAINTEXT://127.0.0.1:9192",), "127.0.0.1:9192")]
)
def test_the_console_shows_the_address_for_clients_instead_of_the_inter_broker_listener(overrides, address):
    config = load_node_config(overrides=[*overrides, "console.port=0"]).config
    listener = listener_for(config, config.listeners, protocols_of(next(service_bindings(config))))
    assert "{}:{}".format(*list_client_addresses(config, listener.security_protocol)[0]) == address


def test_users_log_in_on_the_client_listener() -> None:
    with_logins = {"bootstrap.servers": "127.0.0.1:9094", "security.protocol": "SASL_PLAINTEXT"}
    assert clients_of(load_node_config(overrides=SECURED).config) == {
        "console": with_logins,
        "registry": {"bootstrap.servers": "127.0.0.1:9096", "security.protocol": "PLAINTEXT"},
        "rest": with_logins,
    }


def test_the_file_of_a_service_chooses_the_listener_and_gets_none_of_the_nodes_keys(tmp_path: Path) -> None:
    file = tmp_path / "registry.properties"
    overrides = [*SECURED, f"gateway.registry.config={file}"]
    with pytest.raises(ConfigError, match=r"gateway\.registry\.config: .*registry\.properties"):
        clients_of(load_node_config(overrides=overrides).config)
    file.write_bytes("kafkastore.security.protocol = ssl \r\n".encode("utf-8-sig"))
    assert clients_of(load_node_config(overrides=overrides).config)["registry"] == {
        "bootstrap.servers": "node.example.org:9095",
        "security.protocol": "SSL",
        "ssl.truststore.location": "trust.p12",
    }


def test_variables_of_a_service_are_its_properties() -> None:
    environ = {
        "SCHEMA_REGISTRY_HOST_NAME": "registry",
        "SCHEMA_REGISTRY_SCHEMA_REGISTRY_GROUP_ID": "others",
        "SCHEMA_REGISTRY_HEAP_OPTS": "-Xmx1g",
        "SCHEMA_REGISTRY_LOG4J_ROOT_LOGLEVEL": "WARN",
        "SCHEMA_REGISTRY_PORT": "tcp://10.0.0.1:8081",
        "SCHEMA_REGISTRY_SERVICE_HOST": "10.0.0.1",
        "KAFKA_REST_HOST_NAME": "rest",
    }
    assert properties_in(environ, "SCHEMA_REGISTRY_") == {"host.name": "registry", "schema.registry.group.id": "others"}
