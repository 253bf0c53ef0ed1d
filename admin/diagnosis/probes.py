"""Connects to an address as a client would, and classifies the failure.

A probe first uses the client's settings, and goes through DNS, connection, TLS, authentication and a first request. If
a step fails, the probe tries other protocols on the port. That reveals a TLS mismatch, whose only symptom is garbage or
silence.
"""

from __future__ import annotations

import socket
import ssl
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final, NamedTuple

from admin.diagnosis.snapshot import Outcome, Probe
from client.address_overrides import resolve_override
from client.addresses import Address
from client.connection import Connection
from client.settings import Settings
from common.tcp import open_connection
from credentials.errors import AuthenticationError, HandshakeError
from credentials.host_names import bare_host
from credentials.outgoing import OPEN, OVER_SASL, OVER_TLS, Outgoing
from protocol.apis import METADATA
from protocol.extensions.forecast_status import choose_warning_ms
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.schema import UnsupportedVersionError

AT_ONCE: Final = 16
STEP_S: Final = 3.0
"""The timeout of one step of a probe: connecting, or waiting for a response."""


def probe_all(
    addresses: Sequence[Address], settings: Settings, kept: dict[Address, Connection] | None = None
) -> dict[Address, Probe]:
    """Probes the addresses concurrently.

    If `kept` is given, the working connections are stored in that dictionary instead of being closed, and the caller
    must close them.
    """
    if not addresses:
        return {}
    addresses = list(dict.fromkeys(addresses))
    with ThreadPoolExecutor(min(AT_ONCE, len(addresses))) as pool:
        return dict(zip(addresses, pool.map(lambda each: probe(each, settings, kept), addresses), strict=True))


def probe(address: Address, settings: Settings, kept: dict[Address, Connection] | None = None) -> Probe:
    result = Probe(host=address.host, port=address.port, outcome=Outcome.ANSWERS)
    keep = Connection.close if kept is None else partial(kept.__setitem__, address)
    address = resolve_override(address)
    try:
        found = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError) as error:
        result.outcome, result.said = Outcome.UNKNOWN_NAME, error_text(error)
        return result
    result.ips = list(dict.fromkeys(str(each[4][0]) for each in found))
    try:
        connected = open_connection(address, lambda: STEP_S)
    except OSError as error:
        result.outcome, result.said = _no_connection(error), error_text(error)
        return result
    attempt = _attempt(address, settings.client_id, settings.security, connected, keep)
    result.outcome, result.said = _outcome(address, settings, attempt)
    result.cluster_id = attempt.cluster_id
    if settings.security.protocol in OVER_TLS or result.outcome is Outcome.WANTS_TLS:
        _add_expiry(result, attempt.certificate or _fetch_certificate(address))
    return result


class _Attempt(NamedTuple):
    """How far a connection attempt got. If `error` is None, the attempt received a response."""

    agreed: bool = False
    """Whether ApiVersions and, if configured, authentication succeeded."""
    is_controller: bool = False
    error: Exception | None = None
    cluster_id: str | None = None
    certificate: bytes | None = None


def _attempt(
    address: Address,
    client_id: str,
    security: Outgoing,
    connected: socket.socket | None = None,
    on_success: Callable[[Connection], object] = Connection.close,
) -> _Attempt:
    until_s = time.monotonic() + 2 * STEP_S
    try:
        connection = Connection(address, client_id, time.monotonic, until_s, security, connected=connected)
    except (OSError, UnsupportedVersionError) as error:
        return _Attempt(error=error)
    if not connection.knows(METADATA):
        connection.close()
        return _Attempt(agreed=True, is_controller=True)
    try:
        response = connection.ask(MetadataRequest(topics=[]), time.monotonic() + STEP_S)
    except (OSError, UnsupportedVersionError) as error:
        connection.close()
        return _Attempt(agreed=True, error=error)
    assert isinstance(response, MetadataResponse)
    on_success(connection)
    return _Attempt(agreed=True, cluster_id=response.cluster_id, certificate=connection.peer_certificate)


def _outcome(address: Address, settings: Settings, attempt: _Attempt) -> tuple[Outcome, str]:
    error = attempt.error
    if error is None:
        return (Outcome.CONTROLLER if attempt.is_controller else Outcome.ANSWERS), ""
    said = error_text(error)
    protocol = settings.security.protocol
    speaks_tls = _speaks_tls(address)
    if speaks_tls and protocol not in OVER_TLS:
        return Outcome.WANTS_TLS, said
    plain = _attempt(address, settings.client_id, _without_login(settings.security) if speaks_tls else OPEN)
    if protocol not in OVER_SASL and speaks_tls == (protocol in OVER_TLS) and plain.error is None:
        return _outcome(address, settings, plain)  # The same attempt has now succeeded.
    if protocol in OVER_TLS and not speaks_tls and plain.agreed:
        return Outcome.NO_TLS, said
    if speaks_tls and isinstance(error, HandshakeError):
        return Outcome.TLS_FAILS, said
    if protocol in OVER_SASL and isinstance(error, AuthenticationError | UnsupportedVersionError):
        # A listener without SASL serves anonymous clients and rejects the SASL handshake.
        return (Outcome.NO_LOGIN if plain.agreed and plain.error is None else Outcome.LOGIN_FAILS), said
    if isinstance(error, TimeoutError):
        return Outcome.SILENT, said
    if attempt.agreed and protocol not in OVER_SASL:
        # A listener with SASL closes the connection at the first other request.
        return Outcome.WANTS_LOGIN, said
    if speaks_tls:
        return Outcome.TLS_FAILS, said
    if "HTTP" in said:
        return Outcome.HTTP, said
    return Outcome.NOT_KAFKA, said


def _without_login(security: Outgoing) -> Outgoing:
    alike = Outgoing()
    alike.adopt(security.tls())
    return alike


def _no_connection(error: OSError) -> Outcome:
    if isinstance(error, ConnectionRefusedError):
        return Outcome.REFUSED
    if isinstance(error, TimeoutError):
        return Outcome.TIMEOUT
    return Outcome.NO_ROUTE


def _speaks_tls(address: Address) -> bool:
    """Whether the peer at the address answers a TLS handshake.

    A TLS alert counts as an answer, because only a TLS peer sends one.
    """
    try:
        _handshake(address).close()
        return True
    except ssl.SSLError as error:
        return "ALERT" in (error.reason or "") and "WRONG_VERSION" not in (error.reason or "")
    except OSError:
        return False


def _fetch_certificate(address: Address) -> bytes | None:
    """Returns the certificate that a TLS listener presents, if any.

    This connects without a client certificate. If the listener requires one, the broker logs a failed handshake. To
    keep that noise out of a healthy broker's log, call this only after a probe has failed.
    """
    try:
        with _handshake(address) as secured:
            return secured.getpeercert(binary_form=True)
    except OSError:
        return None


def _add_expiry(result: Probe, certificate: bytes | None) -> None:
    if certificate is None:
        return
    from cryptography import x509

    parsed = x509.load_der_x509_certificate(certificate)
    starts_ms = round(parsed.not_valid_before_utc.timestamp() * 1000)
    result.certificate_ends_ms = round(parsed.not_valid_after_utc.timestamp() * 1000)
    result.certificate_warning_ms = choose_warning_ms(result.certificate_ends_ms - starts_ms)


def _handshake(address: Address) -> ssl.SSLSocket:
    """Opens a TLS connection without verifying the peer's certificate. It is used only to inspect the peer."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    connection = open_connection(address, lambda: STEP_S)
    try:
        return context.wrap_socket(connection, server_hostname=bare_host(address.host))
    except BaseException:
        connection.close()
        raise


def error_text(error: Exception) -> str:
    return (error.strerror if isinstance(error, OSError) else None) or str(error) or type(error).__name__
