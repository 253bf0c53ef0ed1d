"""The client of a registry, against a server that gives prepared answers and counts its requests."""

from __future__ import annotations

import json
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
import trustme

from client.errors import ClientError
from client.schemas.access import access_of, basic
from client.schemas.cache import Cache
from client.schemas.errors import (
    RegistryRefusedError,
    RegistryUnavailableError,
    SerializationError,
    UnusableSchemaError,
)
from client.schemas.registry import Registry
from client.schemas.serde import MISS_S, MISSES_FREE, PAUSE_S, Decoded, Serde, Target
from client.schemas.wire import Source, framed, schema_id_in
from tests.support.ports import free_ports

USER = {"type": "record", "name": "User", "fields": [{"name": "name", "type": ["null", "string"]}]}
ANN = b"\0\0\0\0\x07\x02\x06Ann"
KEYS = Source("users", "key")


class Prepared(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.answers: dict[str, tuple[int, Any]] = {"/schemas/ids/7": (200, {"schema": json.dumps(USER)})}
        self.asked: list[str] = []
        self.logins: list[str | None] = []
        self.hangs_up = False

    def handle_error(self, *_: object) -> None:
        """A refused handshake is expected, and is not logged."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Prepared

    def do_GET(self) -> None:
        self.server.asked.append(self.path)
        self.server.logins.append(self.headers["authorization"])
        status, answer = self.server.answers.get(
            self.path.partition("?subject=")[0], (404, {"error_code": 40403, "message": "not found"})
        )
        body = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
        self.close_connection = self.server.hangs_up

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def _serving(server: Prepared) -> Iterator[Prepared]:
    threading.Thread(target=server.serve_forever, args=(0.01,)).start()
    try:
        yield server
    finally:
        server.shutdown()
        server.socket.close()


@pytest.fixture
def server() -> Iterator[Prepared]:
    with _serving(Prepared()) as served:
        yield served


class Reading:
    def __init__(self, url: str) -> None:
        self.now = 0.0
        self.warnings: list[str] = []
        self.serde = Serde(
            Registry(url, access_of({"max.retries": "0"})),
            lambda error: self.warnings.append(str(error)),
            lambda: self.now,
        )


@pytest.mark.parametrize(
    "data", [None, b"", b"\0", b"\0\0\0\1", b"text", b"\1\0\0\0\1", (5).to_bytes(8, "big"), b"\0\x80\0\0\0"]
)
def test_other_data_names_no_schema(data: bytes | None) -> None:
    assert schema_id_in(data) is None


def test_a_schema_is_fetched_once_for_both_directions(server: Prepared) -> None:
    serde = Serde(Registry(server.url))
    assert serde.encode(b'{"name": "Ann"}', Target(7)) == ANN
    assert [serde.decode(ANN), serde.read(ANN)] == [Decoded(b'{"name":"Ann"}', 7, "AVRO")] * 2
    assert server.asked == ["/schemas/ids/7"]
    assert Serde(serde.registry, avro_json=True).read(ANN).value == {"name": {"string": "Ann"}}


def test_data_that_does_not_fit_is_left_alone_or_refused_with_the_cause(server: Prepared) -> None:
    serde = Serde(Registry(server.url))
    assert serde.decode(ANN[:-1]) is None
    with pytest.raises(SerializationError, match="does not match schema 7"):
        serde.read(ANN[:-1])
    with pytest.raises(SerializationError, match="zero byte"):
        serde.read(b"Ann")
    with pytest.raises(SerializationError, match="name"):
        serde.encode(b'{"name": 5}', Target(7))
    with pytest.raises(SerializationError, match=r" 1\.50,"):
        serde.encode(b'{"name": 1.50}', Target(7))


def test_an_unknown_id_is_asked_for_again_after_a_pause(server: Prepared) -> None:
    reading, data = Reading(server.url), framed(8, ANN[5:])
    assert [reading.serde.decode(data) for _ in range(100)] == [None] * 100
    assert (len(server.asked), reading.warnings) == (1, [])
    server.answers["/schemas/ids/8"] = server.answers["/schemas/ids/7"]
    reading.now += PAUSE_S
    assert reading.serde.decode(data) == Decoded(b'{"name":"Ann"}', 8, "AVRO")


def test_keys_that_look_like_ever_new_ids_cost_few_requests_and_do_not_hide_values(server: Prepared) -> None:
    reading = Reading(server.url)
    times = [(1_800_000_000_000 + (each << 24)).to_bytes(8, "big") for each in range(10_000)]
    assert {reading.serde.decode(key, KEYS) for key in times} == {None}
    assert len(server.asked) == MISSES_FREE
    assert reading.serde.decode(ANN, Source("users", "value")) is not None
    reading.now += 3 * MISS_S
    assert {reading.serde.decode(key, KEYS) for key in times} == {None}
    assert len(server.asked) == MISSES_FREE + 1 + 3


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        ((500, {"error_code": 50001, "message": "store"}), "store"),
        ((401, b"<html>"), "rejected the login"),
        ((404, b"<html>"), "not as a Schema Registry does"),
        ((200, {"other": 1}), "does not answer as a Schema Registry does"),
    ],
)
def test_a_failing_registry_is_reported_once_and_left_alone(
    server: Prepared, answer: tuple[int, Any], cause: str
) -> None:
    reading, good = Reading(server.url), server.answers["/schemas/ids/7"]
    server.answers["/schemas/ids/7"] = answer
    assert {reading.serde.decode(framed(each, b"")) for each in range(7, 1000)} == {None}
    assert len(server.asked) == len(reading.warnings) == 1
    assert cause in reading.warnings[0]
    server.answers["/schemas/ids/7"] = good
    reading.now += PAUSE_S
    assert reading.serde.decode(ANN) is not None


def test_the_next_address_serves_and_no_password_is_shown(server: Prepared) -> None:
    down = f"ann:secret@127.0.0.1:{free_ports(1)[0]}"
    with pytest.raises(RegistryUnavailableError, match=r"at http://127\.0\.0\.1:\d+: Connection refused$"):
        Registry(down).subjects()
    registry = Registry(f"{down}, {server.url}/")
    assert registry.schema(7).name == "User"
    assert (registry.url, server.logins) == (server.url, [None])


def test_a_connection_that_the_registry_closed_is_replaced(server: Prepared) -> None:
    server.hangs_up = True
    registry = Registry(server.url)
    assert {registry.definition(7).schema for _ in range(5)} == {json.dumps(USER)}


@pytest.mark.parametrize("url", ["", "ftp://host", "http://", "http://host:port", "http://a b", "http://[::1"])
def test_a_bad_address_is_refused(url: str) -> None:
    with pytest.raises(ClientError, match="write it as http://HOST:PORT"):
        Registry(url)


def _version(subject: str, schema: object, *references: str) -> tuple[int, dict[str, Any]]:
    named = [{"name": each, "subject": each, "version": 1} for each in references]
    return 200, {"subject": subject, "version": 1, "id": 1, "schema": json.dumps(schema), "references": named}


def test_references_are_fetched_also_when_deleted_and_a_circle_is_refused(server: Prepared) -> None:
    server.answers["/schemas/ids/8"] = _version("", {"type": "array", "items": "User"}, "a/b")
    server.answers["/subjects/a%2Fb/versions/1?deleted=true"] = _version("a/b", USER)
    assert Serde(Registry(server.url)).encode(b'[{"name": null}]', Target(8)) == framed(8, b"\x02\0\0")
    server.answers["/subjects/a%2Fb/versions/1?deleted=true"] = _version("a/b", USER, "a/b")
    with pytest.raises(UnusableSchemaError, match="lead back to it"):
        Registry(server.url).schema(8)


JAAS = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="a:b";'


@pytest.mark.parametrize(
    ("properties", "login"),
    [
        ({}, basic("url", "@")),
        ({"basic.auth.credentials.source": "USER_INFO", "basic.auth.user.info": "ann:a:b"}, "Basic YW5uOmE6Yg=="),
        ({"schema.registry.basic.auth.user.info": "ann:a:b "}, "Basic YW5uOmE6Yg=="),
        ({"basic.auth.credentials.source": "sasl_inherit", "sasl.jaas.config": JAAS}, "Basic YW5uOmE6Yg=="),
        ({"bearer.auth.token": "abc"}, "Bearer abc"),
    ],
)
def test_logins_under_confluents_keys(server: Prepared, properties: dict[str, str], login: str) -> None:
    Registry(server.url.replace("//", "//url:%40@"), access_of(properties)).definition(7)
    assert server.logins == [login]


@pytest.mark.parametrize(
    "properties",
    [
        {"basic.auth.user.info": "ann"},
        {"basic.auth.credentials.source": "OTHER"},
        {"bearer.auth.credentials.source": "STATIC_TOKEN"},
        {"bearer.auth.credentials.source": "CUSTOM"},
    ],
)
def test_a_login_that_cannot_work_is_refused(properties: dict[str, str]) -> None:
    with pytest.raises(ClientError, match=r"The login for the Schema Registry: b\w+\.auth\."):
        access_of(properties)


def test_tls_trusts_the_registrys_store_or_else_the_clusters() -> None:
    authority, server, context = trustme.CA(), Prepared(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    url = server.url.replace("http", "https")
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": authority.cert_pem.bytes().decode()}
    with _serving(server):
        for properties in (trust, {f"schema.registry.{key}": value for key, value in trust.items()}):
            with pytest.raises(RegistryRefusedError, match="not found"):
                Registry(url, access_of(properties)).subjects()
        with pytest.raises(RegistryUnavailableError, match="its certificate is not trusted"):
            Registry(url).subjects()


def test_the_cache_drops_the_least_recently_used() -> None:
    cache: Cache[str, int] = Cache(10)
    cache.put("a", 1, 4)
    cache.put("b", 2, 4)
    cache.get("a")
    cache.put("c", 3, 4)
    assert cache.values() == [1, 3]
    cache.put("d", 4, 11)
    assert cache.values() == [4]


def test_a_reader_imports_neither_http_nor_schemas_before_it_needs_them() -> None:
    code = "import sys, client.schemas.serde; print({'http.client', 'schemas'} & set(sys.modules))"
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True).stdout == "set()\n"
