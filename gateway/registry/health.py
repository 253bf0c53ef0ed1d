"""The registry's health check. It creates no topic and joins no group, so an idle cluster stays idle."""

from __future__ import annotations

import asyncio

from client.errors import ClientError
from common.shielding import shield
from gateway.http.api import ApiError, Request
from gateway.http.authentication import HeaderAuthenticator
from gateway.registry.registry import Registry
from gateway.registry.state import errors


class HealthCheck:
    def __init__(self, registry: Registry, authenticator: HeaderAuthenticator | None) -> None:
        self._registry = registry
        self._authenticator = authenticator
        self._running: asyncio.Task[None] | None = None

    async def answer(self, request: Request) -> object:
        """Checks the registry's health, and answers the request with the result.

        A monitoring tool with an outdated password should still notice when the registry fails. So a request with a
        rejected login gets a 401 only if the registry is healthy. If the registry is unhealthy, that request gets an
        error that reports the failure but hides its cause.
        """
        try:
            if self._authenticator is not None:
                await self._authenticator.of(request)
        except ApiError:
            try:
                await self._check()
            except ApiError, ClientError:
                text = "The registry cannot use the cluster. It names the cause only after a login"
                raise ApiError(errors.STORE_FAILED, text) from None
            raise
        await self._check()
        return {}

    async def _check(self) -> None:
        """Checks the registry's health. Concurrent requests share one check."""
        if self._running is None or self._running.done():
            self._running = asyncio.create_task(self._registry.check_health())
        await shield(self._running)
