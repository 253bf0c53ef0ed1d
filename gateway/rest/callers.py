"""Identifies the user who sent a REST request. Provides Kafka clients, producers and registry access for that user."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager
from hashlib import sha256
from typing import Any, Final, NamedTuple

import msgspec

from client.client import Client
from client.connection import Connection
from client.producer import NewRecord, Outcome, Producer
from client.schemas.access import access_of
from client.schemas.cache import Cache
from client.schemas.registry import Registry
from client.settings import Settings
from gateway.http.api import ApiError, Request, decode_json
from gateway.http.authentication import HeaderAuthenticator
from gateway.http.clients import ClientPool
from gateway.http.executor import KeyedExecutor
from gateway.http.logins import AuthenticatedUser, Logins
from gateway.http.service import ServiceConfig
from gateway.rest.errors import BAD_REQUEST, SERIALIZATION_FAILED
from gateway.rest.formats import compact, normalize
from gateway.rest.json_keys import JsonKeys
from gateway.rest.settings import ProxySettings
from gateway.rest.subjects import Subjects
from protocol.message import EncodeError

CALLERS_MAX: Final = 100
"""The maximum number of logins whose producers and schemas are cached.

If a login is evicted from the cache, its next request starts with new producers and no cached schemas.
"""
THREADS_MAX: Final = 256
"""The size of each of the proxy's two thread pools: one for Kafka requests, and one for Schema Registry requests."""
THREADS_PER_KEY: Final = 16
ON_LOOP_S: Final = 0.5
"""How long a produce request waits on the event loop for the broker's response.

After that, a worker thread continues the wait.
"""
REGISTRY_S: Final = 30.0
ADVERTISING: Final = ("advertised.listeners", "host.name")
OPAQUE: Final = "token"
"""The user name that is shown for a bearer token without a subject claim."""


class _Kept(NamedTuple):
    producers: deque[Producer]
    """The user's idle producers.

    Their number is bounded, because one user can run only a limited number of writes at once.
    """
    subjects: Subjects | None


class _Executors(NamedTuple):
    """Separate thread pools for cluster and registry work, so that a slow registry delays no other requests."""

    cluster: KeyedExecutor
    registry: KeyedExecutor


class Caller:
    def __init__(
        self,
        owner: str,
        user: AuthenticatedUser,
        kept: _Kept,
        settings: ProxySettings,
        executors: _Executors,
        keys: JsonKeys,
    ) -> None:
        self._keys = keys
        self._executors = executors
        self.owner = owner
        """An identifier of the user, which stays the same if the user's password or token changes."""
        self.user = user
        self._kept = kept
        self._settings = settings

    @property
    def subjects(self) -> Subjects:
        """This user's access to the Schema Registry. Raises ApiError if no registry is configured."""
        if self._kept.subjects is None:
            raise ApiError(SERIALIZATION_FAILED, "The proxy has no Schema Registry: set schema.registry.url")
        return self._kept.subjects

    async def prepare_json_keys(self) -> None:
        """Must precede `json_writer`. Raises ClientError."""

        def ask() -> None:
            with self.client() as client:
                self._keys.ask_cluster(client)

        if self._keys.are_normalized is None:
            await self.run("JSON keys", ask)

    def json_writer(self, part: str) -> Callable[[msgspec.Raw], bytes]:
        """Returns the function that serializes a JSON key or value into a record's bytes.

        `part` is "key" or "value".
        """
        assert self._keys.are_normalized is not None
        return normalize if part == "key" and self._keys.are_normalized else compact

    async def run[T](self, key: Hashable, work: Callable[[], T], *, uses_registry: bool = False) -> T:
        """Runs blocking work on a thread.

        Each user can run only a limited number of tasks with the same `key` at once. Raises BusyError if the work has
        to wait too long before it can start.
        """
        executor = self._executors.registry if uses_registry else self._executors.cluster
        return await executor.run(key, work, self.owner)

    @contextmanager
    def client(self, *, is_for_writing: bool = False) -> Iterator[Client]:
        """Lends a Kafka client that is logged in as the user of this request.

        This method does not limit how many clients are in use. So call it only inside a task that runs in an executor.
        The executor limits the number of running tasks, and thereby the number of clients.
        """
        with self.user.clients.lend_without_limit(is_for_writing=is_for_writing) as client:
            try:
                yield client
                return
            except ApiError as error:
                refusal = error  # The client is still good, and the pool would close it.
            except EncodeError as error:
                refusal = ApiError(BAD_REQUEST, f"A name or a number does not fit Kafka's protocol: {error}")
        raise refusal

    async def write(self, topic: str, records: Sequence[NewRecord]) -> list[Outcome]:
        """Produces records to a topic as the caller, and returns an outcome for each, like `Producer.write`."""
        return await self._executors.cluster.admit(("write", topic), lambda: self._write(topic, records), self.owner)

    async def _write(self, topic: str, records: Sequence[NewRecord]) -> list[Outcome]:
        """Produces records to a topic, and returns an outcome for each.

        A small write stays on the event loop if the broker acknowledges it quickly. Handing the write to a thread would
        double its CPU time.
        """
        producers, on_thread = self._kept.producers, self._executors.cluster.on_thread
        producer = producers.pop() if producers else Producer(self._settings.compression)
        with self.client(is_for_writing=True) as client:
            pending = producer.begin(client, topic, records)
            if pending is None:
                outcomes = await on_thread(lambda: producer.write(client, topic, records))
            else:
                received = producer.receive(client, pending) if await _is_readable(pending.connection) else None
                if received is None:
                    outcomes = await on_thread(lambda: producer.resume(client, pending))
                else:
                    outcomes = received
        producers.append(producer)
        return outcomes


class Body(msgspec.Struct, forbid_unknown_fields=True):
    """The base class of request bodies.

    Unknown fields are rejected, because a request with a misspelt field could otherwise commit offsets or delete
    records by mistake.
    """


class Call(NamedTuple):
    """The argument of a blocking REST handler: the request, its body, the user who sent it, and a Kafka client."""

    request: Request
    caller: Caller
    client: Client
    body: bytes
    base_url: str

    def json[T](self, kind: type[T]) -> T:
        return decode_json(self.body, kind)

    def name(self, name: str) -> str:
        return self.request.names[name]


class Callers:
    def __init__(self, config: ServiceConfig, settings: ProxySettings) -> None:
        """Prepares the proxy's authentication and thread pools. Raises ClientError for invalid properties."""
        own = _with_timeout(config.settings, settings.cluster_timeout_ms / 1000)
        self._settings = settings
        self._keys = JsonKeys(settings.normalizes_keys)
        self._url = config.url
        self._is_url_fixed = any(config.properties.get(key, "").strip() for key in ADVERTISING)
        self._access = access_of(config.properties)
        self._anyone = AuthenticatedUser("", own, ClientPool(lambda: Client(config.addresses, own)))
        self._authenticator = HeaderAuthenticator(Logins(config.addresses, own)) if config.has_logins else None
        self._kept: Cache[str, _Kept] = Cache(CALLERS_MAX)
        self._executors = _Executors(
            KeyedExecutor("rest", THREADS_MAX, THREADS_PER_KEY),
            KeyedExecutor("rest-schemas", THREADS_MAX, THREADS_PER_KEY),
        )

    async def of(self, request: Request) -> Caller:
        """Returns the user who sent a request. Raises ApiError if a required login is missing or invalid."""
        if self._authenticator is None:
            return Caller("", self._anyone, self._kept_for("", None), self._settings, self._executors, self._keys)
        user = await self._authenticator.of(request)
        header = request.header("authorization").strip()
        key = sha256(header.encode()).hexdigest()
        # A token's subject need not be the user of the same name.
        owner = key if user.name == OPAQUE else f"{header.partition(' ')[0].lower()} {user.name}"
        return Caller(owner, user, self._kept_for(key, header), self._settings, self._executors, self._keys)

    def blocking(self, handler: Callable[[Call], Any]) -> Callable[[Request], Awaitable[Any]]:
        """Wraps a blocking handler, so that it runs on a thread. The handler gets a Kafka client that is logged in as
        the request's user.
        """

        def run(request: Request, caller: Caller, body: bytes) -> Any:
            with caller.client() as client:
                return handler(Call(request, caller, client, body, self.base_url(request)))

        async def handle(request: Request) -> Any:
            caller, body = await self.of(request), await request.body()
            return await caller.run((request.method, *request.path), lambda: run(request, caller, body))

        return handle

    def base_url(self, request: Request) -> str:
        """Returns the proxy's base URL. If none is configured, the URL is built from the request's Host header."""
        host = request.header("host")
        return f"{request.scope['scheme']}://{host}" if host and not self._is_url_fixed else self._url

    def close(self) -> None:
        for executor in self._executors:
            executor.close()
        self._anyone.clients.close()
        if self._authenticator is not None:
            self._authenticator.close()
        for kept in self._kept.values():
            if kept.subjects is not None:
                kept.subjects.serde.registry.close()

    def _kept_for(self, key: str, authorization: str | None) -> _Kept:
        kept = self._kept.get(key)
        if kept is None:
            url = self._settings.registry_url
            access = self._access if authorization is None else self._access.logged_in(authorization)
            subjects = None if url is None else Subjects(Registry(url, access, REGISTRY_S))
            kept = self._kept.put(key, _Kept(deque(), subjects))
        return kept


async def _is_readable(connection: Connection) -> bool:
    loop, descriptor = asyncio.get_running_loop(), connection.fileno()
    is_readable: asyncio.Future[bool] = loop.create_future()

    def end(outcome: bool) -> None:
        if not is_readable.done():
            is_readable.set_result(outcome)

    timer = loop.call_later(ON_LOOP_S, end, False)
    loop.add_reader(descriptor, end, True)
    try:
        return await is_readable
    finally:
        timer.cancel()
        loop.remove_reader(descriptor)


def _with_timeout(settings: Settings, timeout_s: float) -> Settings:
    return settings._replace(
        request_timeout_s=min(settings.request_timeout_s, timeout_s),
        api_timeout_s=timeout_s,
        contact_timeout_s=timeout_s,
    )
