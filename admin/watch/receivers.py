"""Delivers one notification from `doctor --watch` to a shell command or a URL.

The command or the URL may contain secrets, so error messages never quote them.
"""

from __future__ import annotations

import os
import signal
import ssl
import string
import subprocess
import sys
import urllib.request
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Any, Final
from urllib.error import URLError
from urllib.parse import quote, unquote, urlsplit

from admin.watch.notification import Notification
from admin.watch.payloads import build_payload, build_query
from client.schemas.access import basic
from common.tcp import prepare_http
from common.version import __version__

TIMEOUT_S: Final = 30.0


class DeliveryError(Exception):
    """A notification could not be delivered: the webhook or shell command did not report success."""


def run_command(command: str, notification: Notification, timeout_s: float = TIMEOUT_S) -> None:
    """Runs a shell command with the notification's text on its standard input. Raises DeliveryError."""
    environment = {**os.environ, "BARNABAS_TITLE": notification.title, "BARNABAS_EVENT": notification.event.value}
    try:
        process = subprocess.Popen(
            command, shell=True, stdin=subprocess.PIPE, stdout=sys.__stderr__, env=environment, start_new_session=True
        )
    except OSError as error:
        raise DeliveryError(f"it cannot be started: {error.strerror}") from None
    with process:
        try:
            process.communicate(notification.to_text().encode(), timeout_s)
        except subprocess.TimeoutExpired:
            with suppress(OSError):
                os.killpg(process.pid, signal.SIGKILL)
            raise DeliveryError(f"it has not ended within {timeout_s:g} s") from None
    if process.returncode:
        raise DeliveryError(f"its exit code is {process.returncode}")


def _create_tls_context() -> ssl.SSLContext:
    context = ssl.create_default_context()
    # Python sets this flag by default. It rejects the CA of a plain `openssl req -x509`, which curl accepts.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


class _HttpHandler(urllib.request.AbstractHTTPHandler):
    """A urllib handler that can connect to a host even if one of the host's IP addresses drops packets."""

    def http_open(self, request: urllib.request.Request) -> HTTPResponse:
        def connect(*arguments: Any, **options: Any) -> HTTPConnection:
            if request.type == "https":
                return prepare_http(HTTPSConnection(*arguments, **options, context=_create_tls_context()))
            return prepare_http(HTTPConnection(*arguments, **options))

        return self.do_open(connect, request)

    https_open = http_open
    http_request = https_request = urllib.request.AbstractHTTPHandler.do_request_


class HttpReceiver:
    def __init__(self, url: str, timeout_s: float = TIMEOUT_S) -> None:
        """Prepares requests to a webhook or ping URL. Raises ValueError if the URL is invalid."""
        try:
            parts = urlsplit(url)
            is_valid = parts.scheme in ("http", "https") and (parts.hostname or "").encode("idna") and parts.port != 0
        except ValueError:
            is_valid = False
        if not is_valid or not url.isprintable() or " " in url:
            raise ValueError("it must be one URL that begins with https:// or http://, without quotes or spaces")
        self._url = parts._replace(
            netloc=parts.netloc.rpartition("@")[2],
            path=quote(parts.path, string.punctuation),
            query=quote(build_query(parts), string.punctuation),
            fragment="",
        ).geturl()
        self._parts = parts
        self._timeout_s = timeout_s
        self._headers = {"User-Agent": f"barnabas/{__version__}"}
        if parts.username is not None:
            self._headers["Authorization"] = basic(unquote(parts.username), unquote(parts.password or ""))
        # The default opener follows a redirect without the body, and would report a lost message as delivered.
        self._opener = urllib.request.OpenerDirector()
        for handler in (urllib.request.ProxyHandler(), _HttpHandler()):
            self._opener.add_handler(handler)

    def post(self, notification: Notification) -> None:
        """Posts a notification to the webhook. Raises DeliveryError."""
        body, headers = build_payload(self._parts, notification)
        self._send(urllib.request.Request(self._url, body.encode(), {**self._headers, **headers}))

    def ping(self) -> None:
        """Sends a GET request to the URL. Raises DeliveryError."""
        self._send(urllib.request.Request(self._url, headers=self._headers))

    def _send(self, request: urllib.request.Request) -> None:
        try:
            with self._opener.open(request, timeout=self._timeout_s) as response:
                status = response.status
        except (OSError, HTTPException, ValueError) as error:
            cause = error.reason if isinstance(error, URLError) else error
            raise DeliveryError(getattr(cause, "strerror", None) or type(cause).__name__) from None
        if status // 100 != 2:
            advice = "; use the URL that it redirects to" if status // 100 == 3 else ""
            raise DeliveryError(f"it responds with status {status}{advice}")
