"""Authorizes users by their ACLs on `_schemas`: Read allows lookups, and Write also allows changes.

The registry asks the cluster for a user's permissions, using that user's own credentials. So any authorizer works, and
the registry needs no permission to describe ACLs.

There are no permissions for individual subjects, because a user with Write could bypass them by producing to `_schemas`
directly.
"""

from __future__ import annotations

import logging
import time
from typing import Final
from weakref import WeakKeyDictionary

from client.client import Client
from client.errors import LoginRefusedError, UnreachableError, check
from gateway.http.api import ApiError
from gateway.http.authentication import build_challenge
from gateway.http.clients import ClientPool
from gateway.http.executor import KeyedExecutor
from gateway.http.logins import AuthenticatedUser
from gateway.registry.state.errors import FORBIDDEN
from protocol.acls import Operation
from protocol.errors import ErrorCode
from protocol.messages.metadata import MetadataRequest, MetadataResponse

logger = logging.getLogger(__name__)

GOOD_S: Final = 5.0
"""How long a granted permission is cached. Denials are never cached."""
THREADS_MAX: Final = 64
THREADS_PER_USER: Final = 8
_WITH_OPERATIONS: Final = 8
"""The first version of the Metadata API whose response includes a topic's authorized operations."""


class Authorizer:
    """Checks users' permissions on the schemas topic, with a short cache. Use it on one event loop only."""

    def __init__(self, topic: str) -> None:
        self._topic = topic
        self._executor = KeyedExecutor("registry-authorizer", THREADS_MAX, THREADS_PER_USER)
        self._known: WeakKeyDictionary[ClientPool, tuple[float, int]] = WeakKeyDictionary()
        """The cached permissions on the schemas topic.

        Maps each login's client pool to (expiry time, bit mask of authorized operations).
        """

    async def check(self, user: AuthenticatedUser, changes: bool) -> None:
        """Checks that a user may read schemas. If `changes` is True, checks that the user may change schemas.

        Raises ApiError if the user lacks the permission, and ClientError if the cluster is unavailable.
        """
        if not await self.allows(user, changes):
            action, permission = ("change", "write") if changes else ("read", "read")
            denial = user.name, Operation.WRITE if changes else Operation.READ, self._topic
            logger.info("the registry denies %r to %s schemas", user.name, action, extra={"denial": denial})
            raise ApiError(
                FORBIDDEN,
                f"{user.name} may not {action} schemas: that requires permission to {permission} topic {self._topic}",
            )

    async def allows(self, user: AuthenticatedUser, changes: bool) -> bool:
        """Whether `check` would pass. A denial is not logged."""
        enough = 1 << Operation.WRITE | (0 if changes else 1 << Operation.READ)
        until_s, operations = self._known.get(user.clients, (0.0, 0))
        if time.monotonic() >= until_s or not operations & enough:
            operations = await self._executor.run(user.clients, lambda: self._operations(user))
            self._known[user.clients] = time.monotonic() + GOOD_S, operations
        return bool(operations & enough)

    def close(self) -> None:
        self._executor.close()

    def _operations(self, user: AuthenticatedUser) -> int:
        try:
            with user.clients.lend() as client:
                return client.retry(lambda: self._fetch_operations(client))
        except LoginRefusedError as error:
            raise build_challenge(error) from None

    def _fetch_operations(self, client: Client) -> int:
        request = MetadataRequest(
            topics=[MetadataRequest.MetadataRequestTopic(name=self._topic)],
            allow_auto_topic_creation=False,
            include_topic_authorized_operations=True,
        )
        (topic,) = client.ask(request, MetadataResponse, oldest=_WITH_OPERATIONS).topics
        if topic.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            return 0
        if topic.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise UnreachableError(f"The broker does not know the topic {self._topic} yet")
        check(topic.error_code)
        return max(topic.topic_authorized_operations, 0)
