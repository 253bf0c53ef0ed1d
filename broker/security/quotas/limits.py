"""Which quota holds for whom: the most specific one that fits, in Kafka's order.

    user and client id > user and any client id > user > any user and client id > any user and any client id
    > any user > client id > any client id

A quota that names a client id, or any, holds for each client id by itself; one of a user alone for all clients of the
user together. Counterpart: ClientQuotaManager.DefaultQuotaCallback.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final, NamedTuple

from broker.metadata.image import CLIENT_ID, IP, USER, QuotaEntity


class QuotaKey(NamedTuple):
    """Who uses a quota together. An empty field stands for everybody."""

    user: str
    client_id: str


_ABSENT: Final = ""
"""No entity has an empty name: this stands for one that has no such part."""

_Key = tuple[str | None, str | None]
"""User and client id. None stands for the default, `_ABSENT` for no such part."""


class Limits:
    """The limits of one quota."""

    def __init__(self, key: str) -> None:
        self._key = key
        self._limits: dict[_Key, float] = {}
        self._levels: Counter[tuple[bool, bool]] = Counter()
        """How many limits there are by user, by client id, and by both."""
        self._others_by_user, self._others_by_client_id = False, True
        """Where nothing holds for a client, it counts for itself as those do for whom something does."""

    def change(self, entity: QuotaEntity, quotas: Mapping[str, float]) -> None:
        """Takes in what is set for an entity now."""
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
        """Returns with whom a client shares its quota, and the limit, if there is one."""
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
