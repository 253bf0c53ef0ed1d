"""Clients and nodes that log in with Kerberos tickets."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.features.kerberos.kdc import REALM, Kdc, running_kdc
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.java_tools import command
from tests.support.needs import needs_tool
from tests.support.node import BarnabasNode
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

MODULE = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true"
KAFKA = "4.4.0"


def jaas(keytab: Path, principal: str) -> str:
    return f'{MODULE} keyTab="{keytab}" principal="{principal}@{REALM}";'


@pytest.fixture(scope="module")
def kdc(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kdc]:
    needs_tool(bool(shutil.which("krb5kdc") and find_spec("gssapi")), "MIT Kerberos and gssapi: see `make kerberos`")
    with running_kdc(tmp_path_factory.mktemp("kdc")) as running:
        yield running


@pytest.fixture(scope="module")
def node(kdc: Kdc, tmp_path_factory: pytest.TempPathFactory) -> Iterator[BarnabasNode]:
    node = BarnabasNode(tmp_path_factory.mktemp("node"))
    node.properties |= {
        "listeners": f"SASL_PLAINTEXT://127.0.0.1:{node.port},CONTROLLER://127.0.0.1:0",
        "advertised.listeners": f"SASL_PLAINTEXT://localhost:{node.port}",
        "security.inter.broker.protocol": "SASL_PLAINTEXT",
        "sasl.kerberos.service.name": "kafka",
        "listener.name.sasl_plaintext.gssapi.sasl.jaas.config": jaas(kdc.keytab("kafka/localhost"), "kafka/localhost"),
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:kafka;User:alice;User:ANONYMOUS",
    }
    try:
        yield node.start(kdc.environment)
    finally:
        node.kill()


def login(kdc: Kdc, node: BarnabasNode, principal: str) -> list[str]:
    """The arguments of a tool that logs in as a new principal."""
    file = node.directory / f"{principal}.properties"
    lines = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "GSSAPI",
        "sasl.kerberos.service.name": "kafka",
        "sasl.jaas.config": jaas(kdc.keytab(principal), principal),
    }
    file.write_text("".join(f"{key}={value}\n" for key, value in lines.items()))
    return ["--bootstrap-server", f"localhost:{node.port}", "--command-config", str(file)]


def output(line: list[str], kdc: Kdc, *, fails: bool = False) -> str:
    options = {"KAFKA_OPTS": f"-Djava.security.krb5.conf={kdc.environment['KRB5_CONFIG']}"}
    environment = {**os.environ, **kdc.environment, "PATH": os.environ["PATH"], **options}
    done = subprocess.run(line, env=environment, capture_output=True, text=True, timeout=120)
    assert (done.returncode != 0) == fails, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_barnabas_commands_authenticate_with_kerberos(kdc: Kdc, node: BarnabasNode) -> None:
    tool = [sys.executable, "-m", "barnabas", "kafka-topics"]
    output([*tool, *login(kdc, node, "alice"), "--create", "--topic", "own"], kdc)
    assert "own" in output([*tool, *login(kdc, node, "alice"), "--list"], kdc)
    # The ticket determines the principal, so another user sees nothing.
    assert "own" not in output([*tool, *login(kdc, node, "bob"), "--list"], kdc)


def test_java_clients_authenticate_with_kerberos(kdc: Kdc, node: BarnabasNode) -> None:
    arguments = login(kdc, node, "alice")
    line = command(KAFKA, "topics", *arguments, "--create", "--topic", "java")
    line.insert(1, f"-Djava.security.krb5.conf={kdc.environment['KRB5_CONFIG']}")
    assert "Created topic java" in output(line, kdc)


def test_nodes_authenticate_to_each_other_with_kerberos(
    kdc: Kdc, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in kdc.environment.items():
        monkeypatch.setenv(name, value if name != "PATH" else os.environ["PATH"])
    module = jaas(kdc.keytab("kafka/127.0.0.1"), "kafka/127.0.0.1")
    properties = {
        "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "sasl.kerberos.service.name": "kafka",
        "listener.name.plaintext.gssapi.sasl.jaas.config": module,
        "listener.name.controller.gssapi.sasl.jaas.config": module,
        "default.replication.factor": "3",
        "min.insync.replicas": "3",
    }
    with running_cluster(Cluster(tmp_path, [COMBINED] * 3, properties)) as cluster:
        file = tmp_path / "client.properties"
        file.write_text(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\n"
            f"sasl.jaas.config={jaas(kdc.keytab('alice'), 'alice')}\n"
        )
        login = ["--bootstrap-server", cluster.bootstrap, "--command-config", str(file)]
        tool = [sys.executable, "-m", "barnabas", "kafka-topics", *login]
        output([*tool, "--create", "--topic", "t"], kdc)
        described = [*tool, "--describe", "--topic", "t"]
        wait_until(lambda: re.search(r"Isr: \d,\d,\d", output(described, kdc)), "all are in sync")
