"""The interface between the gateway process and its services."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

from starlette.responses import JSONResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from client.addresses import Address
from client.errors import ClientError
from client.settings import Settings
from common.escaping import escape_lines
from config.services import HEALTH_PATH

logger = logging.getLogger(__name__)


class ServiceConfig(NamedTuple):
    addresses: Sequence[Address]
    """The cluster's bootstrap addresses."""
    settings: Settings
    """The service's own Kafka client settings.

    The clients of logged-in users take their security protocol and trust store from these settings.
    """
    url: str
    """The URL at which other processes reach the service: `scheme://host:port`."""
    properties: Mapping[str, str]
    """The service's settings, under Confluent's names."""
    has_logins: bool = False
    """Whether each request must carry the credentials of a Kafka user. That user's ACLs then apply."""
    is_on_node: bool = False


class Service(NamedTuple):
    app: ASGIApp
    is_busy: Callable[[], bool] = lambda: False
    """Returns whether the gateway process must keep running for this service, even while no requests arrive."""
    close: Callable[[], None] = lambda: None
    """Shuts the service down. The service leaves the Kafka groups that it has joined.

    The call blocks for a few seconds at most.
    """


class LazyService:
    """A gateway service that is created only when the first HTTP request for it arrives.

    So an unused service costs nothing.
    """

    def __init__(self, make: Callable[[], Service], on_health_check: Callable[[bool], None] | None = None) -> None:
        """Wraps a service that `make` creates on first use. `make` raises ClientError for invalid settings.

        `on_health_check` is an optional callback that gets the outcome of each health check request: True if the
        service is healthy, and False otherwise. If the callback is given, health checks are not counted in
        `request_count`. That lets an idle gateway process exit even while it receives health checks.
        """
        self._on_health_check = on_health_check
        self.is_healthy: bool | None = None
        self._make = make
        self._service: Service | None = None
        self._under_way = 0
        self.request_count = 0

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._service is None:
            self._service = self._made()
        if self._on_health_check is not None and scope["path"] == HEALTH_PATH:
            await self._service.app(scope, receive, partial(self._send_health, send))
            return
        self._under_way += 1
        try:
            await self._service.app(scope, receive, send)
        finally:
            self._under_way -= 1
            self.request_count += 1

    async def _send_health(self, send: Send, message: Message) -> None:
        assert self._on_health_check is not None
        status = message.get("status", 0)
        if status in (HTTPStatus.OK, HTTPStatus.UNAUTHORIZED) or status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self.is_healthy = status < HTTPStatus.INTERNAL_SERVER_ERROR
            self._on_health_check(self.is_healthy)
        await send(message)

    def _made(self) -> Service:
        try:
            return self._make()
        except ClientError as error:
            text = f"This service cannot start: {error}"
            logger.error("%s", escape_lines(text))
            return Service(JSONResponse({"error_code": 500, "message": text}, 500))

    def is_busy(self) -> bool:
        return self._under_way > 0 or (self._service is not None and self._service.is_busy())

    def close(self) -> None:
        if self._service is not None:
            self._service.close()
