"""A node gets a marked secret in every setting that takes one, and none of its output may contain the mark."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest
from cryptography.hazmat.primitives import serialization

from tests.kafka.conformance.client import Client, ConnectionClosedError
from tests.kafka.conformance.secured.secured_listeners import ADMIN, CLEAR, SecuredBroker, authenticate
from tests.support.node import BarnabasNode, NodeFailedError, running_node
from tests.support.sasl import ITERATIONS, plain, salted, scram
from tests.support.waiting import DEADLINE_S

MARK = "m4rk3d"
"""Every secret of this test contains this mark."""
SALT = b"some salt"
BROKER = 4
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule"


def encrypted(keystore: Path, password: str) -> Path:
    """The same keystore with its key under a password."""
    text = keystore.read_text()
    certificates = text[text.index("-----BEGIN CERTIFICATE") :]
    key = serialization.load_pem_private_key(text.encode(), None)
    hidden = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(password.encode()),
    )
    path = keystore.with_name("encrypted.pem")
    path.write_text(hidden.decode() + certificates)
    return path


def marked(house: SecuredBroker) -> dict[str, str]:
    keystore = encrypted(Path(house.properties["ssl.keystore.location"]), f"{MARK}-key")
    return {
        **house.properties,
        "ssl.keystore.location": str(keystore),
        "ssl.key.password": f"{MARK}-key",
        "listener.name.clear.plain.sasl.jaas.config": (
            f'{PLAIN_MODULE} required username="node" password="{MARK}-own" user_{ADMIN}="{MARK}-jaas";'
        ),
        "delegation.token.secret.key": f"{MARK}-tokens",
        "barnabas.log.level": "debug",
    }


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[BarnabasNode, SecuredBroker]]:
    directory = tmp_path_factory.mktemp("secrets")
    house = SecuredBroker(directory / "certificates")
    with running_node(directory / "node", marked(house)) as node:
        yield node, house


def log_in(house: SecuredBroker, mechanism: str, user: str, password: str) -> str:
    """Returns the responses to a login attempt."""
    connection = house.dial(CLEAR, None)(house.ports[CLEAR])
    exchange = plain(user, password) if mechanism == "PLAIN" else scram(mechanism, user, password)
    try:
        authenticate(connection, mechanism, exchange)
    except ConnectionClosedError as refused:
        return str(refused.args)
    finally:
        connection.close()
    return ""


def alter(client: Client, values: dict[str, str]) -> Any:
    configs = [{"name": name, "config_operation": 0, "value": value} for name, value in values.items()]
    resources = [{"resource_type": BROKER, "resource_name": "1", "configs": configs}]
    return client.quietly("IncrementalAlterConfigs", resources=resources)


def test_no_secret_is_leaked(guarded: tuple[BarnabasNode, SecuredBroker]) -> None:
    """CVE-2026-33558: neither logs of any level nor answers nor metrics hold a secret that the node was given."""
    node, house = guarded
    client = house.admin("secrets")
    heard: list[Any] = []

    key = salted("SCRAM-SHA-256", f"{MARK}-scram", SALT)
    user = {"name": "ann", "mechanism": 1, "iterations": ITERATIONS, "salt": SALT, "salted_password": key}
    heard.append(client.quietly("AlterUserScramCredentials", upsertions=[user]))
    client.settle()
    heard.append(client.quietly("DescribeUserScramCredentials", users=None))

    assert log_in(house, "PLAIN", ADMIN, f"{MARK}-jaas") == ""
    assert log_in(house, "SCRAM-SHA-256", "ann", f"{MARK}-scram") == ""
    for mechanism in ("PLAIN", "SCRAM-SHA-256"):
        refused = log_in(house, mechanism, "ann", f"{MARK}-wrong")
        assert refused
        heard.append(refused)

    heard.append(alter(client, {"listener.name.clear.plain.sasl.jaas.config": f'nonsense "{MARK}-nonsense"'}))
    heard.append(alter(client, {"ssl.key.password": f"{MARK}-not-the-key"}))
    heard.append(alter(client, {"ssl.keystore.key": f"{MARK}-no-key", "ssl.keystore.certificate.chain": MARK}))

    resources = [{"resource_type": BROKER, "resource_name": "1", "configuration_keys": None}]
    asked = {"include_synonyms": True, "include_documentation": True}
    described = client.quietly("DescribeConfigs", resources=resources, **asked)
    names = {each["name"] for each in described["results"][0]["configs"] if each["is_sensitive"]}
    assert {"ssl.key.password", "sasl.jaas.config"} <= names
    heard.append(described)
    client.close()

    pages = ("metrics", "readyz", "healthz", "diagnosis")
    heard += [urlopen(f"http://127.0.0.1:{node.metrics_port}/{page}", timeout=DEADLINE_S).read() for page in pages]
    for each in heard:
        assert MARK not in repr(each)
    log = node.log_text()
    assert "DEBUG" in log.upper()
    for secret in (MARK, key.hex(), repr(key)[2:-1]):
        lines = [line for line in log.splitlines() if secret in line]
        assert lines == []


@pytest.mark.extended
@pytest.mark.parametrize(
    "wrong",
    [
        {"ssl.key.password": f"{MARK}-wrong"},
        {"listener.name.clear.plain.sasl.jaas.config": f'{PLAIN_MODULE} required "{MARK}'},
        {"listener.name.clear.plain.sasl.jaas.config": f'com.example.Other required password="{MARK}";'},
        {"ssl.keystore.key": f"{MARK}-no-key", "ssl.keystore.location": ""},
        {"sasl.login.connect.timeout.ms": "soon", "sasl.jaas.config": MARK},
    ],
    ids=["key", "jaas", "module", "inline", "another"],
)
def test_a_failed_start_prints_no_secret(wrong: dict[str, str], tmp_path: Path) -> None:
    house = SecuredBroker(tmp_path / "certificates")
    node = BarnabasNode(tmp_path / "node", {**marked(house), **wrong})
    try:
        with pytest.raises(NodeFailedError):
            node.start()
    finally:
        node.kill()
    assert node.log_text()
    assert MARK not in node.log_text()
