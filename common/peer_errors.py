"""Tracks errors between this node and its peers, and logs them at a limited rate.

Callers report an error on every failed attempt, and resolve it on success. An error is first logged after it has lasted
for some seconds, so a quick restart of a peer logs nothing. It is then logged once a minute, and once more when it is
resolved. If callers stop reporting an error without resolving it, the error is forgotten after a while.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Hashable
from typing import Final

from common.log_throttle import LogThrottle

LOG_AFTER_S: Final = 10.0
LOG_INTERVAL_S: Final = 60.0
EXPIRE_AFTER_S: Final = 15.0
ERRORS_MAX: Final = 100
"""The maximum number of errors tracked at once.

Without a limit, other nodes could cause errors until memory runs out.
"""


class _PeerError:
    __slots__ = ("cause", "is_logged", "last_s", "level", "since_s", "subject")

    def __init__(self, since_s: float) -> None:
        self.subject = self.cause = ""
        self.since_s = self.last_s = since_s
        self.level = logging.NOTSET
        self.is_logged = False

    def describe(self, now_s: float) -> str:
        lasted_s = now_s - self.since_s
        return f"{self.subject} {self.cause}" + (f" (for {lasted_s:.0f} s now)" if lasted_s >= 1 else "")


class PeerErrorLog:
    def __init__(self, logger: logging.Logger, now_s: Callable[[], float]) -> None:
        """Creates an empty error log. `now_s` must return the time of a monotonic clock."""
        self._logger = logger
        self._now_s = now_s
        self._errors: dict[Hashable, _PeerError] = {}
        self._log_throttle = LogThrottle(LOG_INTERVAL_S)

    def report(
        self,
        key: Hashable,
        subject: str,
        cause: str,
        *,
        detail: str = "",
        level: int = logging.WARNING,
        log_after_s: float = LOG_AFTER_S,
        lasted_s: float | None = None,
    ) -> None:
        """Records an ongoing error with a peer, and logs it if a log message is due.

        `subject` and `cause` together form a sentence, such as "controller 2 at host:9093" and "cannot be reached".
        `detail` is appended to that sentence. An error with the same `key` and `cause` is logged at most once a minute,
        even if `detail` changes.

        An error is logged only after it has lasted for `log_after_s`, counted from the first report with its `key`. If
        the caller uses one key for unrelated errors, several brief errors would look like one long error. Such a caller
        should pass the current error's real duration as `lasted_s`.
        """
        now_s = self._now_s()
        self._forget(now_s)
        error = self._errors.get(key)
        if error is None:
            if len(self._errors) >= ERRORS_MAX:
                return
            error = self._errors[key] = _PeerError(now_s)
        error.subject, error.cause, error.level, error.last_s = subject, cause, level, now_s
        if lasted_s is not None:
            error.since_s = now_s - lasted_s
        if now_s - error.since_s >= log_after_s and self._log_throttle.is_due((key, cause), now_s):
            error.is_logged = True
            self._logger.log(level, "%s%s", error.describe(now_s), detail)

    def resolve(self, key: Hashable, outcome: str) -> None:
        """Records that an error is over. If the error was logged, its end is logged too.

        The log line has the error's subject, followed by `outcome`. For example, the subject may be "controller 2", and
        `outcome` may be "is reached again".
        """
        error = self._errors.pop(key, None)
        if error is not None and error.is_logged:
            self._logger.info("%s %s, after %.0f s", error.subject, outcome, self._now_s() - error.since_s)

    def active_errors(self, without: Hashable = None) -> list[str]:
        """Returns a sentence for each current error of level WARNING or above, oldest first.

        The error with the key `without` is left out.
        """
        now_s = self._now_s()
        self._forget(now_s)
        errors = [each for key, each in self._errors.items() if key != without]
        return [each.describe(now_s) for each in errors if each.level >= logging.WARNING]

    def _forget(self, now_s: float) -> None:
        for key in [key for key, each in self._errors.items() if now_s - each.last_s > EXPIRE_AFTER_S]:
            del self._errors[key]
