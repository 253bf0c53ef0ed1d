"""JSON over HTTP to one of a registry's URLs, on persistent connections. Thread-safe.

Redirects are not followed, so credentials go only to the configured URLs. Counterpart: RestService.

After a temporary failure, a request goes to the next URL. When all URLs have failed, the request is retried with a
backoff. No retry begins more than 30 s after the first attempt. There are two cases in which Confluent's client
retries, but this client does not:

- The connection failed, and the URL has never responded. The URL is then probably wrong.
- The request is a DELETE that may already have taken effect.
"""

from __future__ import annotations

import http.client
import json
import ssl
import threading
import time
from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any, Final, NamedTuple
from urllib.parse import unquote, urlsplit

from client.errors import ClientError
from client.schemas.access import Access, basic
from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError
from common.tcp import connect_http
from credentials.errors import AuthenticationError, CredentialsError
from credentials.handshakes import describe_handshake_error

CONTENT_TYPE: Final = "application/vnd.schemaregistry.v1+json"
ANSWER_BYTES_MAX: Final = 64 << 20
IDLE_MAX: Final = 16
"""The most idle connections to keep."""
_NOT_EXECUTED: Final = (408, 429)
_RETRIABLE: Final = (*_NOT_EXECUTED, 500, 502, 503, 504)


class Endpoint(NamedTuple):
    scheme: str
    host: str
    port: int | None
    path: str
    shown: str
    """The URL without its password, for messages."""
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


class _Request(NamedTuple):
    method: str
    path: str
    data: bytes | None
    headers: Mapping[str, str]


class _Response(NamedTuple):
    status: int
    data: bytes
    retry_after_s: float


class _Failure(NamedTuple):
    """A failed attempt to send a request to one URL."""

    error: RegistryRefusedError | str
    is_temporary: bool
    may_have_effect: bool
    retry_after_s: float = 0.0


class _NotSentError(OSError):
    """The connection has failed before the request was sent."""


_ERRORS: Final = (OSError, ValueError, http.client.HTTPException, CredentialsError, AuthenticationError)


class Transport:
    def __init__(
        self, urls: str, access: Access, timeout_s: float, sleep: Callable[[float], None] = time.sleep
    ) -> None:
        """Parses the URLs without connecting, and raises ClientError for an invalid URL.

        A request is not retried once `timeout_s` has passed since its first attempt.
        """
        self._endpoints = endpoints_of(urls)
        self._access = access
        self._timeout_s = timeout_s
        self._sleep = sleep
        self._reached: set[Endpoint] = set()
        self._idle: list[tuple[Endpoint, http.client.HTTPConnection]] = []
        self._lock = threading.Lock()

    @property
    def url(self) -> str:
        return self._endpoints[0].shown

    def ask(self, method: str, path: str, body: object = None, headers: Mapping[str, str] = {}) -> Any:
        """Sends a request with retries, and returns the response's JSON. Raises RegistryUnavailableError or
        RegistryRefusedError.
        """
        request = _Request(method, path, None if body is None else json.dumps(body).encode(), headers)
        until_s, retry = time.monotonic() + self._timeout_s, 0
        may_have_effect = False
        while True:
            failures: dict[Endpoint, _Failure] = {}
            for endpoint in self._endpoints:
                outcome = self._attempt(endpoint, request)
                if not isinstance(outcome, _Failure):
                    return outcome
                failures[endpoint] = outcome
                may_have_effect |= outcome.may_have_effect and _is_change(method, path)
                if method == "DELETE" and may_have_effect:  # A second one could delete another version.
                    raise _error_of(failures).mark_outcome_unknown()
                self._demote(endpoint)
            waits = [each.retry_after_s for each in failures.values() if each.is_temporary]
            wait_s = max(self._access.http.backoff_before(retry), min(waits, default=0.0))
            if not waits or retry >= self._access.http.retries or time.monotonic() + wait_s >= until_s:
                error = _error_of(failures)
                raise error.mark_outcome_unknown() if may_have_effect else error
            self._sleep(wait_s)
            retry += 1

    def _attempt(self, endpoint: Endpoint, request: _Request) -> Any:
        """Sends a request to one URL, and returns the response's JSON or a `_Failure`.

        Raises RegistryRefusedError if the registry responds with a non-retriable error.
        """
        try:
            status, body, retry_after_s = self._exchange(endpoint, request)
        except _NotSentError as error:
            # An address that has never responded is probably wrong, and the user should hear that at once.
            return _Failure(str(error), endpoint in self._reached, False)
        except _ERRORS as error:
            return _Failure(
                _cause(error), isinstance(error, ConnectionError | TimeoutError | http.client.IncompleteRead), True
            )
        self._reached.add(endpoint)
        try:
            return _parse_response(status, body)
        except RegistryRefusedError as error:
            if status not in _RETRIABLE:
                raise
            return _Failure(error, True, status not in _NOT_EXECUTED, retry_after_s)
        except OSError as error:
            return _Failure(str(error), status in _RETRIABLE, status not in _NOT_EXECUTED, retry_after_s)

    def _demote(self, endpoint: Endpoint) -> None:
        self._endpoints = sorted(self._endpoints, key=lambda each: each == endpoint)

    def close(self) -> None:
        with self._lock:
            idle, self._idle = self._idle, []
        for _, connection in idle:
            connection.close()

    def _exchange(self, endpoint: Endpoint, request: _Request) -> _Response:
        # The registry may have closed an idle connection, and only a deletion cannot be repeated.
        if request.method != "DELETE" and (idle := self._take(endpoint)) is not None:
            try:
                return self._send(idle, endpoint, request)
            except ConnectionError, ssl.SSLEOFError:
                pass
        return self._send(self._connection(endpoint), endpoint, request)

    def _send(self, connection: http.client.HTTPConnection, endpoint: Endpoint, request: _Request) -> _Response:
        try:
            # A proxy takes the whole URL of a plain request, and tunnels an encrypted one.
            base = endpoint.shown if self._access.http.proxy and endpoint.scheme == "http" else endpoint.path
            headers = {**self._headers(endpoint), **request.headers}
            connection.request(request.method, base + request.path, request.data, headers)
            response = connection.getresponse()
            result = response.read(ANSWER_BYTES_MAX + 1)
            if len(result) > ANSWER_BYTES_MAX:
                raise OSError(f"its answer has more than {ANSWER_BYTES_MAX >> 20} MB")
            if response.length:
                raise http.client.IncompleteRead(result)
        except BaseException:
            connection.close()
            raise
        with self._lock:
            if len(self._idle) < IDLE_MAX and not response.will_close:
                self._idle.append((endpoint, connection))
            else:
                connection.close()
        retry_after = response.getheader("retry-after", "").strip()
        return _Response(response.status, result, float(retry_after) if retry_after.isdecimal() else 0.0)

    def _headers(self, endpoint: Endpoint) -> Mapping[str, str]:
        login = endpoint.authorization if self._access.authorization is None else self._access.authorization()
        headers = {
            "Content-Type": CONTENT_TYPE,
            "Accept": f"{CONTENT_TYPE}, application/json",
            "Confluent-Accept-Unknown-Properties": "true",  # Otherwise a response has no GUID.
            **self._access.headers,
        }
        if login is not None and not (login.isascii() and login.isprintable()):
            raise CredentialsError("the token has characters that HTTP does not allow")
        return headers if login is None else {**headers, "Authorization": login}

    def _take(self, endpoint: Endpoint) -> http.client.HTTPConnection | None:
        with self._lock:
            index = next((index for index, (each, _) in enumerate(self._idle) if each == endpoint), None)
            return None if index is None else self._idle.pop(index)[1]

    def _connection(self, endpoint: Endpoint) -> http.client.HTTPConnection:
        """Opens a new connection to an endpoint, through the proxy if there is one.

        Raises _NotSentError if that fails.
        """
        options = self._access.http
        address = (endpoint.host, endpoint.port or (80 if endpoint.scheme == "http" else 443))
        host, port = options.proxy or address
        timeout_s = options.connect_timeout_s or self._timeout_s
        try:
            if endpoint.scheme == "http":
                connection = http.client.HTTPConnection(host, port, timeout=timeout_s)
            else:
                connection = http.client.HTTPSConnection(host, port, timeout=timeout_s, context=self._tls)
                if options.proxy:
                    connection.set_tunnel(*address)
            try:
                connect_http(connection)
                connection.sock.settimeout(options.read_timeout_s or self._timeout_s)
            except BaseException:
                connection.close()
                raise
        except _ERRORS as error:
            raise _NotSentError(_cause(error)) from None
        return connection

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        return self._access.tls()


def _is_change(method: str, path: str) -> bool:
    """Looking up a schema and testing its compatibility use POST too, but change nothing."""
    if method != "POST":
        return method != "GET"
    parts = path.partition("?")[0].split("/")
    return parts[1] == "subjects" and parts[3:] == ["versions"]


def _error_of(failures: Mapping[Endpoint, _Failure]) -> ClientError:
    """Returns the error to raise after a request has failed at all of the registry's URLs.

    If any URL returned an error response, that error is used, because it says more than a failed connection.
    """
    for failure in failures.values():
        if isinstance(failure.error, RegistryRefusedError):
            return failure.error
    causes = "; ".join(f"{endpoint.shown}: {failure.error}" for endpoint, failure in failures.items())
    return RegistryUnavailableError(f"No answer from the Schema Registry at {causes}")


def _parse_response(status: int, data: bytes) -> Any:
    """Returns the JSON of a successful response.

    Raises RegistryRefusedError for a registry's error, and OSError for a response from something other than a registry.
    """
    try:
        response = json.loads(data)
    except ValueError, RecursionError:
        response = None
    if status == http.client.NO_CONTENT or (status == http.client.OK and response is not None):
        return response
    if isinstance(response, dict) and isinstance(response.get("error_code"), int):
        raise RegistryRefusedError(status, response["error_code"], str(response.get("message", f"error {status}")))
    if status in (http.client.UNAUTHORIZED, http.client.FORBIDDEN):
        raise RegistryRefusedError(status, status, f"The Schema Registry rejected the login (status {status})")
    raise OSError(f"it answers with status {status}, and not as a Schema Registry does")


def _cause(error: Exception) -> str:
    if isinstance(error, ssl.SSLError):
        return describe_handshake_error(error, is_server=False)
    if isinstance(error, OSError):
        return error.strerror or str(error) or type(error).__name__
    if isinstance(error, http.client.IncompleteRead):
        return "its response ends too early"
    return "it does not speak HTTP" if isinstance(error, http.client.HTTPException) else str(error)
