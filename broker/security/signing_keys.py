"""The public keys of a token issuer, from a periodically refreshed JSON Web Key Set (JWKS).

The set is loaded on a thread when the first token arrives. A token with an unknown key triggers a refresh and waits for
that refresh, because the issuer may have rotated its keys. Such refreshes are rate-limited, so that untrusted clients
cannot make this node flood the issuer. If a refresh fails, the known keys stay valid. Counterpart: RefreshingHttpsJwks,
JwksFileVerificationKeyResolver.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from jwt import PyJWTError
from jwt.algorithms import ECAlgorithm, OKPAlgorithm, RSAAlgorithm

from common.backoff import Backoff
from credentials.errors import CredentialsError

if TYPE_CHECKING:
    from broker.environment.environment import Executor
    from credentials.allowed_resources import Fetch

logger = logging.getLogger(__name__)

COOL_DOWN_S: Final = 10.0


_READERS: Final[Mapping[str, Any]] = {"RSA": RSAAlgorithm, "EC": ECAlgorithm, "OKP": OKPAlgorithm}
_TYPES: Final = {
    **dict.fromkeys(("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"), "RSA"),
    **dict.fromkeys(("ES256", "ES384", "ES512"), "EC"),
    "EdDSA": "OKP",
}
"""The JSON Web Key type that each signature algorithm needs.

All algorithms are asymmetric, because anyone who validates tokens with a shared secret could also forge them.
"""


class SigningKey(NamedTuple):
    type: str
    id: str | None
    algorithm: str | None
    """The only signature algorithm that may be used with this key. None allows every algorithm for the key's type."""
    key: Any
    """The public key, as an object of the library `cryptography`."""


def parse_keys(data: bytes) -> list[SigningKey]:
    """Parses a JSON Web Key Set, and returns the keys that are meant for signatures. Raises ValueError.

    Keys for other uses and keys of unknown types are skipped (RFC 7517, section 5).
    """
    try:
        entries = json.loads(data)["keys"]
        return [key for entry in entries if (key := _parse_key(entry)) is not None]
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise ValueError(f"it is not a JSON Web Key Set ({type(error).__name__})") from None


def _parse_key(entry: Any) -> SigningKey | None:
    """Parses one JSON Web Key. Returns None if it is malformed or not for signatures."""
    try:
        if entry.get("use") not in (None, "sig") or "verify" not in (entry.get("key_ops") or ["verify"]):
            return None
        # Some tools write the private key into the set, too.
        public = {name: value for name, value in entry.items() if name != "d"}
        key = _READERS[entry["kty"]].from_jwk(public)
    except PyJWTError, ValueError, KeyError, TypeError, AttributeError:
        return None
    return SigningKey(entry["kty"], entry.get("kid"), entry.get("alg"), key)


def matching_keys(keys: Iterable[SigningKey], header: Mapping[str, Any]) -> list[SigningKey]:
    """Returns the keys that may have signed a token with this header. Key ids are compared only if both the header and
    the key have a key id.
    """
    algorithm, key_id = header.get("alg"), header.get("kid")
    return [
        key
        for key in keys
        if key.type == _TYPES.get(str(algorithm))
        and key.algorithm in (None, algorithm)
        and (key_id is None or key.id in (None, key_id))
    ]


class RefreshPolicy(NamedTuple):
    """When to reload a token issuer's public keys. The intervals are in seconds."""

    interval_s: float = 3600.0
    retry_s: float = 0.1
    retry_max_s: float = 10.0
    is_awaited: bool = False
    """Whether a login that finds the issuer's keys stale must wait until they are reloaded. If False, the login uses
    the stale keys.

    Waiting is suitable for keys in a local file, which load quickly.
    """


class SigningKeys:
    def __init__(
        self, location: str, fetch: Fetch, refreshing: RefreshPolicy, executor: Executor, monotonic: Callable[[], float]
    ) -> None:
        """Creates an empty set of a token issuer's keys. The function `fetch` loads the keys when they are first
        needed. `location` is used only in log messages.
        """
        self._location = location
        self._fetch = fetch
        self._refreshing = refreshing
        self._executor = executor
        self._monotonic = monotonic
        self._keys: list[SigningKey] | None = None
        self._reading: asyncio.Future[None] | None = None
        self._backoff = Backoff(refreshing.retry_s, refreshing.retry_max_s)
        self._next_s = 0.0
        self._next_for_unknown_s = 0.0

    @property
    def is_known(self) -> bool:
        """Whether the key set has been loaded at least once."""
        return self._keys is not None

    def outdated(self) -> asyncio.Future[None] | None:
        """Starts reloading the token issuer's keys if they are stale, and returns a future for the reload. The caller
        must await the future before checking a token.

        Does nothing and returns None if the keys are fresh or have never been loaded. The same applies if logins may
        use stale keys (`RefreshPolicy.is_awaited` is False).
        """
        is_old = self._refreshing.is_awaited and self.is_known and self._monotonic() >= self._next_s
        return self._refresh() if is_old else None

    def matching_keys(self, header: Mapping[str, Any]) -> list[SigningKey]:
        """Returns the known keys that may have signed a token with this header. Stale keys are refreshed in the
        background."""
        if self._keys is None:
            return []
        if self._monotonic() >= self._next_s:
            self._refresh()
        return matching_keys(self._keys, header)

    def look_again(self) -> asyncio.Future[None] | None:
        """Starts reloading the issuer's keys, because a token is signed with an unknown key. Returns a future for the
        reload, or None if the last reload was too recent.
        """
        if self._reading is None and self._monotonic() < (self._next_for_unknown_s if self.is_known else self._next_s):
            return None
        return self._refresh()

    def _refresh(self) -> asyncio.Future[None]:
        if self._reading is None:
            self._next_for_unknown_s = self._monotonic() + COOL_DOWN_S
            self._reading = asyncio.ensure_future(self._read())
        return self._reading

    async def _read(self) -> None:
        try:
            keys = parse_keys(await self._executor.run(self._fetch))
        except (OSError, ValueError, CredentialsError) as error:
            self._next_s = self._monotonic() + self._backoff.next_delay()
            logger.warning("the keys of bearer tokens cannot be read from %s: %s", self._location, error)
        else:
            if self._keys is None or {key.id for key in keys} != {key.id for key in self._keys}:
                logger.info("%d key(s) of bearer tokens are known from %s", len(keys), self._location)
            self._keys = keys
            self._backoff.reset()
            self._next_s = self._monotonic() + self._refreshing.interval_s
        finally:
            self._reading = None
