"""Helpers for code that sits between a client's connection and the dispatcher, where requests are still encoded."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cached_property
from struct import Struct
from typing import Any, Final

from broker.api.dispatch import ServedApi
from broker.network.server.connection import Connection
from broker.network.server.outcome import Frame, Outcome, Parked, Parts, Unfinished
from protocol.apis import request_class
from protocol.errors import DecodeError
from protocol.schema import decode

_HEADER: Final = Struct(">hhih")
"""The fixed fields of a request header: API key, version, correlation id and the size of the client id."""


class ClientRequest:
    """A request that is decoded only as far as needed. Its frame is valid only until the dispatcher returns."""

    def __init__(self, frame: Frame, connection: Connection, served: Mapping[int, ServedApi]) -> None:
        self.frame = frame
        self.connection = connection
        self.api_key, self.version, _, size = _HEADER.unpack_from(frame) if len(frame) >= _HEADER.size else (-1,) * 4
        self._client_id_end = _HEADER.size + max(size, 0)
        self._served = served

    @cached_property
    def client_id(self) -> str:
        return bytes(self.frame[_HEADER.size : self._client_id_end]).decode(errors="replace")

    @cached_property
    def body(self) -> Any:
        """The decoded request, or None if it is invalid. The dispatcher rejects such a request."""
        served = self._served[self.api_key]
        if not served.lowest <= self.version <= served.highest:
            return None
        # A flexible header ends with a count of tagged fields, which all clients leave at 0.
        position = self._client_id_end + served.flexible_requests[self.version - served.lowest]
        try:
            return decode(request_class(self.api_key), self.version, bytes(self.frame), position)
        except DecodeError:
            return None


def on_response(outcome: Outcome, change: Callable[[Parts], Parts | Parked]) -> Outcome:
    """Passes a request's response through `change`, as soon as the response is ready."""

    def attach(response: Parts | Parked | None) -> Parts | Parked | None:
        if isinstance(response, Parked):
            finish = response.finish
            response.finish = lambda done: attach(finish(done))
            return response
        return None if response is None else change(response)

    async def attach_later(request: Unfinished) -> Parts | Parked | None:
        return attach(await request)

    return attach(outcome) if outcome is None or isinstance(outcome, list | Parked) else attach_later(outcome)
