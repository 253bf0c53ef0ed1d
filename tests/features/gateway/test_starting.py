"""Registry and REST proxy in each place where they run: a node, a test's broker, a command, a container."""

from __future__ import annotations

import base64
import json
import re
import resource
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

import psutil
import pytest

from barnabas.testing import Broker, Cluster
from client.errors import ClientError
from commands.client.main import build_parser
from commands.schemas import locator
from tests.support.cluster import COMBINED, running_cluster
from tests.support.image import image_script
from tests.support.node import ROOT, running_node
from tests.support.ports import free_ports
from tests.support.secured_cluster import ADMIN, MECHANISM, PASSWORD, SecuredCluster

pytestmark = pytest.mark.long

AVRO = "application/vnd.kafka.avro.v2+json"
TEXT = {"schema": '"string"'}


def call(
    url: str, body: object = None, kind: str = "application/json", login: str = "", trust: Path | None = None
) -> Any:
    """Returns the JSON of the answer, that of an error too."""
    headers = {"content-type": kind}
    if login:
        headers["authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
    opener = build_opener(ProxyHandler({}), HTTPSHandler(context=ssl.create_default_context(cafile=trust)))
    try:
        with opener.open(
            Request(url, None if body is None else json.dumps(body).encode(), headers), timeout=120
        ) as got:
            return json.load(got)
    except HTTPError as error:
        with error:
            return json.load(error)


@contextmanager
def command(*words: str) -> Iterator[str]:
    """Gives the address of a service that runs alone."""
    line = [sys.executable, "-m", "barnabas", *words, "--port", "0"]
    with subprocess.Popen(line, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            yield re.findall(r"https?://\S+", process.stdout.readline())[0]
        finally:
            process.terminate()
        assert process.wait() == 0


def test_one_process_of_a_node_serves_both_and_ends_with_it(tmp_path: Path) -> None:
    ports = dict(zip(("gateway.registry.port", "gateway.rest.port"), map(str, free_ports(2)), strict=True))
    registry, rest = (f"http://127.0.0.1:{port}" for port in ports.values())
    with running_node(tmp_path, ports) as node:
        assert psutil.Process(node.pid).children() == []
        written = call(f"{rest}/topics/words", {"value_schema": '"string"', "records": [{"value": "one"}]}, AVRO)
        assert written["offsets"][0]["offset"] == 0, written
        [gateway] = psutil.Process(node.pid).children()
        node.kill()
        node.start()
        assert call(f"{registry}/subjects/words-value/versions/1")["id"] == written["value_schema_id"]
        [second] = psutil.Process(node.pid).children()
        assert second.pid != gateway.pid
        assert node.stop() == 0
        assert not second.is_running()


def test_a_reset_empties_the_registry_of_a_test() -> None:
    with Broker() as kafka:
        url = kafka.schema_registry_url
        for subject in ("first", "second"):
            assert call(f"{url}/subjects/{subject}/versions", TEXT)["id"] == 1
            assert call(f"{url}/subjects") == [subject]
            kafka.reset()
        kafka.create_topic("orders")
        assert call(f"{kafka.rest_proxy_url}/topics") == ["orders"]


def test_the_registry_of_a_cluster_survives_a_node() -> None:
    with Cluster(3) as cluster:
        assert call(f"{cluster.schema_registry_url}/subjects/first/versions", TEXT)["id"] == 1
        cluster.kill(1)
        assert call(f"{cluster.schema_registry_url}/subjects") == ["first"]


def test_commands_serve_any_cluster() -> None:
    with Broker() as kafka, command("registry", "-b", kafka.bootstrap_servers) as registry:
        with command("rest", "-b", kafka.bootstrap_servers, "--override", f"schema.registry.url={registry}") as rest:
            call(f"{rest}/topics/words", {"value_schema": '"string"', "records": [{"value": "one"}]}, AVRO)
        assert [record.value for record in kafka.records("words")] == [b"\0\0\0\0\1\6one"]
        assert call(f"{registry}/subjects") == ["words-value"]


def test_a_command_raises_its_limit_of_open_files():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (200, hard))
        try:
            url = stack.enter_context(command("rest", "-b", f"127.0.0.1:{free_ports(1)[0]}"))
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        for _ in range(210):
            connection = stack.enter_context(closing(HTTPConnection(url.removeprefix("http://"), timeout=120)))
            connection.request("GET", "/nothing")
            assert connection.getresponse().status == 404


def test_a_command_takes_no_registry_of_another_cluster_for_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    with Broker() as own, Broker() as other:
        monkeypatch.setattr(locator, "usual_url", lambda bootstrap: own.schema_registry_url)
        parser = build_parser("schema")
        with locator.registry_of(parser.parse_args(["list", "-b", own.bootstrap_servers])) as registry:
            assert registry.subjects() == []
        with pytest.raises(ClientError, match="is that of another cluster"):
            locator.registry_of(parser.parse_args(["list", "-b", other.bootstrap_servers]))
        named = parser.parse_args(["list", "-b", own.bootstrap_servers, "--schema-registry", own.rest_proxy_url])
        with pytest.raises(ClientError, match="may not be a Schema Registry"), locator.open_registry(named) as registry:
            registry.subjects()


def test_a_secured_node_speaks_https_and_asks_for_logins(tmp_path: Path) -> None:
    registry_port, rest_port, console_port = free_ports(3)
    files = {name: tmp_path / f"{name}.properties" for name in ("registry", "rest")}
    settings = {f"gateway.{name}.config": str(file) for name, file in files.items()}
    settings |= {"gateway.registry.port": str(registry_port), "gateway.rest.port": str(rest_port)}
    settings["console.port"] = str(console_port)
    cluster = SecuredCluster(tmp_path / "cluster", [COMBINED], settings)
    trust = cluster.authority.file
    https = f"ssl.keystore.type=PEM\nssl.keystore.location={cluster.authority.issue('gateway')}\n"
    module = f'org.apache.kafka.common.security.scram.ScramLoginModule required username="{ADMIN}"'
    files["rest"].write_text(https)
    files["registry"].write_text(
        f"{https}kafkastore.security.protocol=SASL_SSL\nkafkastore.sasl.mechanism={MECHANISM}\n"
        f'kafkastore.sasl.jaas.config={module} password="{PASSWORD}";\n'
    )
    registry, rest = f"https://127.0.0.1:{registry_port}", f"https://127.0.0.1:{rest_port}"
    with running_cluster(cluster):
        for url in (f"{registry}/subjects", f"{rest}/topics"):
            assert call(url, trust=trust)["error_code"] == 40101
            assert call(url, login=f"{ADMIN}:wrong", trust=trust)["error_code"] == 40101
        records = {"value_schema": '"string"', "records": [{"value": "one"}]}
        written = call(f"{rest}/topics/words", records, AVRO, f"{ADMIN}:{PASSWORD}", trust)
        assert written["offsets"][0]["offset"] == 0, written
        assert call(f"{registry}/subjects", login=f"{ADMIN}:{PASSWORD}", trust=trust) == ["words-value"]
        with closing(HTTPConnection("127.0.0.1", console_port, timeout=120)) as console:
            console.request("GET", "/topics")
            answer = console.getresponse()
            assert answer.status in (303, 401) and b"words" not in answer.read()


def test_containers_with_confluents_variables_are_registry_and_proxy() -> None:
    said = image_script("""
        env=(KAFKA_METRICS_PORT=9500 SCHEMA_REGISTRY_URL=http://registry:8081 KAFKA_REST_HOST_NAME=rest)
        begin node.log /etc/kafka/docker/run
        node=$pid
        env=(SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=PLAINTEXT://localhost:9092)
        env+=(SCHEMA_REGISTRY_HOST_NAME=localhost SCHEMA_REGISTRY_LOG4J_ROOT_LOGLEVEL=WARN SCHEMA_REGISTRY_MISTYPED=1)
        begin registry.log /etc/kafka/docker/run
        stop
        env=(KAFKA_REST_BOOTSTRAP_SERVERS=localhost:9092 KAFKA_REST_LISTENERS=http://0.0.0.0:8090)
        begin rest.log /etc/confluent/docker/run
        kill $node; wait $node
        env=(KAFKA_REST_BOOTSTRAP_SERVERS=localhost:9092 KAFKA_REST_CLIENT_SECURITY_PROTOCOL=SASL_PLAINTEXT)
        image /etc/confluent/docker/run || echo "refused with $?"
        env=(KAFKA_REST_CLIENT_SECURITY_PROTOCOL=SSL KAFKA_REST_CLIENT_SSL_KEYSTORE_LOCATION=/client.pem)
        image rest -b localhost:9092 --host 0.0.0.0 || true
        cat node.log registry.log rest.log
    """)
    assert "Kafka Server started" in said
    assert "could use its Kafka login. Listen only on 127.0.0.1" in said
    assert "KAFKA_REST_AUTHENTICATION_METHOD=NONE to allow that" in said and "refused with 1" in said
    assert "The schema registry is at http://0.0.0.0:8081 " in said
    assert "these settings of the schema registry have no effect: mistyped\n" in said
    assert "The REST proxy is at http://0.0.0.0:8090 " in said
