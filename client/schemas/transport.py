"""JSON over HTTP to one of a registry's URLs, on persistent connections. Thread-safe.

Redirects are not followed, so credentials go only to the configured URLs.
"""

from __future__ import annotations

import http.client
import json
import ssl
import threading
from collections.abc import Mapping
from functools import cached_property
from typing import Any, Final, NamedTuple
from urllib.parse import unquote, urlsplit

from client.credentials.errors import AuthenticationError, CredentialsError
from client.credentials.handshakes import describe_handshake_error
from client.errors import ClientError
from client.schemas.access import Access, basic
from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError

CONTENT_TYPE: Final = "application/vnd.schemaregistry.v1+json"
ANSWER_BYTES_MAX: Final = 64 << 20
IDLE_MAX: Final = 4
"""The most idle connections to keep."""


class Endpoint(NamedTuple):
    scheme: str
    host: str
    port: int | None
    path: str
    shown: str
    """The address without its password."""
    authorization: str | None


def endpoints_of(urls: str) -> list[Endpoint]:
    """Parses comma-separated URLs. Raises ClientError."""
    endpoints = [_endpoint(url.strip()) for url in urls.split(",") if url.strip()]
    if not endpoints:
        raise ClientError("The address of the Schema Registry is empty: write it as http://HOST:PORT")
    return endpoints


def _endpoint(url: str) -> Endpoint:
    try:
        parts = urlsplit(url if "://" in url else f"http://{url}")
        port = parts.port
        if parts.scheme not in ("http", "https") or not parts.hostname or not url.isprintable() or " " in url:
            raise ValueError
    except ValueError:
        shown = url.rpartition("@")[2]
        raise ClientError(f"{shown!r} is not a Schema Registry URL: write it as http://HOST:PORT") from None
    path = parts.path.rstrip("/")
    login = None if parts.username is None else basic(unquote(parts.username), unquote(parts.password or ""))
    shown = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{path}"
    return Endpoint(parts.scheme, parts.hostname, port, path, shown, login)


class Transport:
    def __init__(self, urls: str, access: Access, timeout_s: float) -> None:
        """Raises ClientError for a bad address. It connects with the first request."""
        self._endpoints = endpoints_of(urls)
        self._access = access
        self._timeout_s = timeout_s
        self._idle: list[tuple[Endpoint, http.client.HTTPConnection]] = []
        self._lock = threading.Lock()

    @property
    def url(self) -> str:
        return self._endpoints[0].shown

    def ask(self, method: str, path: str, body: object = None) -> Any:
        """Returns the JSON of the response. Raises RegistryUnavailableError or RegistryRefusedError."""
        data = None if body is None else json.dumps(body).encode()
        failures = []
        for endpoint in self._endpoints:
            try:
                response = _parse_response(*self._exchange(endpoint, method, path, data))
            except (OSError, ValueError, http.client.HTTPException, CredentialsError, AuthenticationError) as error:
                failures.append(f"{endpoint.shown}: {_cause(error)}")
                continue
            if failures:
                self._endpoints = sorted(self._endpoints, key=lambda each: each != endpoint)
            return response
        raise RegistryUnavailableError(f"No answer from the Schema Registry at {'; '.join(failures)}")

    def close(self) -> None:
        with self._lock:
            idle, self._idle = self._idle, []
        for _, connection in idle:
            connection.close()

    def _exchange(self, endpoint: Endpoint, method: str, path: str, data: bytes | None) -> tuple[int, bytes]:
        # The registry may have closed an idle connection, and only a deletion cannot be repeated.
        if method != "DELETE" and (idle := self._take(endpoint)) is not None:
            try:
                return self._send(idle, endpoint, method, path, data)
            except (ConnectionError, ssl.SSLEOFError):
                pass
        return self._send(self._connection(endpoint), endpoint, method, path, data)

    def _send(
        self, connection: http.client.HTTPConnection, endpoint: Endpoint, method: str, path: str, data: bytes | None
    ) -> tuple[int, bytes]:
        try:
            connection.request(method, endpoint.path + path, data, self._headers(endpoint))
            response = connection.getresponse()
            result = response.read(ANSWER_BYTES_MAX + 1)
            if len(result) > ANSWER_BYTES_MAX:
                raise OSError(f"its answer has more than {ANSWER_BYTES_MAX >> 20} MB")
        except BaseException:
            connection.close()
            raise
        with self._lock:
            if len(self._idle) < IDLE_MAX and not response.will_close:
                self._idle.append((endpoint, connection))
            else:
                connection.close()
        return response.status, result

    def _headers(self, endpoint: Endpoint) -> Mapping[str, str]:
        login = endpoint.authorization if self._access.authorization is None else self._access.authorization()
        headers = {"Content-Type": CONTENT_TYPE, "Accept": f"{CONTENT_TYPE}, application/json", **self._access.headers}
        if login is not None and not (login.isascii() and login.isprintable()):
            raise CredentialsError("the token has characters that HTTP does not allow")
        return headers if login is None else {**headers, "Authorization": login}

    def _take(self, endpoint: Endpoint) -> http.client.HTTPConnection | None:
        with self._lock:
            index = next((index for index, (each, _) in enumerate(self._idle) if each == endpoint), None)
            return None if index is None else self._idle.pop(index)[1]

    def _connection(self, endpoint: Endpoint) -> http.client.HTTPConnection:
        if endpoint.scheme == "http":
            return http.client.HTTPConnection(endpoint.host, endpoint.port or 80, timeout=self._timeout_s)
        port = endpoint.port or 443
        return http.client.HTTPSConnection(endpoint.host, port, timeout=self._timeout_s, context=self._tls)

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        return self._access.tls()


def _parse_response(status: int, data: bytes) -> Any:
    """Raises RegistryRefusedError for a registry's error, and OSError for another program's response."""
    try:
        response = json.loads(data)
    except (ValueError, RecursionError):
        response = None
    if status == http.client.NO_CONTENT or (status == http.client.OK and response is not None):
        return response
    if isinstance(response, dict) and isinstance(response.get("error_code"), int):
        raise RegistryRefusedError(status, response["error_code"], str(response.get("message", f"error {status}")))
    if status in (http.client.UNAUTHORIZED, http.client.FORBIDDEN):
        raise RegistryRefusedError(status, status, f"The Schema Registry refuses the login (status {status})")
    raise OSError(f"it answers with status {status}, and not as a Schema Registry does")


def _cause(error: Exception) -> str:
    if isinstance(error, ssl.SSLError):
        return describe_handshake_error(error, is_server=False)
    if isinstance(error, OSError):
        return error.strerror or str(error) or type(error).__name__
    return "it does not speak HTTP" if isinstance(error, http.client.HTTPException) else str(error)
