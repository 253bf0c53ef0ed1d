"""The user behind a request, with the clients, producers and registry that work under this user's login."""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from hashlib import sha256
from typing import Any, Final, NamedTuple, TypeVar

import msgspec
from starlette.concurrency import run_in_threadpool

from client.client import Client
from client.producer import NewRecord, Outcome, Producer
from client.schemas.access import access_of
from client.schemas.cache import Cache
from client.schemas.registry import Registry
from client.settings import Settings
from gateway.http.api import ApiError, Request, decode_json
from gateway.http.authentication import HeaderAuthenticator
from gateway.http.clients import ClientPool
from gateway.http.logins import AuthenticatedUser, Logins
from gateway.http.service import ServiceConfig
from gateway.rest.errors import BAD_REQUEST, SERIALIZATION_FAILED
from gateway.rest.settings import ProxySettings
from gateway.rest.subjects import Subjects
from protocol.message import EncodeError

T = TypeVar("T")

CALLERS_MAX: Final = 100
"""The most logins that keep their producers and cached schemas. Others start over at their next request."""
REGISTRY_S: Final = 30.0
ADVERTISING: Final = ("advertised.listeners", "host.name")
OPAQUE: Final = "token"
"""The name of every user whose token has no subject."""


class _Kept(NamedTuple):
    producers: deque[Producer]
    """The idle producers: at most as many as the clients that a user can borrow at once."""
    subjects: Subjects | None


class Caller:
    def __init__(self, owner: str, user: AuthenticatedUser, kept: _Kept, settings: ProxySettings) -> None:
        self.owner = owner
        """The same for all requests of a user, also after a new password or token."""
        self.user = user
        self._kept = kept
        self._settings = settings

    @property
    def subjects(self) -> Subjects:
        """Raises ApiError if the proxy has no registry."""
        if self._kept.subjects is None:
            raise ApiError(SERIALIZATION_FAILED, "The proxy has no Schema Registry: set schema.registry.url")
        return self._kept.subjects

    @contextmanager
    def client(self) -> Iterator[Client]:
        """Lends a client with the caller's login. Raises ClientError if none comes free."""
        with self.user.clients.lend() as client:
            try:
                yield client
                return
            except ApiError as error:
                refusal = error  # The client is still good, and the pool would close it.
            except EncodeError as error:
                refusal = ApiError(BAD_REQUEST, f"A name or a number does not fit Kafka's protocol: {error}")
        raise refusal

    def write(self, client: Client, topic: str, records: Sequence[NewRecord]) -> list[Outcome]:
        """Does as `Producer.write`."""
        try:
            producer = self._kept.producers.pop()
        except IndexError:
            producer = Producer(self._settings.compression)
        outcomes = producer.write(client, topic, records)
        self._kept.producers.append(producer)
        return outcomes


class Body(msgspec.Struct, forbid_unknown_fields=True):
    """A part of a request. A misspelt field is refused, because its default could commit or delete records."""


class Call(NamedTuple):
    """A request for a handler that blocks."""

    request: Request
    caller: Caller
    client: Client
    body: bytes
    base_url: str

    def json(self, kind: type[T]) -> T:
        return decode_json(self.body, kind)

    def name(self, name: str) -> str:
        return self.request.names[name]


class Callers:
    def __init__(self, config: ServiceConfig, settings: ProxySettings) -> None:
        """Raises ClientError for bad properties."""
        own = _with_timeout(config.settings, settings.cluster_timeout_ms / 1000)
        self._settings = settings
        self._url = config.url
        self._is_url_fixed = any(config.properties.get(key, "").strip() for key in ADVERTISING)
        self._access = access_of(config.properties)
        self._anyone = AuthenticatedUser("", own, ClientPool(lambda: Client(config.addresses, own)))
        self._authenticator = HeaderAuthenticator(Logins(config.addresses, own)) if config.has_logins else None
        self._kept: Cache[str, _Kept] = Cache(CALLERS_MAX)

    async def of(self, request: Request) -> Caller:
        """Raises ApiError without a good login, where one is needed."""
        if self._authenticator is None:
            return Caller("", self._anyone, self._kept_for("", None), self._settings)
        user = await self._authenticator.of(request)
        header = request.header("authorization").strip()
        key = sha256(header.encode()).hexdigest()
        # A token's subject need not be the user of the same name.
        owner = key if user.name == OPAQUE else f"{header.partition(' ')[0].lower()} {user.name}"
        return Caller(owner, user, self._kept_for(key, header), self._settings)

    def blocking(self, handler: Callable[[Call], Any]) -> Callable[[Request], Awaitable[Any]]:
        """Returns a handler that runs this one on a thread, with a client of the caller."""

        def run(request: Request, caller: Caller, body: bytes) -> Any:
            with caller.client() as client:
                return handler(Call(request, caller, client, body, self.base_url(request)))

        async def handle(request: Request) -> Any:
            caller = await self.of(request)
            return await run_in_threadpool(run, request, caller, await request.body())

        return handle

    def base_url(self, request: Request) -> str:
        """Returns the address at which the caller reaches the proxy, unless the properties name one."""
        host = request.header("host")
        return f"{request.scope['scheme']}://{host}" if host and not self._is_url_fixed else self._url

    def close(self) -> None:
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


def _with_timeout(settings: Settings, timeout_s: float) -> Settings:
    return settings._replace(
        request_timeout_s=min(settings.request_timeout_s, timeout_s),
        api_timeout_s=timeout_s,
        contact_timeout_s=timeout_s,
    )
