"""The service `certificates` of the secure Compose file, on new volumes and on those of 0.4.0."""

import os
import ssl
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient
from cryptography import x509

from commands.main import main as barnabas
from commands.setup.certificates import create_authority, encode_key, list_hosts
from commands.setup.compose.main import main
from commands.setup.file_changes import read_settings
from tests.support.certificates import Authority, pem_file
from tests.support.node import ROOT, BarnabasNode
from tests.support.waiting import DEADLINE_S, wait_until

SECRETS = Path("secrets")
CA = SECRETS / "ca.pem"
KEY = Path("authority/ca.key")
STORES = [SECRETS / f"{name}.pem" for name in ("node1", "node2", "node3", "admin")]


@pytest.fixture(autouse=True)
def _volumes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("secrets", "authority", "containers"):
        Path(name).mkdir()
    monkeypatch.setenv("AUTHORITY", "authority")
    monkeypatch.setenv("CONTAINER_CLIENTS", "containers")


def run_service(code=0):
    assert main([str(SECRETS), "app"]) == code


def run_released_service():
    names = [f"node{number}=node{number},localhost" for number in (1, 2, 3)]
    subprocess.run(["sh", ROOT / "ops/certificates.sh", SECRETS, *names, "admin"], check=True)
    subprocess.run(["sh", ROOT / "tests/packaging/compose/secrets-0.4.0.sh", SECRETS, "app"], check=True)


ORIGINS = [run_service, pytest.param(run_released_service, marks=pytest.mark.extended)]


def read_volumes():
    """Returns the mode and the meaning of each file."""
    found = {}
    for file in filter(Path.is_file, Path().rglob("*")):
        content = read_settings(file) if file.suffix in (".properties", ".json") else file.read_text()
        found[file] = (file.stat().st_mode & 0o777, content)
    return found


def read_certificate(file):
    return x509.load_pem_x509_certificate(file.read_bytes())


def count_years_left(file):
    return round((read_certificate(file).not_valid_after_utc - datetime.now(UTC)) / timedelta(365.25))


def test_new_volumes_are_written_once_and_only_applications_files_are_public():
    run_service()
    files = read_volumes()
    assert {count_years_left(each) for each in (CA, *STORES)} == {100}
    assert {file for file, (_, content) in files.items() if "PRIVATE KEY" in str(content)} == {KEY, *STORES}
    for file, (mode, _) in files.items():
        assert mode == (0o644 if file == CA or file.is_relative_to("containers") else 0o600), file
    assert read_settings(Path("containers/app/librdkafka.properties"))["ssl.ca.location"] == "/run/kafka/app/ca.pem"
    run_service()
    assert read_volumes() == files


@pytest.mark.extended
def test_an_upgrade_changes_only_the_lifetime_of_the_key_stores():
    run_released_service()
    before, hosts = read_volumes(), [list_hosts(read_certificate(each)) for each in STORES]
    run_service()
    after = read_volumes()
    assert {file for file in before if after[file] != before[file]} == set(STORES)
    assert {count_years_left(each) for each in STORES} == {100}
    assert [list_hosts(read_certificate(each)) for each in STORES] == hosts
    subprocess.run(["openssl", "verify", "-x509_strict", "-CAfile", CA, *STORES], check=True)


@pytest.mark.parametrize("create_volumes", ORIGINS)
def test_clients_log_in_at_a_node_that_keeps_running(create_volumes, tmp_path, monkeypatch):
    node = BarnabasNode(tmp_path / "node")
    monkeypatch.setenv("HOST_SERVERS", f"localhost:{node.port}")
    create_volumes()
    Path("copied.properties").write_text((SECRETS / "clients/app.properties").read_text())
    Path("cluster.yaml").write_text("users: {app: {password-file: secrets/app.password}}")
    node.properties |= {
        "listeners": f"SASL_SSL://{node.bootstrap},PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
        "advertised.listeners": f"SASL_SSL://localhost:{node.port},PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": tmp_path / STORES[0],
        "barnabas.apply.file": tmp_path / "cluster.yaml",
    }
    try:
        node.start()
        run_service()
        wait_until(lambda: ssl.get_server_certificate(("127.0.0.1", node.port)) in STORES[0].read_text())
        assert barnabas(["topic", "create", "app.orders", "--command-config", "copied.properties"]) == 0
        monkeypatch.chdir(SECRETS)
        assert barnabas(["produce", "app.orders", "one", "--command-config", "clients/app/java.properties"]) == 0
        for name in ("app.librdkafka.json", "app/confluent-kafka-producer.json", "app/librdkafka.properties"):
            client = AdminClient(read_settings(Path("clients", name)))
            assert "app.orders" in client.list_topics(timeout=DEADLINE_S).topics
    finally:
        node.kill()


@pytest.mark.parametrize("create_volumes", ORIGINS)
def test_a_lost_trust_store_gets_the_same_ca(create_volumes):
    create_volumes()
    issued = read_certificate(STORES[0])
    CA.unlink()
    run_service()
    issued.verify_directly_issued_by(read_certificate(CA))


@pytest.mark.parametrize(("days", "code"), [(60, 0), (9, 1)])
@pytest.mark.parametrize(("has_key", "reason"), [(True, "from another CA"), (False, "ca.key, is missing")])
def test_a_certificate_that_cannot_be_renewed_is_kept(days, code, has_key, reason, capsys):
    run_service()
    STORES[0].write_text(pem_file(Authority().issue(not_after=datetime.now(UTC) + timedelta(days))))
    if not has_key:
        KEY.unlink()
    before = read_volumes()
    run_service(code)
    assert reason in "".join(capsys.readouterr()) and read_volumes() == before


@pytest.mark.parametrize(
    ("damage", "reason"),
    [
        ({SECRETS / "clients/app.properties": ""}, "app.properties has no line"),
        ({CA: ""}, "ca.pem has no readable certificate"),
        ({STORES[0]: ""}, "node1.pem has no readable certificate"),
        ({CA: None, KEY: None}, "ca.pem is missing"),
        ({STORES[0]: None, KEY: None}, "ca.key, is missing"),
        ({STORES[0]: None, KEY: ""}, "ca.key is damaged"),
        ({STORES[0]: None, KEY: encode_key(create_authority().private_key)}, "is not the key of ca.pem"),
    ],
)
def test_damage_is_named_and_changes_no_file(damage, reason, capsys):
    run_service()
    for file, text in damage.items():
        if text is None:
            file.unlink()
        else:
            file.write_text(text)
    before = read_volumes()
    run_service(code=1)
    assert reason in capsys.readouterr().err and read_volumes() == before


def test_an_image_without_the_command_is_named_as_the_cause(tmp_path):
    Path("barnabas").write_text("#!/bin/sh\nexit 2\n")
    Path("barnabas").chmod(0o755)
    script = ["sh", ROOT / "ops/compose/secrets.sh", SECRETS, "app"]
    done = subprocess.run(script, env={"PATH": f"{tmp_path}:{os.defpath}"}, capture_output=True, text=True)
    assert done.returncode == 2 and "--build" in done.stderr
