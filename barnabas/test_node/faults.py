"""Fault injection between the node and its clients.

Every client request passes through here before dispatch. Other nodes and the test API use a separate listener, which
has no faults.

A fault fails a request, delays it, or closes its connection. A test can also cut the node off from its clients.
Requests and pending responses then wait until the node is reconnected, as if TCP kept retransmitting them.

Details that matter to a test:

- If several faults match a request, the one that was added first applies. After a delay, another fault can still fail
  the request or close its connection.
- A fault for a group, topic or partition fails only that part of a request (`fault_scope.py`). A delay or a closed
  connection affects the whole request.
- In a cluster, each node counts separately how many `times` a fault has applied.
- Clearing the faults does not shorten a delay that has begun. If a request is still delayed at the end of the test, its
  connection is closed.
- A fault may be added while a node is paused or down. The node receives the fault when it runs again, before `resume`
  or `start` returns. A client that was waiting for the node may be served before the fault arrives.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path
from typing import Any, Final, NoReturn

from barnabas.test_node.activity import Activity
from barnabas.test_node.errors import InvalidRequestError
from barnabas.test_node.interception import ClientRequest, on_response
from barnabas.testing.errors import describe_missing
from barnabas.testing.messages import Fault
from broker.api.dispatch import Dispatcher, ServedApi
from broker.api.handlers.context import NodeServices
from broker.network.server.connection import Connection
from broker.network.server.outcome import CloseConnectionError, Frame, Outcome, Parked, Parts
from protocol.apis import APIS, FETCH
from protocol.errors import ApiError, ErrorCode

MESSAGE: Final = "a test injected this fault"


class _Rule:
    def __init__(self, fault: Fault, served: Mapping[int, ServedApi], services: NodeServices, directory: Path) -> None:
        self.fault = fault
        self.api_key = _api_key(fault.api, served)
        self.code = _error_code(fault.error) if fault.error else None
        self.is_delay = self.code is None and not fault.disconnects
        self.scope = None
        if (fault.group, fault.topic, fault.partition) != (None, None, None):
            from barnabas.test_node.fault_scope import Scope  # Few tests need it, and every start would pay for it.

            self.scope = Scope(fault, self.api_key, services)
        self._services = services
        self._left = fault.times
        self._hits_file = directory / fault.hits_file

    def takes(self, request: ClientRequest) -> bool:
        return (
            self.api_key == request.api_key
            and self.fault.client_id in (None, request.client_id)
            and self._left != 0
            and (self.scope is None or self.scope.matches(request.body, request.version))
        )

    def count_hit(self) -> None:
        if self._left is not None:
            self._left -= 1
        with self._hits_file.open("ab") as file:
            file.write(b".")

    @cached_property
    def partial_dispatcher(self) -> Dispatcher:
        """A dispatcher that fails the part of each request that is in this rule's scope."""
        assert self.scope is not None and self.code is not None
        dispatcher = Dispatcher(self._services)
        served = dispatcher.served[self.api_key]
        served.handle = self.scope.fail_part(served.load(self._services.authorizer), self.code, MESSAGE)
        served.handle_fast_path = None
        return dispatcher


class Faults:
    def __init__(self, dispatcher: Dispatcher, services: NodeServices, own_listener: str, directory: Path) -> None:
        """Wraps the dispatcher with fault injection. Requests on the listener `own_listener` are never affected by
        faults. Hits are counted in files in `directory`.
        """
        self._dispatcher = dispatcher
        self._services = services
        self._own_listener = own_listener
        self._directory = directory
        self.activity = Activity(services)
        self._rules: list[_Rule] = []
        self._refusing: dict[tuple[int, ErrorCode], Dispatcher] = {}
        self._reconnected: asyncio.Future[None] | None = None
        """A future that completes when the simulated network partition between this node and its clients ends.

        None if there is no such partition.
        """
        self._test_ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def add(self, fault: Fault) -> None:
        """Adds a fault. Raises InvalidRequestError if its API, error code or scope is invalid."""
        self._rules.append(_Rule(fault, self._dispatcher.served, self._services, self._directory))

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
        return on_response(self._start(frame, connection), self._hold_back)

    async def _start_later(self, frame: bytes, connection: Connection) -> Parts | Parked | None:
        while self._reconnected is not None:
            await asyncio.wait((self._reconnected,))
        return await _result(self.start(frame, connection))

    def _start(self, frame: Frame, connection: Connection, *, was_delayed: bool = False) -> Outcome:
        request = ClientRequest(frame, connection, self._dispatcher.served)
        rule = next((each for each in self._rules if not (was_delayed and each.is_delay) and each.takes(request)), None)
        is_refused = self.activity.is_commit_of_expired_member(request)

        def dispatch() -> Outcome:
            if is_refused:
                return self._refusing_dispatcher(request.api_key, ErrorCode.UNKNOWN_MEMBER_ID).start(frame, connection)
            return self.activity.watch(request, lambda: self._dispatcher.start(frame, connection))

        if rule is None:
            return dispatch()
        rule.count_hit()
        if rule.code is not None:
            if is_refused or rule.scope is None or rule.scope.is_whole_request(request.version):
                return self._refusing_dispatcher(rule.api_key, rule.code).start(frame, connection)
            if rule.api_key == FETCH:
                self.activity.note_fetch(request, fails=rule.scope.covers)
            return rule.partial_dispatcher.start(frame, connection)
        if rule.fault.disconnects:
            return _drop_response(dispatch()) if rule.fault.is_late else _hang_up()
        return self._delay(rule.fault.delay_s, bytes(frame), connection, self._test_ended)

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
                raise ApiError(code, MESSAGE)

            served.handle, served.handle_fast_path = refuse, None
        return dispatcher

    def _hold_back(self, response: Parts) -> Parts | Parked:
        """Delays a response while a simulated network partition separates the node from its clients."""
        if self._reconnected is None:
            return response
        return Parked(self._reconnected, lambda _: self._hold_back(response), cancel_on_disconnect=False)


async def _result(outcome: Outcome) -> Parts | Parked | None:
    return outcome if outcome is None or isinstance(outcome, list | Parked) else await outcome


def _hang_up() -> NoReturn:
    raise CloseConnectionError(MESSAGE)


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
        raise InvalidRequestError(f"{describe_missing('API', text, list(names))}; there are {', '.join(names)}")
    return key


def _error_code(text: str) -> ErrorCode:
    try:
        return ErrorCode(int(text)) if text.lstrip("-").isdigit() else ErrorCode[text.upper()]
    except KeyError, ValueError:
        missing = describe_missing("error code", text, list(ErrorCode.__members__))
        raise InvalidRequestError(f"{missing}; NOT_LEADER_OR_FOLLOWER, or 6, would be one") from None
