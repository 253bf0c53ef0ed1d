from __future__ import annotations

import pytest

from config.authorizer import STANDARD
from config.checks import open_listener_warnings
from config.properties import load_node_config

ALL = ("advertised.listeners=PLAINTEXT://here.example:9092",)


def warned(*overrides: str) -> str:
    return " ".join(open_listener_warnings(load_node_config(overrides=overrides).config))


@pytest.mark.parametrize("address", ["", "0.0.0.0", "[::]", "10.1.2.3", "here.example"])
def test_a_listener_that_others_reach_is_named(address: str) -> None:
    said = warned(f"listeners=PLAINTEXT://{address}:9092", *ALL)
    assert f"PLAINTEXT://{address}:9092" in said
    assert "127.0.0.1" in said


@pytest.mark.parametrize("address", ["127.0.0.1", "127.1.2.3", "[::1]", "localhost"])
def test_a_local_listener_is_not_named(address: str) -> None:
    assert warned(f"listeners=PLAINTEXT://{address}:9092", *ALL) == ""


def test_a_node_without_a_file_is_for_this_machine() -> None:
    assert warned() == ""


def test_one_warning_names_all() -> None:
    config = load_node_config(
        overrides=[
            "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
            "controller.listener.names=CONTROLLER",
            "advertised.listeners=PLAINTEXT://here.example:9092",
        ]
    ).config
    (warning,) = open_listener_warnings(config)
    assert "PLAINTEXT://:9092, CONTROLLER://:9093" in warning


SECURED = ("listeners=PLAINTEXT://:9092", *ALL, f"authorizer.class.name={STANDARD}", "super.users=User:admin")


def test_no_listener_is_open_if_anonymous_clients_have_no_permissions() -> None:
    assert warned(*SECURED) == ""
    assert warned(*SECURED, "allow.everyone.if.no.acl.found=true")
    assert warned(*SECURED, "super.users=User:admin; User:ANONYMOUS")


@pytest.mark.parametrize(("client_auth", "is_open"), [("none", True), ("requested", True), ("required", False)])
def test_tls_alone_does_not_authenticate_clients(client_auth: str, is_open: bool) -> None:
    listener = ("listeners=SSL://:9092", "advertised.listeners=SSL://here.example:9092")
    inner = ("inter.broker.listener.name=SSL",)
    assert bool(warned(*listener, *inner, f"listener.name.ssl.ssl.client.auth={client_auth}")) is is_open
