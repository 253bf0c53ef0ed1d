"""The public keys of whoever signs bearer tokens, from a JSON Web Key Set that is read again and again.

Reading happens beside the loop, first when the first token comes. A token that no known key has signed has the set read
at once, and waits for it, for the issuer may have a new key; but not again for a while, so that tokens of strangers
cannot make this node flood the issuer. Where reading fails, the keys that are known go on counting. Counterpart:
RefreshingHttpsJwks, JwksFileVerificationKeyResolver.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from broker.security.key_set import SigningKey, matching_keys, parse_keys
from client.credentials.errors import CredentialsError

if TYPE_CHECKING:
    from broker.environment.environment import Executor
    from client.credentials.allowed_resources import Fetch

logger = logging.getLogger(__name__)

COOL_DOWN_S: Final = 10.0


class RefreshPolicy(NamedTuple):
    """How often the set is read, in seconds."""

    interval_s: float = 3600.0
    retry_s: float = 0.1
    retry_max_s: float = 10.0
    is_awaited: bool = False
    """Whether no token is checked by keys that are older. That is for files, which are there at once."""


class SigningKeys:
    def __init__(
        self, location: str, fetch: Fetch, refreshing: RefreshPolicy, executor: Executor, monotonic: Callable[[], float]
    ) -> None:
        """`location` is for the log."""
        self._location = location
        self._fetch = fetch
        self._refreshing = refreshing
        self._executor = executor
        self._monotonic = monotonic
        self._keys: list[SigningKey] | None = None
        self._reading: asyncio.Future[None] | None = None
        self._failures = 0
        self._next_s = 0.0
        self._next_for_unknown_s = 0.0

    @property
    def is_known(self) -> bool:
        """Whether the set has been read."""
        return self._keys is not None

    def outdated(self) -> asyncio.Future[None] | None:
        """Returns the reading that a token has to wait for; None if it can be checked."""
        is_old = self._refreshing.is_awaited and self.is_known and self._monotonic() >= self._next_s
        return self._refresh() if is_old else None

    def matching_keys(self, header: Mapping[str, Any]) -> list[SigningKey]:
        """Returns the known keys that may have signed a token with that header. Old ones are read anew meanwhile."""
        if self._keys is None:
            return []
        if self._monotonic() >= self._next_s:
            self._refresh()
        return matching_keys(self._keys, header)

    def look_again(self) -> asyncio.Future[None] | None:
        """Returns what is done when the set has been read once more; None if that was done a moment ago."""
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
            self._failures += 1
            pause_s = min(self._refreshing.retry_s * 2.0 ** min(self._failures - 1, 30), self._refreshing.retry_max_s)
            self._next_s = self._monotonic() + pause_s
            logger.warning("the keys of bearer tokens cannot be read from %s: %s", self._location, error)
        else:
            if self._keys is None or {key.id for key in keys} != {key.id for key in self._keys}:
                logger.info("%d key(s) of bearer tokens are known from %s", len(keys), self._location)
            self._keys, self._failures = keys, 0
            self._next_s = self._monotonic() + self._refreshing.interval_s
        finally:
            self._reading = None
