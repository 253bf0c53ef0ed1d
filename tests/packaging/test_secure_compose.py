"""docker-compose.secure.yml as far as it goes without Docker; `make compose-test COMPOSE=secure` does the rest."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from commands.cluster_file.declarations import read_declarations
from config.properties import load_node_config
from config.property_file import read_properties
from tests.packaging.test_compose import ROOT, image_environment

pytestmark = pytest.mark.extended

NODES = ("node1", "node2", "node3")


def compose() -> dict[str, Any]:
    """The file as Compose reads it, without variables; `$$` is a dollar."""
    text = (ROOT / "docker-compose.secure.yml").read_text()
    return dict(yaml.safe_load(re.sub(r"\$\{\w+:?-([^}]*)\}", r"\1", text).replace("$$", "$")))


def environ_of(node: str) -> dict[str, str]:
    settings = compose()["services"][node]["environment"]
    return {**image_environment(), **{name: str(value) for name, value in settings.items()}}


def test_the_variables_of_each_node_are_a_secured_configuration() -> None:
    for number, node in enumerate(NODES, 1):
        loaded = load_node_config(None, environ_of(node))
        assert loaded.warnings == []
        config = loaded.config
        assert config.node_id == number
        assert config.barnabas_sasl_revocation_enable and config.log_flush_interval_messages == 1
        assert {each.security_protocol for each in config.listeners} == {"SSL", "SASL_SSL"}
        assert config.original["super.users"].split(";") == [f"User:{name}" for name in (*NODES, "admin")]
        assert config.original["ssl.principal.mapping.rules"] == "RULE:^CN=([^,]+)$/$1/,DEFAULT"
        for listener in ("brokers", "controller"):
            assert config.original[f"listener.name.{listener}.ssl.client.auth"] == "required"


def test_every_port_is_open_on_this_host_only_and_every_mounted_file_is_there() -> None:
    for service in compose()["services"].values():
        assert all(port.startswith("127.0.0.1:") for port in service.get("ports", ()))
        for volume in service["volumes"]:
            source = volume.split(":")[0]
            assert (ROOT / source).exists() if source.startswith("./") else source in compose()["volumes"]


def certificates(directory: Path, *arguments: str, **variables: str) -> str:
    line = ["sh", str(ROOT / "ops/certificates.sh"), str(directory), *arguments]
    return subprocess.run(line, env={**os.environ, **variables}, capture_output=True, text=True, check=True).stdout


def write_secrets(directory: Path, **variables: str) -> None:
    environment = {**os.environ, "PATH": f"{sys.prefix}/bin:{os.defpath}", **variables}
    subprocess.run(["sh", ROOT / "ops/compose/secrets.sh", directory, "app"], env=environment, check=True)


def test_certificates_are_made_once_and_the_key_of_the_authority_lies_apart(tmp_path: Path) -> None:
    made, authority = tmp_path / "made", tmp_path / "authority"
    certificates(made, "node1=node1,localhost,10.0.0.1", "admin", AUTHORITY=str(authority))
    assert sorted(file.name for file in made.iterdir()) == ["admin.pem", "ca.pem", "node1.pem"]
    assert [file.name for file in authority.iterdir()] == ["ca.key"]
    assert (made / "node1.pem").stat().st_mode & 0o077 == 0
    before = {file: file.read_text() for file in made.iterdir()}
    said = certificates(made, "node1", "admin", "ann", AUTHORITY=str(authority))
    assert said.count("is there already") == 2
    assert {file: file.read_text() for file in before} == before
    verify = ["openssl", "verify", "-CAfile", str(made / "ca.pem"), str(made / "ann.pem")]
    assert subprocess.run(verify, capture_output=True, check=False).returncode == 0
    shown = subprocess.run(
        ["openssl", "x509", "-in", str(made / "node1.pem"), "-noout", "-ext", "subjectAltName"],
        capture_output=True,
        text=True,
        check=True,
    )
    assert "DNS:node1, DNS:localhost, IP Address:10.0.0.1" in shown.stdout


def test_the_password_of_the_cluster_file_is_the_one_that_clients_get(tmp_path: Path) -> None:
    file = tmp_path / "cluster.yaml"
    file.write_text((ROOT / "ops/compose/cluster.yaml").read_text().replace("/etc/kafka/secrets/", ""))
    passwords = set()
    for _ in range(2):
        write_secrets(tmp_path)
        passwords.add(read_declarations(str(file)).users["app"].read_password())
    (password,) = passwords
    assert f'password="{password}";' in (tmp_path / "clients/app.properties").read_text()


def test_the_nodes_and_the_tools_mount_the_folder_of_the_cluster_file() -> None:
    """A mounted file would hide edits, and the remedies of `doctor` name the nodes' path."""
    folder = Path(environ_of("node1")["KAFKA_BARNABAS_APPLY_FILE"]).parent
    for name in (*NODES, "tools"):
        assert f"./ops/compose:{folder}:ro" in compose()["services"][name]["volumes"]


def test_clients_get_the_addresses_of_listeners_that_accept_their_password(tmp_path: Path) -> None:
    volumes = {"AUTHORITY": str(tmp_path), "CONTAINER_CLIENTS": str(tmp_path / "containers")}
    write_secrets(tmp_path, **compose()["services"]["certificates"]["environment"] | volumes)
    listeners = [
        each for node in NODES for each in load_node_config(None, environ_of(node)).config.advertised_listeners
    ]
    for folder, hosts in (("clients", ["localhost"]), ("containers", NODES)):
        servers = [each.address for each in listeners if each.security_protocol == "SASL_SSL" and each.host in hosts]
        java = {each.key: each.value for each in read_properties(tmp_path / folder / "app.properties")}
        librdkafka = json.loads((tmp_path / folder / "app.librdkafka.json").read_text())
        assert java["bootstrap.servers"] == librdkafka["bootstrap.servers"] == ",".join(servers)
        assert json.loads((tmp_path / folder / "app/python.json").read_text())["bootstrap_servers"] == servers
        ca = (tmp_path / "ca.pem").read_text().strip()
        assert java["ssl.truststore.certificates"].strip() == librdkafka["ssl.ca.pem"].strip() == ca
