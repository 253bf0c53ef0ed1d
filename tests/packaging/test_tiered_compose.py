"""docker-compose.tiered.yml as far as it goes without Docker.

The S3 servers run with the files' own scripts and variables; only the volume's path and the addresses are replaced.
Versity Gateway is $VERSITYGW, or `versitygw` on the PATH.
"""

import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import yaml

from broker.tiering.store_settings import tiered_location
from config.properties import load_node_config
from storage.remote.cloud_store import PART_BYTES
from storage.remote.errors import ObjectExistsError
from storage.remote.location import parse_url
from storage.remote.opening import open_store
from tests.packaging.test_compose import ROOT, image_environment
from tests.support.launcher import is_listening
from tests.support.librdkafka import create_topic, produce, read_all
from tests.support.lines import run_line
from tests.support.needs import needs_tool
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.s3_server import minio_program
from tests.support.tiering import QUICK_TIERING, TIERED_TOPIC, wait_until_remote
from tests.support.waiting import DEADLINE_S, wait_until
from tests.unit.storage.remote.store_contract import check_contract

pytestmark = pytest.mark.extended


def read_services(name):
    return yaml.safe_load(re.sub(r"\$\{\w+:-([^}]*)\}", r"\1", (ROOT / name).read_text()))["services"]


SERVICES = read_services("docker-compose.tiered.yml")
NODE = {name: str(value) for name, value in SERVICES["node"]["environment"].items()}
VERSITY = SERVICES["s3"]
MINIO = read_services("ops/compose/minio.yml")["s3"]
MINIO_OF_0_6 = {
    **MINIO,
    "entrypoint": [
        "sh",
        "-c",
        "mkdir -p /data/tiered && exec minio server /data --address :9000 --console-address :9001",
    ],
}
VALUES = [b"%10000d" % number for number in range(500)]


class S3Service:
    """The service `s3` and its volume."""

    def __init__(self, folder):
        self.volume = folder / "volume"
        self.volume.mkdir()
        self.port, self._console_port = free_ports(2)
        self.url = NODE["KAFKA_BARNABAS_TIERED_URL"].replace("s3:9000", f"127.0.0.1:{self.port}")

    def localize(self, words):
        local = {"/data": str(self.volume), "9000": str(self.port), "9001": str(self._console_port)}
        on_loopback = [word.replace(" :900", " 127.0.0.1:900") for word in words]
        return [re.sub("|".join(local), lambda match: local[match[0]], word) for word in on_loopback]

    @contextmanager
    def running(self, service, program):
        needs_tool(program is not None, "minio, and versitygw")
        path = f"{Path(program).parent}:{os.environ['PATH']}"
        environ = {**service["environment"], "PATH": path, "HOME": str(self.volume.parent)}
        with subprocess.Popen(self.localize(service["entrypoint"]), env=environ) as process:
            try:
                wait_until(lambda: process.poll() is not None or is_listening("127.0.0.1", self.port), "S3 listens")
                assert process.poll() is None
                yield
            finally:
                process.terminate()

    def refusal(self, service):
        """Returns the message of a service that fails, and leaves the volume as it was."""
        before = sorted(self.volume.rglob("*"))
        command, environ = self.localize(service["entrypoint"]), {"PATH": os.defpath}
        done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=DEADLINE_S)
        assert (done.returncode, sorted(self.volume.rglob("*"))) == (1, before)
        return done.stderr


@pytest.fixture
def s3(tmp_path, monkeypatch):
    for name in "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY":
        monkeypatch.setenv(name, NODE[name])
    return S3Service(tmp_path)


def versity_program():
    return shutil.which(os.environ.get("VERSITYGW") or "versitygw")


def write_remote_records(node):
    create_topic(node.bootstrap, "events", config=TIERED_TOPIC)
    produce(node.bootstrap, "events", VALUES)
    wait_until_remote(node.bootstrap, "events", len(VALUES) // 2)


def check_remote_records(node):
    assert [each.value for each in read_all(node.bootstrap, "events")] == VALUES
    assert run_line("topic verify events", node.bootstrap).code == 0


def test_the_node_has_the_bucket_and_the_keys_of_the_s3_server():
    config, warnings = load_node_config(None, {**image_environment(), **NODE})
    location = tiered_location(config)
    assert (config.is_tiering_enabled, warnings, location.endpoint) == (True, [], "http://s3:9000")
    assert f"mkdir -p /data/{location.bucket}\n" in VERSITY["entrypoint"][-1]
    keys = NODE["AWS_ACCESS_KEY_ID"], NODE["AWS_SECRET_ACCESS_KEY"]
    assert keys == (VERSITY["environment"]["ROOT_ACCESS_KEY"], VERSITY["environment"]["ROOT_SECRET_KEY"])
    assert keys == (MINIO["environment"]["MINIO_ROOT_USER"], MINIO["environment"]["MINIO_ROOT_PASSWORD"])
    ports = [port for service in (*SERVICES.values(), MINIO) for port in service.get("ports", ())]
    assert all(port.startswith("127.0.0.1:") for port in ports)


def test_each_server_refuses_the_volume_of_the_other(s3):
    (s3.volume / "tiered").mkdir()
    assert "Leave out ops/compose/minio.yml" in s3.refusal(MINIO)
    (s3.volume / ".minio.sys").mkdir()
    assert "-f ops/compose/minio.yml up" in s3.refusal(VERSITY)


def test_a_volume_from_minio_keeps_its_records(s3, tmp_path):
    settings = {**QUICK_TIERING, "barnabas.tiered.url": s3.url}
    with s3.running(MINIO_OF_0_6, minio_program()), running_node(tmp_path / "node", settings) as node:
        write_remote_records(node)
        assert node.stop() == 0
    assert "only MinIO can read it" in s3.refusal(VERSITY)
    with s3.running(MINIO, minio_program()), running_node(tmp_path / "node", settings) as node:
        check_remote_records(node)


@pytest.mark.long
def test_the_server_is_a_store_with_atomic_conditional_writes(s3):
    with s3.running(VERSITY, versity_program()):
        needs_tool(shutil.which("wget") is not None, "wget")
        subprocess.run(s3.localize(VERSITY["healthcheck"]["test"][1:]), check=True)
        store = open_store(parse_url(s3.url))
        check_contract(store, large_bytes=2 * PART_BYTES + 1)

        def create(key, value):
            with suppress(ObjectExistsError):
                store.create(key, value)
                return value

        with ThreadPoolExecutor(8) as pool:
            for key in map(str, range(50)):
                created = pool.map(create, [key] * 8, VALUES)
                assert list(filter(None, created)) == [store.get(key)]


@pytest.mark.long
def test_a_node_restores_its_backup_and_its_tiered_records_from_the_server(s3, tmp_path):
    backup_url = s3.url.replace("/example?", "/backup?")
    settings = {**QUICK_TIERING, "barnabas.tiered.url": s3.url, "barnabas.backup.url": backup_url}
    with s3.running(VERSITY, versity_program()), running_node(tmp_path / "node", settings) as node:
        write_remote_records(node)
        check_remote_records(node)
        wait_until(lambda: run_line("backup status", node.bootstrap).code == 0, "the backup is ok")
        assert node.stop() == 0
    shutil.rmtree(node.data)
    with s3.running(VERSITY, versity_program()), running_node(tmp_path / "node", settings) as node:
        check_remote_records(node)
