"""The allow-lists of URLs and files that OAUTHBEARER may read.

    org.apache.kafka.sasl.oauthbearer.allowed.urls     URLs that supply signing keys or tokens, including file:///
    org.apache.kafka.sasl.oauthbearer.allowed.files    files that are named by path

Without these lists, a configuration property could make the node read any file or call any host. Redirects are not
followed, and responses are never logged. Counterpart: ConfigurationUtils (CVE-2025-27817).
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote, urlsplit

from common.tcp import connect_http
from credentials.errors import CredentialsError
from credentials.handshakes import describe_handshake_error

if TYPE_CHECKING:
    from credentials.stores import ReadFile

ALLOWED_URLS: Final = "org.apache.kafka.sasl.oauthbearer.allowed.urls"
ALLOWED_FILES: Final = "org.apache.kafka.sasl.oauthbearer.allowed.files"

ANSWER_BYTES_MAX: Final = 1024 * 1024
TIMEOUT_S: Final = 10.0

Fetch = Callable[[], bytes]
"""A function that reads a URL or a file. It may block, and raises OSError or CredentialsError."""
NewContext = Callable[[], ssl.SSLContext]
"""A function that creates a TLS context, or raises CredentialsError.

The function is called for each HTTPS connection, since certificates may have changed.
"""


def check_url(name: str, url: str, properties: Mapping[str, str]) -> None:
    """Raises CredentialsError unless `url`, the value of the property `name`, is on the allow-list.

    URLs are compared as exact text.
    """
    if urlsplit(url).scheme not in ("https", "http", "file"):
        raise CredentialsError(f"{name} = {url}: must begin with https://, http:// or file:///")
    _check(name, url, ALLOWED_URLS, properties)


def check_file(name: str, path: str, properties: Mapping[str, str]) -> None:
    """Raises CredentialsError unless the file `path`, the value of the property `name`, is on the allow-list."""
    _check(name, path, ALLOWED_FILES, properties)


def _check(name: str, value: str, allowing: str, properties: Mapping[str, str]) -> None:
    if value not in [each.strip() for each in properties.get(allowing, "").split(",")]:
        raise CredentialsError(f"{name} = {value} is not allowed: add it to {allowing}")


def reader(url: str, read: ReadFile, new_context: NewContext) -> Fetch:
    """Returns a function that reads a URL which has passed `check_url`."""
    parts = urlsplit(url)
    if parts.scheme == "file":
        return lambda: read(unquote(parts.path))
    return lambda: fetch(url, new_context=new_context)


def fetch(
    url: str,
    body: bytes | None = None,
    headers: Mapping[str, str] | None = None,
    *,
    new_context: NewContext,
    timeout_s: float = TIMEOUT_S,
) -> bytes:
    """Sends one HTTP request (POST if there is a body), and returns the response body.

    Raises OSError or CredentialsError.
    """
    import http.client  # Slow to import, and rarely needed.

    parts = urlsplit(url)
    connection: http.client.HTTPConnection
    if parts.scheme == "https":
        connection = http.client.HTTPSConnection(
            parts.hostname or "", parts.port, timeout=timeout_s, context=new_context()
        )
    else:
        connection = http.client.HTTPConnection(parts.hostname or "", parts.port, timeout=timeout_s)
    place = f"{parts.path or '/'}{'?' if parts.query else ''}{parts.query}"
    try:
        connect_http(connection)
        connection.request(
            "GET" if body is None else "POST", place, body, {"Accept": "application/json", **(headers or {})}
        )
        response = connection.getresponse()
        result = response.read(ANSWER_BYTES_MAX + 1)
    except ssl.SSLError as error:
        raise OSError(f"{parts.netloc}: {describe_handshake_error(error, is_server=False)}") from None
    except http.client.HTTPException as error:
        raise OSError(f"{parts.netloc} does not speak HTTP: {type(error).__name__}") from None
    finally:
        connection.close()
    if response.status != http.client.OK:
        raise OSError(f"{parts.netloc} answers with status {response.status}")
    if len(result) > ANSWER_BYTES_MAX:
        raise OSError(f"{parts.netloc} answers with more than {ANSWER_BYTES_MAX} bytes")
    return result
