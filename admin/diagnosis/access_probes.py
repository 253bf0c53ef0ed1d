"""Probes that use a node as an application would. One logs in at a client listener, and one sends a request to the
schema registry. Each probe makes a single attempt.
"""

from __future__ import annotations

import ssl
import time
from collections.abc import Callable
from contextlib import closing
from http import HTTPStatus
from typing import Final

from admin.diagnosis.probes import STEP_S, error_text
from admin.diagnosis.snapshot import AccessOutcome, AccessProbe
from client.addresses import Address
from client.connection import Connection
from client.schemas.access import Access
from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError
from client.schemas.http_options import HttpOptions
from client.schemas.transport import Transport
from common.tcp import open_connection
from config.services import HEALTH_PATH
from credentials.errors import CertificateError, LoginError
from credentials.outgoing import Outgoing
from protocol.schema import UnsupportedVersionError

CLIENT_ID: Final = "barnabas-doctor"
LOGIN_TIMEOUT_S: Final = 10.0
REGISTRY_TIMEOUT_S: Final = 25.0
"""The timeout of a schema registry check, which includes the time to start the registry's process."""


def probe_listener(address: Address, security: Outgoing, via: Address | None = None) -> AccessProbe:
    """Connects to a client listener, logs in, and returns the outcome.

    If `via` is given, the connection goes to `via`, but the certificate must still be valid for `address`.
    """
    try:
        connected = open_connection(via or address, lambda: STEP_S)
    except (OSError, UnicodeError) as error:
        return _build_probe(address, AccessOutcome.UNREACHABLE, error)
    until_s = time.monotonic() + LOGIN_TIMEOUT_S
    try:
        Connection(address, CLIENT_ID, time.monotonic, until_s, security, connected=connected).close()
    except CertificateError as error:
        return _build_probe(address, AccessOutcome.INVALID_CERTIFICATE, error)
    except LoginError as error:
        return _build_probe(address, AccessOutcome.PASSWORD_REFUSED, error)
    except (OSError, UnsupportedVersionError) as error:
        return _build_probe(address, AccessOutcome.FAILS, error)
    return _build_probe(address, AccessOutcome.WORKS)


def probe_registry(address: Address, tls: Callable[[], ssl.SSLContext] | None, login: str | None) -> AccessProbe:
    """Sends a health request to a schema registry, and returns the outcome.

    `login` is the Authorization header, which is sent only over TLS. The registry runs its health check even if the
    request has no login.
    """
    try:
        open_connection(address, lambda: STEP_S).close()  # A firewall must not cost the long timeout.
    except (OSError, UnicodeError) as error:
        return _build_probe(address, AccessOutcome.UNREACHABLE, error)
    access = Access(http=HttpOptions(retries=0))
    url = f"http://{address}"
    if tls is not None:
        access, url = access._replace(tls=tls).logged_in(login), f"https://{address}"
    with closing(Transport(url, access, REGISTRY_TIMEOUT_S)) as transport:
        try:
            _ask_health(transport)
        except RegistryUnavailableError as error:
            return _build_probe(address, AccessOutcome.NO_RESPONSE, error)
        except RegistryRefusedError as error:
            if error.status != HTTPStatus.UNAUTHORIZED:
                return _build_probe(address, AccessOutcome.FAILS, error)
    return _build_probe(address, AccessOutcome.WORKS)


def _ask_health(transport: Transport) -> None:
    begun_s = time.monotonic()
    try:
        transport.ask("GET", HEALTH_PATH)
    except RegistryUnavailableError:
        if time.monotonic() - begun_s > STEP_S:
            raise
        transport.ask("GET", HEALTH_PATH)  # An idle process may have exited just then.


def _build_probe(address: Address, outcome: AccessOutcome, error: Exception | None = None) -> AccessProbe:
    return AccessProbe(host=address.host, port=address.port, outcome=outcome, error=error_text(error) if error else "")
