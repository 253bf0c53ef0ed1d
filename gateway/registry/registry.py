"""A running schema registry.

Each API endpoint has an `ExecutionMode`, which decides where its requests are handled. Fast lookups run on the event
loop, and schemas are parsed on worker threads. Changes run on the writer thread of the leader registry. The other
registries forward changes to the leader.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from string import punctuation
from typing import Any, Final
from urllib.parse import quote

from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError
from config.services import REGISTRY_CLIENT_ID
from gateway.http.api import NO_CONTENT, ApiError, Request, decode_json
from gateway.http.executor import BusyError, KeyedExecutor
from gateway.http.service import ServiceConfig
from gateway.registry.audit import log_change, read_claimed_name
from gateway.registry.calls.call import TAKES_NEW_FIELDS, Call, takes_new_fields
from gateway.registry.calls.table import ExecutionMode, Route
from gateway.registry.cluster.election import Election
from gateway.registry.cluster.election_protocol import Identity, identity_at
from gateway.registry.cluster.forwarding import FORWARDED, ForwardedRequest, Forwarder
from gateway.registry.cluster.freshness import WAIT_S, Freshness
from gateway.registry.cluster.store import Store
from gateway.registry.cluster.topic import SchemasTopic
from gateway.registry.cluster.writer import NotLeaderError, Writer
from gateway.registry.options import Options
from gateway.registry.state import errors
from gateway.registry.state.records import Config, Outcome
from gateway.registry.state.state import State
from protocol.extensions.audit_call import CLAIMED_NAME_HEADER

WAITING_MAX: Final = 2000
"""The maximum number of waiting requests. A request may wait for a free thread, for the `_schemas` topic, or for a
leader registry."""
PARSERS: Final = 8
FORWARDERS: Final = 16
REQUEST_S: Final = 5.0
"""The timeout of one request to a broker."""
PAUSE_S: Final = 0.02
FORWARD_PAUSE_S: Final = 0.2
HEALTH_PATIENCE: Final = 0.75
"""How long a health check waits for a problem to go away, as a fraction of the request timeout.

The problem may be brief: the registries may be electing a leader, or this registry may be reconnecting to the cluster.
"""
_NO_LEADER_THERE: Final = (errors.FORWARDING_FAILED, errors.NO_LEADER)


class Registry:
    def __init__(self, config: ServiceConfig, options: Options) -> None:
        """Creates a registry without starting it. Raises ClientError."""
        self._config = config
        self._options = options
        self._timeout_s = options.timeout_ms / 1000
        own = identity_at(config.url, options.is_eligible)
        defaults = Config(
            compatibility_level=options.level,
            validate_new_schemas=None if options.validates_new_schemas else False,
            validate_fields=options.validates_fields or None,
        )
        self._new_state = partial(State, defaults)
        self._store = Store(self._topic(REQUEST_S), self._new_state, self._repair_soon)
        self._election = Election(own, options, self._connect, self._repair_soon)
        self._freshness = Freshness(self._topic(WAIT_S), self._store)
        self._written = self._topic(REQUEST_S)
        self._writer = Writer(self._written, self._store, self._election.is_leader)
        self._forwarder = Forwarder(own, config.properties)
        self._parsing = KeyedExecutor("registry-parser", PARSERS, 1, self._timeout_s)
        self._writing = ThreadPoolExecutor(1, "registry-writer")
        self._forwarding = KeyedExecutor("registry-forwarder", FORWARDERS, 2, self._timeout_s)
        self._waiting = 0
        self._is_started = False

    def start(self) -> None:
        """Creates the schemas topic if necessary, and joins the leader election group. Further calls do nothing."""
        if not self._is_started:
            self._is_started = True
            self._store.start()
            self._election.start()

    async def is_unused(self) -> bool:
        """Whether both hold: the registry has not been started, and the schemas topic does not exist yet.

        Raises ClientError.
        """

        def is_missing() -> bool:
            with closing(self._topic(REQUEST_S)) as topic:
                self._store.cluster_id, exists = topic.find()
                return not exists

        return not self._is_started and await asyncio.to_thread(is_missing)

    async def check_health(self) -> None:
        """Checks whether requests would work. The check does not start the registry.

        Raises ApiError or ClientError if they would fail.
        """
        if not self._is_started:
            await asyncio.to_thread(self._check_topic)
            return
        await self.loaded()
        until_s = time.monotonic() + self._timeout_s * HEALTH_PATIENCE
        while (problem := self._find_problem()) is not None:
            if time.monotonic() >= until_s:
                raise ApiError(errors.STORE_FAILED, problem)
            await asyncio.sleep(FORWARD_PAUSE_S)

    def _check_topic(self) -> None:
        with closing(self._topic(REQUEST_S)) as topic:
            topic.check_usable()

    def _find_problem(self) -> str | None:
        if (problem := self._store.problem) is not None:
            return f"The registry cannot read {self._options.topic}: {problem}"
        if self._options.is_eligible and self._election.leader() is None:
            return f"The registries have no leader: {self._election.problem}"
        return None

    async def answer_as_empty(self, row: Route, request: Request) -> Any:
        body = await request.body() if row.mode is ExecutionMode.PARSING else b""
        return await self._run_in_parser(lambda call: row.answer(Call(request, body, self._new_state())), request, body)

    def close(self) -> None:
        self._store.stop()
        if self._is_started:
            self._election.stop()
        self._freshness.close()
        self._writing.submit(self._written.close)
        self._writing.shutdown(wait=False)
        self._parsing.close()
        self._forwarding.close()

    @property
    def cluster_id(self) -> str | None:
        return self._store.cluster_id

    async def loaded(self) -> None:
        """Waits until the registry has finished its initial read of the schemas topic. Raises ApiError."""
        store = self._store
        if store.is_loaded:
            return
        until_s = time.monotonic() + self._timeout_s
        with self._count_waiting():
            while not store.is_loaded:
                if not _is_retriable(store.problem) or time.monotonic() >= until_s:
                    cause = store.problem or "it is still reading"
                    raise ApiError(errors.STORE_FAILED, f"The registry has not read {self._options.topic}: {cause}")
                await asyncio.sleep(PAUSE_S)

    async def answer(self, row: Route, request: Request, user: str) -> Any:
        """Handles an API request, and returns the response. Raises ApiError or ClientError.

        `row` is the request's entry in the table of routes. `row.mode` decides where the handler runs, such as on the
        event loop or on a thread.
        """
        if row.mode is not ExecutionMode.LASTING:
            with self._count_waiting():
                return await self._handle_fresh(row, request, user)
        try:
            return await self._read(row.answer, request)
        except ApiError as error:
            if error.code != errors.NO_SCHEMA or self._election.is_leader():
                raise
        with self._count_waiting():
            await self._freshness.ensure()
            return await self._read(row.answer, request)

    async def _handle_fresh(self, row: Route, request: Request, user: str) -> Any:
        body = b"" if row.mode is ExecutionMode.QUICK else await request.body()
        if not self._election.is_leader():
            await self._freshness.ensure()
        if row.mode is ExecutionMode.QUICK:
            return await self._read(row.answer, request)
        if row.mode is ExecutionMode.PARSING:
            return await self._run_in_parser(row.answer, request, body)
        known = None if row.shortcut is None else await self._run_in_parser(partial(self._prepare, row), request, body)
        return await self._change(row, request, body, user) if known is None else known

    def _prepare(self, row: Route, call: Call) -> Any:
        """Returns the response to a write request that would change nothing, or None if a write is needed.

        For example, registering an existing schema changes nothing.

        Before returning None, the leader registry does a dry run of the request. The dry run parses and compares the
        schemas, and caches the results. This keeps the slow work off the single writer thread.
        """
        assert row.shortcut is not None
        known = row.shortcut(call)
        if known is None and self._election.is_leader():
            with suppress(ApiError):
                row.answer(call)
        return known

    async def _read(self, answer: Callable[[Call], Any], request: Request) -> Any:
        if request.text("format"):
            return await self._run_in_parser(answer, request, b"")
        with self._store.read_lock:
            return answer(Call(request, b"", self._store.state))

    async def _run_in_parser(self, answer: Callable[[Call], Any], request: Request, body: bytes) -> Any:
        until_s = time.monotonic() + self._timeout_s

        def work() -> Any:
            if time.monotonic() > until_s:
                raise ApiError(errors.TIMED_OUT, "The registry is busy with other schemas: try again in a moment")
            with self._store.shared() as state:
                return answer(Call(request, body, state))

        return await _run(self._parsing, request, work)

    async def _change(self, row: Route, request: Request, body: bytes, user: str) -> Any:
        """Handles a write request. The leader registry makes the change, and a follower forwards it to the leader.

        While the registries are electing a leader, the request is retried.
        """
        until_s = time.monotonic() + self._timeout_s
        is_forwarded = request.header(FORWARDED).lower() == "true"
        failure: ApiError | None = None
        while time.monotonic() < until_s:
            leader = self._election.leader()
            if leader is self._election.own:
                with suppress(NotLeaderError):
                    return await self._write(row, request, body, user, until_s)
            elif is_forwarded:
                raise ApiError(errors.NO_LEADER, f"{self._election.own.url} is not the leader")
            elif leader is None:
                await asyncio.sleep(PAUSE_S)
            else:
                try:
                    return await self._forward(leader, request, body, until_s)
                except ApiError as error:
                    if error.code not in _NO_LEADER_THERE or (
                        error.code != errors.NO_LEADER and _is_once_only(request)
                    ):
                        raise
                    failure = error
                await asyncio.sleep(FORWARD_PAUSE_S)
        raise failure or ApiError(errors.NO_LEADER, f"Leader not known: {self._election.problem}")

    async def _write(self, row: Route, request: Request, body: bytes, user: str, until_s: float) -> Any:
        def decide(state: State) -> Outcome[Outcome[Any]]:
            outcome = row.answer(Call(request, body, state))
            return Outcome(outcome, outcome.changes)

        def write() -> Any:
            outcome = self._writer.write(decide, until_s)
            if outcome.changes:
                log_change(request, user, outcome.answer)
            return outcome.answer

        return await asyncio.wrap_future(self._writing.submit(write))

    async def _forward(self, leader: Identity, request: Request, body: bytes, until_s: float) -> Any:
        forwarded = _forwarded_request(request, body)

        def work() -> Any:
            # A leader that hangs has lost its place after one session.
            timeout_s = min(until_s - time.monotonic(), self._options.session_timeout_ms / 1000)
            if timeout_s <= 0:
                raise ApiError(errors.TIMED_OUT, "Other changes have kept the leader busy: try again in a moment")
            return self._forwarder.forward(leader, forwarded, timeout_s)

        answer = await _run(self._forwarding, request, work)
        return NO_CONTENT if answer is None else answer

    def _repair_soon(self) -> None:
        """Starts a background repair of `_schemas`, if this registry is the leader.

        The repair appends records that supersede the ones that this registry has rejected as invalid. If the repair
        fails, the writer thread tries again before it makes the next change.
        """
        with self._store.read_lock:
            has_repairs = bool(self._store.state.repairs())
        if has_repairs and self._election.is_leader():
            with suppress(RuntimeError):  # The registry is closing.
                self._writing.submit(
                    self._writer.write, lambda state: Outcome(None), time.monotonic() + self._timeout_s
                )

    @contextmanager
    def _count_waiting(self) -> Iterator[None]:
        if self._waiting >= WAITING_MAX:
            raise ApiError(errors.BUSY, f"{WAITING_MAX} other requests are waiting: try again in a moment")
        self._waiting += 1
        try:
            yield
        finally:
            self._waiting -= 1

    def _topic(self, request_s: float) -> SchemasTopic:
        return SchemasTopic(self._connect(request_s), self._options)

    def _connect(self, request_s: float) -> Client:
        api_s = max(request_s, self._timeout_s / 2)
        settings = self._config.settings._replace(
            client_id=REGISTRY_CLIENT_ID,
            request_timeout_s=request_s,
            api_timeout_s=api_s,
            contact_timeout_s=api_s,
            backoff_s=PAUSE_S,
        )
        return Client(self._config.addresses, settings)


async def _run(executor: KeyedExecutor, request: Request, work: Callable[[], Any]) -> Any:
    """Runs a request's work on a thread. Concurrency is limited separately for each HTTP method and path."""
    try:
        return await executor.run((request.method, request.scope["raw_path"]), work)
    except BusyError as error:
        raise ApiError(errors.TIMED_OUT, str(error)) from None


def _is_retriable(problem: ClientError | None) -> bool:
    """Whether an error may go away without an operator's help. Also True if `problem` is None.

    The result is False if an ACL is missing, the credentials are wrong, or the schemas topic is misconfigured.
    """
    return (
        problem is None
        or isinstance(problem, UnreachableError)
        or (isinstance(problem, RefusedError) and not problem.missing_permission)
    )


def _is_once_only(request: Request) -> bool:
    """Whether a request must not be retried.

    For example, repeating a DELETE of the version `latest` would delete a second version.
    """
    return request.method == "DELETE" and not request.names.get("version", "1").isdecimal()


def _forwarded_request(request: Request, body: bytes) -> ForwardedRequest:
    query = request.scope["query_string"]
    address = quote(request.scope["raw_path"] + (b"?" + query if query else b""), safe=punctuation)
    headers = {TAKES_NEW_FIELDS: "true"} if takes_new_fields(request) else {}
    if claimed_name := read_claimed_name(request):
        headers[CLAIMED_NAME_HEADER] = quote(claimed_name)
    return ForwardedRequest(
        request.method,
        address,
        None if request.method == "DELETE" else decode_json(body, object),
        request.header("authorization") or None,
        headers,
    )
