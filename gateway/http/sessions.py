"""Login sessions, and a rate limit against password guessing. This module does no I/O, and is not thread-safe.

A browser holds only a random token. Sessions live in this process, and end with it.
"""

from __future__ import annotations

import secrets
import time
from collections import OrderedDict
from collections.abc import Callable
from hashlib import sha256
from typing import Final, NamedTuple

SESSIONS_MAX: Final = 1000
"""The maximum number of login sessions. If there are more, the least recently used session is ended."""
IDLE_S: Final = 2 * 3600.0
LIFE_S: Final = 12 * 3600.0
ATTEMPTS_MAX: Final = 10
ATTEMPTS_S: Final = 60.0
SOURCES_MAX: Final = 10_000


class _Session[T](NamedTuple):
    value: T
    begun_s: float
    used_s: float


class Sessions[T]:
    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._sessions: OrderedDict[bytes, _Session[T]] = OrderedDict()

    def begin(self, value: T) -> str:
        """Starts a login session that holds `value`, and returns the session's token."""
        token, now_s = secrets.token_urlsafe(), self._clock()
        self._sessions[_key(token)] = _Session(value, now_s, now_s)
        if len(self._sessions) > SESSIONS_MAX:
            self._sessions.popitem(last=False)
        return token

    def find(self, token: str) -> T | None:
        now_s = self._clock()
        # Sessions hold passwords, so expired ones are removed eagerly.
        while self._sessions and now_s - next(iter(self._sessions.values())).used_s >= IDLE_S:
            self._sessions.popitem(last=False)
        session = self._sessions.pop(_key(token), None)
        if session is None or now_s - session.begun_s >= LIFE_S:
            return None
        self._sessions[_key(token)] = session._replace(used_s=now_s)
        return session.value

    def end(self, token: str) -> None:
        self._sessions.pop(_key(token), None)


class LoginRateLimiter:
    """Limits failed logins to ATTEMPTS_MAX per ATTEMPTS_S seconds for each source (client address and user name)."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._counts: OrderedDict[bytes, tuple[float, int]] = OrderedDict()

    def allow(self, source: str) -> bool:
        """Counts a login attempt, and returns whether the attempt may proceed.

        The attempt is counted before its result is known, so that the limit also covers concurrent attempts.
        """
        now_s = self._clock()
        while self._counts and now_s - next(iter(self._counts.values()))[0] >= ATTEMPTS_S:
            self._counts.popitem(last=False)
        key = _key(source)
        if key not in self._counts and len(self._counts) >= SOURCES_MAX:
            return False
        since_s, count = self._counts.get(key, (now_s, 0))
        self._counts[key] = (since_s, count + 1)
        return count < ATTEMPTS_MAX

    def forgive(self, source: str) -> None:
        self._counts.pop(_key(source), None)


def _key(text: str) -> bytes:
    """Hashes a session token, or the client address and user name of a login attempt, for use as a dictionary key.

    The hash has a fixed size, and the timing of a lookup reveals nothing about the token.
    """
    return sha256(text.encode(errors="replace")).digest()
