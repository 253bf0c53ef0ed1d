"""Probes of ports that do not speak the protocol that the client expects."""

from __future__ import annotations

import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest

from admin.diagnosis import probes
from admin.diagnosis.probes import probe
from admin.diagnosis.snapshot import Outcome
from client.addresses import Address
from client.settings import Settings, settings_of
from protocol.messages.metadata import MetadataResponse
from protocol.schema import Message
from tests.support.certificates import Authority
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S
from tests.unit.client.scripted_broker import ScriptedBroker

METADATA = 3
HOST = "127.0.0.1"


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probes, "STEP_S", DEADLINE_S)


@contextmanager
def server(serve: Callable[[socket.socket], None]) -> Iterator[Address]:
    """Runs `serve` for each connection, on its own thread."""
    listener = socket.create_server((HOST, 0))

    def accept() -> None:
        with suppress(OSError):
            while True:
                connection, _ = listener.accept()
                threading.Thread(target=answer, args=(connection,), daemon=True).start()

    def answer(connection: socket.socket) -> None:
        with connection, suppress(OSError):
            serve(connection)

    threading.Thread(target=accept, daemon=True).start()
    try:
        yield Address(HOST, listener.getsockname()[1])
    finally:
        listener.shutdown(socket.SHUT_RDWR)
        listener.close()


def outcome(address: Address, settings: Settings = Settings()) -> Outcome:  # noqa: B008
    return probe(address, settings).outcome


def broker(*, is_open: bool = True) -> ScriptedBroker:
    """Returns a broker that responds, or one that requires authentication first."""

    def answer(_: Message) -> Message | None:
        return MetadataResponse() if is_open else None

    return ScriptedBroker({METADATA: 9}, answer)


def test_probing_an_unknown_host_name() -> None:
    assert outcome(Address("no-such-host.invalid", 9092)) is Outcome.UNKNOWN_NAME


def test_a_port_where_nothing_listens() -> None:
    assert outcome(Address(HOST, free_ports(1)[0])) is Outcome.REFUSED


def test_a_broker_answers() -> None:
    with broker().running() as node:
        found = probe(Address(HOST, node.port), Settings())
    assert (found.outcome, found.ips) == (Outcome.ANSWERS, [HOST])


def test_probing_a_listener_that_requires_authentication() -> None:
    with broker(is_open=False).running() as node:
        assert outcome(Address(HOST, node.port)) is Outcome.WANTS_LOGIN


def test_probing_a_listener_without_authentication() -> None:
    settings = settings_of(
        {
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "PLAIN",
            "sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required "
            'username="a" password="b";',
        }
    )
    with broker().running() as node:
        assert outcome(Address(HOST, node.port), settings) is Outcome.NO_LOGIN


def test_probing_a_controller() -> None:
    with ScriptedBroker({}, lambda _: None).running() as node:
        assert outcome(Address(HOST, node.port)) is Outcome.CONTROLLER


def test_probing_a_web_server() -> None:
    def serve(connection: socket.socket) -> None:
        connection.recv(1000)
        connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    with server(serve) as address:
        assert outcome(address) is Outcome.HTTP


def test_probing_another_program() -> None:
    with server(lambda connection: connection.sendall(b"220 mail.example.com ESMTP\r\n")) as address:
        assert outcome(address) is Outcome.NOT_KAFKA


def test_probing_a_silent_program(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probes, "STEP_S", 0.2)

    def serve(connection: socket.socket) -> None:
        while connection.recv(1000):
            pass

    with server(serve) as address:
        assert outcome(address) is Outcome.SILENT


def test_a_login_that_times_out_is_no_problem_of_certificates(monkeypatch: pytest.MonkeyPatch) -> None:
    """In a storm of logins, the second handshake can succeed although the first has waited too long."""
    monkeypatch.setattr(probes, "STEP_S", 0.1)
    monkeypatch.setattr(probes, "_speaks_tls", lambda _: True)

    def serve(connection: socket.socket) -> None:
        while connection.recv(1000):
            pass

    with server(serve) as address:
        assert outcome(address, settings_of({"security.protocol": "SSL", **Authority().trust})) is Outcome.SILENT


def test_tls_where_the_client_has_none_and_the_reverse(tmp_path: Path) -> None:
    authority = Authority()
    ends = datetime(2040, 5, 1, tzinfo=UTC)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue("localhost", HOST, not_after=ends).configure_cert(context)

    def serve(connection: socket.socket) -> None:
        with context.wrap_socket(connection, server_side=True) as secured:
            secured.recv(1000)

    with_tls = settings_of({"security.protocol": "SSL", **authority.trust})
    with server(serve) as address:
        found = probe(address, Settings())
        assert found.outcome is Outcome.WANTS_TLS
        assert found.certificate_ends_ms == ends.timestamp() * 1000
        of_others = settings_of({"security.protocol": "SSL", **Authority().trust})
        assert outcome(address, of_others) is Outcome.TLS_FAILS
    with broker().running() as node:
        assert outcome(Address(HOST, node.port), with_tls) is Outcome.NO_TLS


@pytest.mark.parametrize(
    ("errors", "expected"),
    [
        ([TimeoutError(), TimeoutError()], Outcome.SILENT),
        ([TimeoutError(), None], Outcome.ANSWERS),
        ([ConnectionResetError(), None], Outcome.ANSWERS),
    ],
)
def test_a_busy_broker_is_not_taken_for_one_with_sasl(errors, expected, monkeypatch):
    attempts = (probes._Attempt(agreed=True, error=each) for each in errors)
    monkeypatch.setattr(probes, "_attempt", lambda *_: next(attempts))
    with broker().running() as running:
        assert outcome(Address(HOST, running.port)) is expected
