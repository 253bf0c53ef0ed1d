"""Builds the registry's ASGI application."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from client.errors import ClientError, RefusedError
from client.schemas.registry import PERMISSIONS_PATH
from config.services import DRY_RUN_HEADER, HEALTH_PATH
from gateway.http.api import Api, ApiError, Request, Routes
from gateway.http.authentication import HeaderAuthenticator
from gateway.http.logins import Logins
from gateway.http.service import Service, ServiceConfig
from gateway.registry.calls.call import take_context
from gateway.registry.calls.media import check_media, content_type
from gateway.registry.calls.table import TABLE, ExecutionMode, Route
from gateway.registry.cluster.authorizer import Authorizer
from gateway.registry.health import HealthCheck
from gateway.registry.options import KEYS, options_of
from gateway.registry.registry import Registry
from gateway.registry.state import errors
from protocol.errors import ErrorCode

__all__ = ["KEYS", "registry_of"]

BODY_BYTES_MAX: Final = 4 << 20
"""The size limit of a request body. It is twice the maximum size of a schema, to allow for JSON escapes."""
_TOO_LARGE: Final = (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE)


def registry_of(config: ServiceConfig) -> Service:
    """Creates the schema registry service. The service starts reading the `_schemas` topic, and joins the leader
    election.

    Raises ClientError for an invalid setting.
    """
    app = _RegistryApp(config)
    return Service(Api(app.answer, content_type, body_bytes_max=BODY_BYTES_MAX, explain=_to_api_error), close=app.close)


class _RegistryApp:
    """Routes and authorizes the schema registry's HTTP requests."""

    def __init__(self, config: ServiceConfig) -> None:
        self._options = options_of(config.properties)
        self._registry = Registry(config, self._options)
        logins = Logins(config.addresses, config.settings) if config.has_logins else None
        self._authenticator = None if logins is None else HeaderAuthenticator(logins)
        self._authorizer = Authorizer(self._options.topic)
        rows = (*TABLE, Route("GET", "/v1/metadata/id", ExecutionMode.LASTING, lambda call: self._cluster_ids()))
        self._routes = Routes((row.method, row.pattern, partial(self._authorize_and_run, row)) for row in rows)
        self._routes.add("GET", PERMISSIONS_PATH, self._describe_permissions)
        self._routes.add("GET", HEALTH_PATH, HealthCheck(self._registry, self._authenticator).answer)
        if not config.is_on_node:
            self._registry.start()

    def close(self) -> None:
        self._registry.close()
        self._authorizer.close()
        if self._authenticator is not None:
            self._authenticator.close()

    async def answer(self, request: Request) -> Any:
        check_media(request)
        take_context(request)
        return await self._routes(request)

    async def _authorize_and_run(self, row: Route, request: Request) -> Any:
        user = None if self._authenticator is None else await self._authenticator.of(request)
        if (
            request.header(DRY_RUN_HEADER)
            and row.mode is not ExecutionMode.CHANGING
            and await self._registry.is_unused()
        ):
            return await self._registry.answer_as_empty(row, request)
        self._registry.start()
        await self._registry.loaded()
        if user is not None:
            await self._authorizer.check(user, row.mode is ExecutionMode.CHANGING)
        if row.mode is ExecutionMode.CHANGING and request.path[0] == "mode" and not self._options.has_mutable_modes:
            raise ApiError(errors.NOT_PERMITTED, "Mode changes are not allowed: the registry has mode.mutability=false")
        return await self._registry.answer(row, request, "ANONYMOUS" if user is None else user.name)

    async def _describe_permissions(self, request: Request) -> object:
        if self._authenticator is None:
            return {"mayChange": True}
        return {"mayChange": await self._authorizer.allows(await self._authenticator.of(request), changes=True)}

    def _cluster_ids(self) -> object:
        clusters = {"kafka-cluster": self._registry.cluster_id, "schema-registry-cluster": self._options.group}
        return {"scope": {"path": [], "clusters": clusters}, "id": self._registry.cluster_id}


def _to_api_error(error: ClientError) -> ApiError:
    if isinstance(error, RefusedError) and error.code in _TOO_LARGE:
        return ApiError(errors.TOO_LARGE, "The schema is too large for the topic: raise its max.message.bytes")
    return ApiError(errors.STORE_FAILED, f"The registry cannot use the cluster: {error}")
