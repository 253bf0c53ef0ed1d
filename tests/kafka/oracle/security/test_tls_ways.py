"""Clients connect over TLS to Apache Kafka 4.4, and then to our node, which takes over its file, data and port.

Both accept the same keys, CAs and host names. Our commands connect whenever Java clients do.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import shutil
import ssl
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final, NamedTuple

import pytest
from aiokafka.client import AIOKafkaClient
from aiokafka.errors import KafkaError as AioError
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from tests.support.apache_kafka import ApacheKafka
from tests.support.certificates import Authority, pem_file
from tests.support.kafka_commands import command
from tests.support.kafka_peer import java_command
from tests.support.key_stores import PASSWORD, key_store, keytool, properties_of, trust_store
from tests.support.needs import needs, needs_linux
from tests.support.node import BarnabasNode, NodeWithFile
from tests.support.ports import free_ports
from tests.support.waiting import Deadline

VERSION: Final = "4.4.0"
HOSTS: Final = ("broker.example.com.", "kafka-0.example.com", "kafka.internal", "kafka.example.com")
SERVED: Final = ("127.0.0.1", "broker.example.com", "kafka-*.example.com", "*.internal")
NEW_MOUNTS: Final = 0x20000


class TlsCase(NamedTuple):
    host: str = "127.0.0.1"
    trusted: str = "authority"
    key: str = "client"


USUAL = TlsCase()
OWN = TlsCase(trusted="broker")
"""The broker's own certificate is trusted, but not its issuer."""
OTHERS = TlsCase(trusted="other")
TWO_KEYS = TlsCase(key="two")
"""Only one of them is accepted, and not the first."""
FULL_STOP = TlsCase("broker.example.com.")
PART = TlsCase("kafka-0.example.com")
DOMAIN = TlsCase("kafka.internal")
OTHER_HOST = TlsCase("kafka.example.com")
TLS_CASES: Final = (USUAL, OWN, OTHERS, TWO_KEYS, FULL_STOP, PART, DOMAIN, OTHER_HOST)
IN: Final = {
    "Java": {USUAL, OWN, TWO_KEYS, FULL_STOP, PART, DOMAIN},
    "commands": {USUAL, OWN, TWO_KEYS, FULL_STOP, PART, DOMAIN},
    "producers": {USUAL, OWN, TWO_KEYS, FULL_STOP, PART, DOMAIN},
    "librdkafka": {USUAL, FULL_STOP},
    "kcat": {USUAL},
    "aiokafka": {USUAL},
}


class TlsBroker(NamedTuple):
    """A broker with TLS, and the files that its clients need."""

    port: int
    directory: Path

    def file(self, way: TlsCase) -> Path:
        """Returns the properties of a Java client."""
        stores = properties_of(self.directory, f"{way.key}.p12", f"{way.trusted}.p12")
        settings = {"bootstrap.servers": self.address(way), "security.protocol": "SSL", **stores}
        path = self.directory / f"{TLS_CASES.index(way)}.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        return path

    def address(self, way: TlsCase) -> str:
        return f"{way.host}:{self.port}"

    def settings(self, way: TlsCase) -> dict[str, str]:
        """Returns the settings for librdkafka."""
        return {
            "bootstrap.servers": self.address(way),
            "security.protocol": "ssl",
            "ssl.ca.location": str(self.directory / f"{way.trusted}.pem"),
            "ssl.keystore.location": str(self.directory / f"{way.key}.p12"),
            "ssl.keystore.password": PASSWORD,
        }


def make_stores(directory: Path) -> None:
    """Creates the stores of the broker, which has the keys of two years, and of its clients."""
    ours, elsewhere = Authority(), Authority()
    broker, expired = ours.issue_for(SERVED), ours.issue_for(SERVED, days_ago=400)
    client, untrusted = ours.issue("client@example.com"), elsewhere.issue("client@example.com")

    def store(name: str, **keys: Any) -> None:
        """The names of the keys matter: in Java `new` comes before `old`."""
        for alias, issued in keys.items():
            (directory / "one").write_bytes(key_store(issued))
            source = ("-srckeystore", str(directory / "one"), "-srcstorepass", PASSWORD, "-srcalias", "kafka")
            keytool("-importkeystore", *source, "-destkeystore", str(directory / f"{name}.p12"), "-destalias", alias)

    store("node", old=expired, new=broker)
    store("client", old=client)
    store("two", new=untrusted, old=client)
    (directory / "client.pem").write_text(pem_file(client))
    certificates = {"authority": ours.certificate}
    certificates |= {"broker": _first(broker), "other": _first(ours.issue_for(SERVED))}
    for name, certificate in certificates.items():
        (directory / f"{name}.p12").write_bytes(trust_store(certificate))
        (directory / f"{name}.pem").write_text(certificate)


def _first(issued: Any) -> str:
    text: str = issued.cert_chain_pems[0].bytes().decode()
    return text


def by_java(target: TlsBroker) -> set[TlsCase]:
    hosts = f"-Djdk.net.hosts.file={target.directory / 'hosts'}"
    line = java_command("Logins", [str(target.file(way)) for way in TLS_CASES], version=VERSION, options=(hosts,))
    done = subprocess.run(line, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    return {way for way, answer in zip(TLS_CASES, done.stdout.split(), strict=True) if answer == "in"}


def by_librdkafka(target: TlsBroker) -> set[TlsCase]:
    def is_let_in(way: TlsCase) -> bool:
        refusals: list[KafkaError] = []
        settings: dict[str, Any] = {**target.settings(way), "log_level": 0, "error_cb": refusals.append}
        admin, deadline = AdminClient(settings), Deadline()
        while not refusals:
            try:
                admin.list_topics(timeout=1)
                return True
            except KafkaException:
                admin.poll(0)
                deadline.check(way)
        return False

    return {way for way in TLS_CASES if is_let_in(way)}


def by_kcat(target: TlsBroker) -> set[TlsCase]:
    needs(shutil.which("kcat") is not None, "kcat is not installed (Debian package kcat)")

    def is_let_in(way: TlsCase) -> bool:
        options = [part for key, value in target.settings(way).items() for part in ("-X", f"{key}={value}")]
        return not subprocess.run(["kcat", "-L", "-m", "5", *options], capture_output=True, check=False).returncode

    # A trailing dot is rejected by the librdkafka of many systems, and accepted since 2.13.
    return {way for way in TLS_CASES if way is not FULL_STOP and is_let_in(way)}


def by_aiokafka(target: TlsBroker) -> set[TlsCase]:
    async def is_let_in(way: TlsCase) -> bool:
        context = ssl.create_default_context(cafile=str(target.directory / f"{way.trusted}.pem"))
        # These cases compare brokers. The extra checks of Python would decide them before either does.
        context.verify_flags &= ~(ssl.VERIFY_X509_PARTIAL_CHAIN | ssl.VERIFY_X509_STRICT)
        context.load_cert_chain(target.directory / "client.pem")
        client = AIOKafkaClient(bootstrap_servers=target.address(way), security_protocol="SSL", ssl_context=context)
        try:
            await client.bootstrap()
            return True
        except AioError:
            return False
        finally:
            await client.close()

    return {way for way in TLS_CASES if way.key == "client" and asyncio.run(is_let_in(way))}


def by_our_commands(target: TlsBroker) -> set[TlsCase]:
    def is_let_in(way: TlsCase) -> bool:
        line = f"kafka-topics --bootstrap-server {target.address(way)} --command-config {target.file(way)}"
        done = command(f"{line} --create --if-not-exists --topic t")
        assert done.code == 0 or "certificate" in done.out, done
        return done.code == 0

    return {way for way in TLS_CASES if is_let_in(way)}


def by_our_producers(target: TlsBroker) -> set[TlsCase]:
    def is_let_in(way: TlsCase) -> bool:
        line = f"kafka-console-producer --bootstrap-server {target.address(way)} --command-config {target.file(way)}"
        done = command(f"{line} --topic t --max-block-ms 20000", stdin=b"a record\n")
        return "ERROR" not in done.errors and done.code == 0

    return {way for way in TLS_CASES if is_let_in(way)}


CLIENTS: Final[dict[str, Callable[[TlsBroker], set[TlsCase]]]] = {
    "Java": by_java,
    "librdkafka": by_librdkafka,
    "kcat": by_kcat,
    "aiokafka": by_aiokafka,
    "commands": by_our_commands,
    "producers": by_our_producers,
}
Seen = dict[str, set[TlsCase]]


def who_gets_in(target: TlsBroker) -> Seen:
    """Runs the clients on a thread with its own mount namespace, in which a file replaces /etc/hosts."""

    def ask() -> Seen:
        assert ctypes.CDLL(None).unshare(NEW_MOUNTS) == 0
        for line in (["--make-rprivate", "/"], ["--bind", str(target.directory / "hosts"), "/etc/hosts"]):
            subprocess.run(["mount", *line], check=True)
        return {name: client(target) for name, client in CLIENTS.items()}

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(ask).result()


@pytest.fixture(scope="module")
def seen(tmp_path_factory: pytest.TempPathFactory) -> list[Seen]:
    """Returns the successful connections by client, for Apache Kafka and for the node that replaced it."""
    needs_linux("only Linux has mounts of a thread")
    needs(os.geteuid() == 0 and shutil.which("mount") is not None, "mounts of its own: root, and mount")
    directory = tmp_path_factory.mktemp("houses")
    make_stores(directory)
    (directory / "hosts").write_text(f"127.0.0.1 localhost {' '.join(HOSTS)}\n")
    kafka = ApacheKafka(directory, version=VERSION)
    [port] = free_ports(1)
    kafka.properties = {
        "listeners": f"PLAINTEXT://{kafka.bootstrap},CLIENTS://127.0.0.1:{port},"
        f"CONTROLLER://127.0.0.1:{kafka.controller_port}",
        "advertised.listeners": f"PLAINTEXT://{kafka.bootstrap},CLIENTS://127.0.0.1:{port}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CLIENTS:SSL,CONTROLLER:PLAINTEXT",
        "ssl.client.auth": "required",
        **properties_of(directory, "node.p12", "authority.p12"),
    }
    kafka.format("--standalone")
    target, found = TlsBroker(port, directory), []
    brokers: tuple[ApacheKafka | BarnabasNode, ...] = (
        kafka,
        NodeWithFile(directory / "node", directory / "server.properties"),
    )
    for broker in brokers:
        try:
            broker.start()
            found.append(who_gets_in(target))
            broker.stop()
        finally:
            broker.kill()
    return found


@pytest.mark.long
@pytest.mark.parametrize("client", CLIENTS)
def test_tls_connections_are_accepted_as_in_kafka(seen: list[Seen], client: str) -> None:
    assert [each[client] for each in seen] == [IN[client]] * 2
