"""Authenticates gateway users as Kafka users, so that the cluster's ACLs apply to their requests.

The gateway checks no password itself: a login is valid if a broker accepts it. While a login is in use, it is checked
again every few seconds. So deleting a user or changing a password takes effect within that time. Rejections are never
cached.
"""

from __future__ import annotations

import base64
import hmac
import re
import secrets
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

import msgspec

from client.addresses import Address
from client.client import Client
from client.errors import ClientError, LoginRefusedError, UnreachableError
from client.settings import Settings
from credentials.exchange import BearerClient, PlainClient, ScramClient, ScramLogin
from credentials.outgoing import OVER_SASL
from credentials.sasl_login import NewClient
from gateway.http.clients import ClientPool
from protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from protocol.sasl import scram

USERS_MAX: Final = 500
"""The maximum number of cached logins.

When the cache is full, the least recently used login is evicted. That user's next request is authenticated again.
"""
GOOD_S: Final = 60.0
"""How long the Kafka clients of a logged-in user are cached.

The cluster's list of SASL mechanisms is cached for the same time.
"""
RECHECK_S: Final = 5.0
"""How long a cached login is trusted before the gateway checks its credentials with the cluster again."""
LOGINS_MAX: Final = 8
"""The maximum number of concurrent login attempts."""
WAIT_S: Final = 10.0
SECRET_CHARACTERS_MAX: Final = 32 << 10
BEARER: Final = "OAUTHBEARER"
WITH_PASSWORD: Final = ("SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN")
"""The SASL mechanisms for passwords, in the order tried. PLAIN is last, because it sends the password itself."""
_TOKEN: Final = re.compile(r"[\w.~+/-]+=*", re.ASCII)  # RFC 6750


@dataclass(frozen=True)
class Password:
    user: str
    password: str = field(repr=False)


@dataclass(frozen=True)
class Token:
    text: str = field(repr=False)


Credentials = Password | Token


class AuthenticatedUser(NamedTuple):
    name: str
    """The user's name or the token's subject, for display only: the cluster determines the principal."""
    settings: Settings
    """The client settings with this user's credentials."""
    clients: ClientPool


class _Login(NamedTuple):
    """A SASL `Login` with fixed credentials. Unlike a login that must first fetch a token, it is always ready."""

    client: NewClient
    is_ready: bool = True


@dataclass
class _CachedLogin:
    user: AuthenticatedUser
    until_s: float
    checked_s: float

    def is_recent(self, now_s: float) -> bool:
        return now_s < self.checked_s + RECHECK_S


class Logins:
    def __init__(
        self, addresses: Sequence[Address], settings: Settings, clock: Callable[[], float] = time.monotonic
    ) -> None:
        """Prepares to check logins against a Kafka cluster.

        `settings` give the security protocol, the trust store and the timeouts. Any credentials in `settings` are
        ignored.
        """
        self._addresses = addresses
        self._settings = settings
        self._clock = clock
        self._salt = secrets.token_bytes()
        self._lock = threading.Lock()
        self._free = threading.BoundedSemaphore(LOGINS_MAX)
        self._known: OrderedDict[bytes, _CachedLogin] = OrderedDict()
        self._expiry: threading.Timer | None = None
        self._mechanisms: tuple[float, Sequence[str]] | None = None

    def authenticate(self, credentials: Credentials) -> AuthenticatedUser:
        """Returns the user with these credentials. Blocks while the cluster checks them.

        Raises LoginRefusedError for wrong credentials, and another ClientError if the cluster is unavailable.
        """
        _check(credentials)
        key = hmac.digest(self._salt, msgspec.json.encode(credentials), "sha256")
        known = self._recall(key)
        if known is not None and known.is_recent(self._clock()):
            return known.user
        if not self._free.acquire(timeout=WAIT_S):
            raise UnreachableError(f"{LOGINS_MAX} other logins are in progress: try again in a moment")
        try:
            known = self._recall(key)
            if known is not None and self._is_still_valid(key, known):
                return known.user
            return self._remember(key, self._log_in(credentials))
        finally:
            self._free.release()

    def mechanisms(self) -> Sequence[str]:
        """Returns the SASL mechanisms that the cluster offers. Raises ClientError."""
        protocol = self._settings.security.protocol
        if protocol not in OVER_SASL:
            raise ClientError(f"The cluster takes no logins with security.protocol={protocol}")
        known = self._mechanisms
        if known is None or known[0] <= self._clock():
            with Client(self._addresses, self._settings_with(None)) as client:
                # A broker responds to an unknown mechanism with its enabled ones.
                response = client.ask(SaslHandshakeRequest(mechanism=""), SaslHandshakeResponse)
            known = self._mechanisms = (self._clock() + GOOD_S, response.mechanisms)
        return known[1]

    def close(self) -> None:
        with self._lock:
            known, self._known = self._known, OrderedDict()
        for each in known.values():
            each.user.clients.close()

    def _is_still_valid(self, key: bytes, known: _CachedLogin) -> bool:
        """Whether a cached login is still valid.

        A login that was checked recently counts as valid. Otherwise the method logs in to the cluster again. If the
        cluster rejects the credentials, the login is evicted from the cache. Raises ClientError if the cluster is
        unavailable.
        """
        if known.is_recent(self._clock()):
            return True
        try:
            known.user.clients.check_login()
        except LoginRefusedError:
            with self._lock:
                self._known.pop(key, known).user.clients.close()
            return False
        known.checked_s = self._clock()
        return True

    def _recall(self, key: bytes) -> _CachedLogin | None:
        with self._lock:
            self._drop_expired()
            if key not in self._known:
                return None
            self._known.move_to_end(key)
            return self._known[key]

    def _remember(self, key: bytes, user: AuthenticatedUser) -> AuthenticatedUser:
        with self._lock:
            # Another request with the same credentials may have been quicker.
            known = self._known.setdefault(key, _CachedLogin(user, self._clock() + GOOD_S, self._clock()))
            if len(self._known) > USERS_MAX:
                self._known.popitem(last=False)[1].user.clients.close()
            self._schedule_expiry()
            return known.user

    def _drop_expired(self) -> None:
        now_s = self._clock()
        for old in [old for old, each in self._known.items() if each.until_s <= now_s]:
            self._known.pop(old).user.clients.close()

    def _schedule_expiry(self) -> None:
        """Without this, a user would be listed as connected long after its last HTTP request."""
        if self._known and self._expiry is None:
            self._expiry = threading.Timer(RECHECK_S, self._on_expiry)
            self._expiry.daemon = True
            self._expiry.start()

    def _on_expiry(self) -> None:
        with self._lock:
            self._expiry = None
            self._drop_expired()
            self._schedule_expiry()

    def _log_in(self, credentials: Credentials) -> AuthenticatedUser:
        offered = self.mechanisms()
        is_token = isinstance(credentials, Token)
        usable = [each for each in ((BEARER,) if is_token else WITH_PASSWORD) if each in offered]
        if not usable:
            kind = "token" if is_token else "password"
            raise LoginRefusedError(
                f"The cluster takes no {kind}: its SASL mechanisms are {', '.join(offered) or 'none'}"
            )
        for mechanism in usable:
            settings = self._settings_with(_Login(_exchanges(mechanism, credentials)))
            try:
                with Client(self._addresses, settings) as client:
                    client.view()
            except LoginRefusedError:
                continue  # A user may have a password for one mechanism only.
            return self._user_with(_name_of(credentials), settings)
        raise LoginRefusedError(f"The cluster does not accept this {'token' if is_token else 'user name and password'}")

    def _user_with(self, name: str, settings: Settings) -> AuthenticatedUser:
        return AuthenticatedUser(name, settings, ClientPool(lambda: Client(self._addresses, settings), self._clock))

    def _settings_with(self, login: _Login | None) -> Settings:
        return self._settings._replace(security=self._settings.security.with_login(login))


def _check(credentials: Credentials) -> None:
    """Raises LoginRefusedError for credentials that are empty, too long, or cannot be sent in a SASL message."""
    if isinstance(credentials, Token):
        if len(credentials.text) > SECRET_CHARACTERS_MAX or not _TOKEN.fullmatch(credentials.text):
            raise LoginRefusedError("The token is empty, too long, or has characters that no bearer token has")
        return
    if not credentials.user or not credentials.password:
        raise LoginRefusedError("A login needs a user name and a password")
    both = credentials.user + credentials.password
    if len(both) > SECRET_CHARACTERS_MAX or re.search("[\0\ud800-\udfff]", both):
        raise LoginRefusedError("The user name or the password is too long, or is not text")


def _exchanges(mechanism: str, credentials: Credentials) -> NewClient:
    if isinstance(credentials, Token):
        return lambda host: BearerClient(credentials.text, {})
    if mechanism == "PLAIN":
        return lambda host: PlainClient(credentials.user, credentials.password)
    login = ScramLogin(scram.MECHANISMS[mechanism], credentials.user, credentials.password)
    return lambda host: ScramClient(login, scram.as_text(secrets.token_bytes(16)))


def _name_of(credentials: Credentials) -> str:
    if isinstance(credentials, Password):
        return credentials.user
    try:
        claims = msgspec.json.decode(base64.urlsafe_b64decode(credentials.text.split(".")[1] + "=="))
        return str(claims["sub"])
    except ValueError, LookupError, TypeError, msgspec.DecodeError:
        return "token"  # It is no JWT, and only the cluster can read it.
