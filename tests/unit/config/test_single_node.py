"""Which nodes form a quorum alone, and therefore format their own directories."""

from __future__ import annotations

import socket

import psutil
import pytest

from config.node_config import NodeConfig
from config.single_node import is_own_host, is_single_node

CONTROLLER = {
    "process.roles": "controller",
    "node.id": "1",
    "controller.listener.names": "CONTROLLER",
    "listeners": "CONTROLLER://:9093",
}


def is_single(**settings: str) -> bool:
    given = {name.replace("_", "."): text for name, text in settings.items()}
    return is_single_node(NodeConfig(CONTROLLER | given))


@pytest.mark.parametrize(
    ("voters", "alone"), [("1@elsewhere:9093", True), ("2@localhost:9093", False), ("1@a:9093,2@b:9093", False)]
)
def test_static_voters_decide(voters: str, alone: bool) -> None:
    assert is_single(controller_quorum_voters=voters) == alone


@pytest.mark.parametrize(
    ("servers", "alone"),
    [
        ("localhost:9093", True),
        ("LOCALHOST:9093", True),
        ("127.0.0.1:9093", True),
        ("127.0.0.2:9093", True),
        ("[::1]:9093", True),
        ("[0:0:0:0:0:0:0:1]:9093", True),
        ("0.0.0.0:9093", True),
        (f"{socket.gethostname()}:9093", True),
        ("localhost:9094", False),
        ("localhost:9093,localhost:9094", False),
        ("localhost:9093,elsewhere:9093", False),
        ("192.0.2.1:9093", False),
        ("[2001:db8::1]:9093", False),
        ("controllers.example:9093", False),
    ],
)
def test_bootstrap_servers_decide_if_they_are_this_machine(servers: str, alone: bool) -> None:
    assert is_single(controller_quorum_bootstrap_servers=servers) == alone


def test_every_address_of_this_machine_is_its_own() -> None:
    families = (socket.AF_INET, socket.AF_INET6)
    found = [each.address for of_one in psutil.net_if_addrs().values() for each in of_one if each.family in families]
    for address in found:
        assert is_own_host(address.partition("%")[0]) or "%" in address, address


def test_an_advertised_name_is_this_node() -> None:
    servers = "controllers.example:19093"
    advertised = f"CONTROLLER://{servers}"
    assert is_single(controller_quorum_bootstrap_servers=servers, advertised_listeners=advertised)


def test_a_broker_alone_is_no_quorum() -> None:
    settings = {"process.roles": "broker", "listeners": "PLAINTEXT://:9092"}
    bootstrap = {"controller.quorum.bootstrap.servers": "localhost:9092"}
    assert not is_single_node(NodeConfig(CONTROLLER | settings | bootstrap))
