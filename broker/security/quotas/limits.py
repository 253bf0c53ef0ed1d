"""Selects a client's quota: the most specific match, in Kafka's order of precedence.

    user and client id > user and any client id > user > any user and client id > any user and any client id
    > any user > client id > any client id

A quota that names a client id, or any, applies to each client id separately; a user-only quota is shared by all clients
of the user. Counterpart: ClientQuotaManager.DefaultQuotaCallback.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final, NamedTuple

from broker.metadata.image import CLIENT_ID, IP, USER, QuotaEntity


class QuotaKey(NamedTuple):
    """Identifies the clients that share a quota. An empty field matches all."""

    user: str
    client_id: str


_ABSENT: Final = ""
"""Marks a missing part of an entity; real names are never empty."""

_Key = tuple[str | None, str | None]
"""User and client id. None stands for the default, `_ABSENT` for no such part."""


class Limits:
    """The limits of one quota."""

    def __init__(self, key: str) -> None:
        self._key = key
        self._limits: dict[_Key, float] = {}
        self._levels: Counter[tuple[bool, bool]] = Counter()
        """The number of limits by user, by client id, and by both."""
        self._others_by_user, self._others_by_client_id = False, True
        """Clients without a limit are tracked at the same granularity as clients with one."""

    def change(self, entity: QuotaEntity, quotas: Mapping[str, float]) -> None:
        """Applies an entity's current quotas."""
        names = dict(entity)
        if IP in names:
            return
        key = user, client_id = names.get(USER, _ABSENT), names.get(CLIENT_ID, _ABSENT)
        before, limit = self._limits.pop(key, None), quotas.get(self._key)
        if limit is not None:
            self._limits[key] = limit
        if (before is None) is not (limit is None):
            self._levels[user != _ABSENT, client_id != _ABSENT] += 1 if before is None else -1
            levels = [level for level, count in self._levels.items() if count]
            self._others_by_user, self._others_by_client_id = levels[0] if len(levels) == 1 else (False, True)

    def __bool__(self) -> bool:
        return bool(self._limits)

    def of(self, user: str, client_id: str) -> tuple[QuotaKey, float | None]:
        """Returns the key of a client's quota, and its limit, if any."""
        limits = self._limits
        for name in (user, None):
            if client_id:
                for key in ((name, client_id), (name, None)):
                    if key in limits:
                        return QuotaKey(user, client_id), limits[key]
            if (name, _ABSENT) in limits:
                return QuotaKey(user, ""), limits[name, _ABSENT]
        if client_id:
            for key in ((_ABSENT, client_id), (_ABSENT, None)):
                if key in limits:
                    return QuotaKey("", client_id), limits[key]
        return QuotaKey(user if self._others_by_user else "", client_id if self._others_by_client_id else ""), None
