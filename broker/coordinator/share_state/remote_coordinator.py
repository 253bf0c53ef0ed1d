"""A client for the share coordinator on another broker, which may run Apache Kafka.

Each request carries calls of one kind for one group. The number of requests in flight is limited. At the limit, new
calls are queued, and later sent together. Counterpart: the send thread of PersisterStateManager.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final, Protocol

from broker.coordinator.share_state.messages import request_of, results_in
from broker.coordinator.share_state.values import Call, SharePartitionKey, StateResult, refusal
from broker.metadata.registrations import Endpoint
from broker.network.broker_links import SHARE_REQUESTS_IN_FLIGHT
from protocol.errors import ErrorCode
from protocol.schema import Message, UnsupportedVersionError

logger = logging.getLogger(__name__)

NO_RESPONSE: Final = refusal(ErrorCode.NETWORK_EXCEPTION)

type _Calls = dict[SharePartitionKey, tuple[Call, Callable[[StateResult], None]]]


class CoordinatorConnection(Protocol):
    async def send(self, request: Message, *, timeout_s: float | None = None) -> Message: ...

    def close(self) -> None: ...


class RemoteCoordinator:
    def __init__(self, endpoint: Endpoint, connection: CoordinatorConnection, timeout_s: float) -> None:
        self.endpoint = endpoint
        self._connection = connection
        self._timeout_s = timeout_s
        self._waiting: dict[tuple[type[Call], str], _Calls] = {}
        self._senders: set[asyncio.Task[None]] = set()

    def call(self, key: SharePartitionKey, call: Call, give: Callable[[StateResult], None]) -> None:
        """Queues a call to the remote coordinator.

        `give` is called once, with the result. At most one call per share partition may be in progress.
        """
        self._waiting.setdefault((type(call), key.group_id), {})[key] = call, give
        if len(self._senders) < SHARE_REQUESTS_IN_FLIGHT:
            self._senders.add(asyncio.get_running_loop().create_task(self._run()))

    async def _run(self) -> None:
        try:
            while self._waiting:
                kind, group_id = next(iter(self._waiting))
                await self._send(kind, group_id, self._waiting.pop((kind, group_id)))
        finally:
            self._senders.discard(asyncio.current_task())

    async def _send(self, kind: type[Call], group_id: str, calls: _Calls) -> None:
        results: dict[SharePartitionKey, StateResult] = {}
        try:
            request = request_of(kind, group_id, {key: call for key, (call, _) in calls.items()})
            results = results_in(group_id, await self._connection.send(request, timeout_s=self._timeout_s))
        except UnsupportedVersionError:
            message = f"The broker at {self.endpoint.host}:{self.endpoint.port} has no share coordinator."
            results = dict.fromkeys(calls, refusal(ErrorCode.UNSUPPORTED_VERSION, message))
        except OSError as error:  # Another place logs which brokers cannot be reached.
            logger.debug("the share coordinator at %s did not answer: %s", self.endpoint, str(error) or repr(error))
        except Exception:
            logger.exception("the share coordinator at %s could not be asked", self.endpoint)
        finally:
            for key, (_, give) in calls.items():
                give(results.get(key, NO_RESPONSE))

    def close(self) -> None:
        """Closes the connection, and fails all calls with NETWORK_EXCEPTION."""
        self._connection.close()
        for sender in self._senders:
            sender.cancel()
        waiting, self._waiting = self._waiting, {}
        for calls in waiting.values():
            for _, give in calls.values():
                give(NO_RESPONSE)
