"""Lets the backup code send its internal requests (`Call` in messages.py) to any broker, including this one."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

import msgspec

from broker.backup.context import BackupContext
from broker.backup.messages import Call, Reply
from broker.backup.status import BackupError, RetryError, UnsupportedError
from broker.metadata.registrations import Endpoint
from broker.network.peer import Peer
from protocol.errors import ErrorCode
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse
from protocol.extensions.serialization import to_msgpack
from protocol.schema import UnsupportedVersionError

TIMEOUT_S: Final = 10.0


class Brokers:
    def __init__(self, context: BackupContext, handle_here: Callable[[Call], Awaitable[Reply]]) -> None:
        self._context = context
        self._handle_here = handle_here
        self._peers: dict[int, tuple[Endpoint, Peer]] = {}

    async def call(self, broker_id: int, call: Call) -> Reply:
        """Sends a call to a broker and returns its reply. Raises BackupError if the call fails."""
        if broker_id == self._context.config.node_id:
            reply = await self._handle_here(call)
        else:
            reply = await self._send(broker_id, call)
        if reply.error:
            raise (RetryError if reply.is_race else BackupError)(f"broker {broker_id}: {reply.error}")
        return reply

    async def _send(self, broker_id: int, call: Call) -> Reply:
        request = PrivateCallRequest(call=to_msgpack(call))
        try:
            response = await self._peer(broker_id).send(request, timeout_s=TIMEOUT_S)
            assert isinstance(response, PrivateCallResponse)
            if response.error_code:
                raise BackupError(f"broker {broker_id} responds with {ErrorCode(response.error_code).name}")
            return msgspec.msgpack.decode(response.reply, type=Reply)
        except UnsupportedVersionError:
            raise UnsupportedError(
                f"broker {broker_id} takes no part in backups: it is Apache Kafka, or has no barnabas.backup.url"
            ) from None
        except (OSError, msgspec.DecodeError) as error:
            raise BackupError(f"broker {broker_id} does not respond: {str(error) or type(error).__name__}") from None

    def _peer(self, broker_id: int) -> Peer:
        listener = self._context.config.inter_broker_listener_name
        broker = self._context.image().cluster.brokers.get(broker_id)
        endpoint = None if broker is None else broker.listeners.get(listener)
        if endpoint is None:
            raise BackupError(f"broker {broker_id} has no listener {listener}")
        known = self._peers.get(broker_id)
        if known is None or known[0] != endpoint:
            if known is not None:
                known[1].close()
            known = self._peers[broker_id] = endpoint, self._context.connect(endpoint)
        return known[1]

    def close(self) -> None:
        for _, peer in self._peers.values():
            peer.close()
        self._peers.clear()


async def gather[T](work: Mapping[int, Awaitable[T]]) -> dict[int, T]:
    """Awaits one task per broker, and returns the results by broker id. If a task fails, this function still waits for
    all other tasks, and then raises the first error.
    """
    results = await asyncio.gather(*work.values(), return_exceptions=True)
    by_broker = {}
    for broker_id, result in zip(work, results, strict=True):
        if isinstance(result, BaseException):
            raise result
        by_broker[broker_id] = result
    return by_broker
