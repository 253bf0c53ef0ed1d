"""Fault injection between the node and its clients.

Every client request passes through here before dispatch. Other nodes and the test API use a separate listener, which
has no faults.

A fault fails a request, delays it, or closes its connection. A test can also cut the node off from its clients.
Requests and pending responses then wait until the node is reconnected, as if TCP kept retransmitting them.

Details that matter to a test:

- If several faults match a request, the one that was added first applies. After a delay, another fault can still fail
  the request or close its connection.
- In a cluster, each node counts separately how many `times` a fault has applied.
- Clearing the faults does not shorten a delay that has begun. If a request is still delayed at the end of the test, its
  connection is closed.
- A fault may be added while a node is paused or down. The node receives the fault when it runs again, before `resume`
  or `start` returns. A client that was waiting for the node may be served before the fault arrives.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from struct import Struct
from typing import Any, Final, NoReturn

from barnabas.test_node.errors import UnknownNameError
from barnabas.testing.messages import Fault
from broker.api.dispatch import Dispatcher, ServedApi
from broker.api.handlers.context import NodeServices
from broker.network.server.connection import Connection
from broker.network.server.outcome import CloseConnectionError, Frame, Outcome, Parked, Parts, Unfinished
from protocol.apis import APIS
from protocol.errors import ApiError, ErrorCode

_HEADER: Final = Struct(">hhih")
"""The fixed fields of a request header: API key, version, correlation id and the size of the client id."""


class _Rule:
    def __init__(self, fault: Fault, served: Mapping[int, ServedApi]) -> None:
        self.fault = fault
        self.api_key = _api_key(fault.api, served)
        self.code = _error_code(fault.error) if fault.error else None
        self.is_delay = self.code is None and not fault.disconnects
        self.left = fault.times

    def takes(self, api_key: int, client_id: str) -> bool:
        return self.api_key == api_key and self.fault.client_id in (None, client_id) and self.left != 0


class Faults:
    def __init__(self, dispatcher: Dispatcher, services: NodeServices, own_listener: str) -> None:
        """Wraps the dispatcher with fault injection. Requests on the listener `own_listener` are never affected by
        faults.
        """
        self._dispatcher = dispatcher
        self._services = services
        self._own_listener = own_listener
        self._rules: list[_Rule] = []
        self._refusing: dict[tuple[int, ErrorCode], Dispatcher] = {}
        self._reconnected: asyncio.Future[None] | None = None
        """A future that completes when the simulated network partition between this node and its clients ends.

        None if there is no such partition.
        """
        self._test_ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def add(self, fault: Fault) -> None:
        """Adds a fault. Raises UnknownNameError if its API or error code does not exist."""
        self._rules.append(_Rule(fault, self._dispatcher.served))

    def clear(self) -> None:
        self._rules.clear()

    def end_test(self) -> None:
        """Cleans up at the end of a test: removes the injected faults, and closes each connection on which a request is
        still delayed.

        Those requests could otherwise affect the next test.
        """
        self.clear()
        self._test_ended.set_result(None)
        self._test_ended = asyncio.get_running_loop().create_future()

    def cut_off_clients(self, is_cut_off: bool) -> None:
        if is_cut_off and self._reconnected is None:
            self._reconnected = asyncio.get_running_loop().create_future()
        elif not is_cut_off and self._reconnected is not None:
            self._reconnected.set_result(None)
            self._reconnected = None

    def start(self, frame: Frame, connection: Connection) -> Outcome:
        """Dispatches a request with the injected faults applied.

        A test node calls this instead of `Dispatcher.start`.
        """
        if connection.listener_name == self._own_listener:
            return self._dispatcher.start(frame, connection)
        if self._reconnected is not None:
            return self._start_later(bytes(frame), connection)
        return self._hold_back(self._start(frame, connection))

    async def _start_later(self, frame: bytes, connection: Connection) -> Parts | Parked | None:
        while self._reconnected is not None:
            await asyncio.wait((self._reconnected,))
        return await _result(self.start(frame, connection))

    def _start(self, frame: Frame, connection: Connection, *, was_delayed: bool = False) -> Outcome:
        rule = self._rule_for(frame, was_delayed) if self._rules else None
        if rule is None:
            return self._dispatcher.start(frame, connection)
        if rule.left is not None:
            rule.left -= 1
        if rule.code is not None:
            return self._refusing_dispatcher(rule.api_key, rule.code).start(frame, connection)
        if rule.fault.disconnects:
            return _drop_response(self._dispatcher.start(frame, connection)) if rule.fault.is_late else _hang_up()
        return self._delay(rule.fault.delay_s, bytes(frame), connection, self._test_ended)

    def _rule_for(self, frame: Frame, was_delayed: bool) -> _Rule | None:
        if len(frame) < _HEADER.size:
            return None
        api_key, _, _, size = _HEADER.unpack_from(frame)
        client_id = bytes(frame[_HEADER.size : _HEADER.size + max(size, 0)]).decode(errors="replace")
        rules = (rule for rule in self._rules if not (was_delayed and rule.is_delay))
        return next((rule for rule in rules if rule.takes(api_key, client_id)), None)

    async def _delay(
        self, delay_s: float, frame: bytes, connection: Connection, test_ended: asyncio.Future[None]
    ) -> Parts | Parked | None:
        await asyncio.wait((test_ended,), timeout=delay_s)
        if test_ended.done():
            _hang_up()
        return await _result(self._start(frame, connection, was_delayed=True))

    def _refusing_dispatcher(self, api_key: int, code: ErrorCode) -> Dispatcher:
        """Returns a dispatcher that answers every request of one API with the error `code`."""
        dispatcher = self._refusing.get((api_key, code))
        if dispatcher is None:
            dispatcher = self._refusing[api_key, code] = Dispatcher(self._services)
            served = dispatcher.served[api_key]
            served.load()

            def refuse(request: Any, context: Any) -> NoReturn:
                raise ApiError(code, "a test injected this fault")

            served.handle, served.handle_fast_path = refuse, None
        return dispatcher

    def _hold_back(self, outcome: Outcome) -> Outcome:
        """Delays a pending response while a simulated network partition separates the node from its clients."""
        if outcome is None or isinstance(outcome, list | Parked):
            return self._hold(outcome)
        return self._hold_later(outcome)

    async def _hold_later(self, request: Unfinished) -> Parts | Parked | None:
        return self._hold(await request)

    def _hold(self, response: Parts | Parked | None) -> Parts | Parked | None:
        if isinstance(response, Parked):
            finish = response.finish
            response.finish = lambda done: self._hold(finish(done))
        elif response is not None and self._reconnected is not None:
            return Parked(self._reconnected, lambda _: self._hold(response), cancel_on_disconnect=False)
        return response


async def _result(outcome: Outcome) -> Parts | Parked | None:
    return outcome if outcome is None or isinstance(outcome, list | Parked) else await outcome


def _hang_up() -> NoReturn:
    raise CloseConnectionError("a test injected this fault")


async def _drop_response(outcome: Outcome) -> Parked | None:
    """Lets a request take effect, and closes the connection instead of responding."""
    response = await _result(outcome)
    if not isinstance(response, Parked):
        _hang_up()
    response.finish = lambda done: _hang_up()
    return response


def _api_key(text: str, served: Mapping[int, ServedApi]) -> int:
    names = {APIS[key].name: key for key in served}
    by_name = {name.lower(): key for name, key in names.items()}
    key = int(text) if text.isdigit() else by_name.get(text.lower(), -1)
    if key not in served:
        raise UnknownNameError(f"there is no API {text}; there are {', '.join(names)}")
    return key


def _error_code(text: str) -> ErrorCode:
    try:
        return ErrorCode(int(text)) if text.lstrip("-").isdigit() else ErrorCode[text.upper()]
    except (KeyError, ValueError):
        raise UnknownNameError(f"there is no error code {text}; NOT_LEADER_OR_FOLLOWER, or 6, would be one") from None
