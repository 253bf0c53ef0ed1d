"""Client quotas: each client's recent usage and its throttle time (KIP-13, KIP-124, KIP-599).

There are four types of quota: produced bytes, fetched bytes, request time and controller mutations. As long as no limit
of a type is configured, no usage of that type is tracked. Once there is a limit, the usage of all clients is tracked.
That includes clients without a limit, so that the metrics show their usage too.

An untrusted client could invent any number of client ids. So only a limited number of clients is tracked, and the least
recently active client is evicted first.

This module does no I/O, apart from reading the clock. Counterpart: ClientQuotaManager, ClientRequestQuotaManager,
ControllerMutationQuotaManager, ClientQuotaMetadataManager.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Final, NamedTuple, Protocol

from broker.environment.environment import Clock
from broker.metadata.image import CLIENT_ID, IP, USER, QuotaEntity
from broker.security.quotas.rates import Average, Rate, TokenBucket, Windows
from protocol.errors import ApiError, ErrorCode

TRACKED_MAX: Final = 10_000
"""The maximum number of clients that each quota tracks."""
RESOLVED_MAX: Final = 1024
"""The maximum number of clients whose limit a quota keeps in its cache."""
IDLE_MS: Final = 3_600_000
"""How long a client may be idle before a quota stops tracking its usage."""
UNTHROTTLED: Final = 0


class QuotaKey(NamedTuple):
    """Identifies the clients that share a quota. An empty `user` matches all users, and an empty `client_id` matches
    all client ids.
    """

    user: str
    client_id: str


_ABSENT: Final = ""
"""The placeholder for the user or the client id, if a quota entity specifies only one of the two. Real names are never
empty.
"""

_Key = tuple[str | None, str | None]
"""The (user, client id) of a quota entity. Either part can be None for Kafka's default entity, or `_ABSENT` if the
entity does not specify that part.
"""


class Limits:
    """The configured limits of one type of quota, such as `producer_byte_rate`.

    A limit is set for a user, a client id, or both. The user and the client id can each be a specific name, or the
    default entity, which matches any name. A client gets the first limit that matches it, in Kafka's order of
    precedence:

    - its user, with its client id
    - its user, with the default client id
    - its user alone
    - the default user, with its client id
    - the default user, with the default client id
    - the default user alone
    - its client id alone
    - the default client id alone

    A quota with a client id, including the default client id, applies to each client id separately. A quota with only a
    user is shared by all clients of that user. Counterpart: ClientQuotaManager.DefaultQuotaCallback.
    """

    def __init__(self, key: str) -> None:
        self._key = key
        self._limits: dict[_Key, float] = {}
        self._levels: Counter[tuple[bool, bool]] = Counter()
        """The number of configured limits of each kind. A kind is two flags: (names a user, names a client id)."""
        self._others_by_user, self._others_by_client_id = False, True
        """Two flags that say how the metrics group the clients that have no limit: by user, by client id, or by both.

        The grouping imitates the configured limits. If all limits are per user, the grouping is by user. If all limits
        are per pair of user and client id, the grouping is by both. In every other case it is by client id.
        """

    def change(self, entity: QuotaEntity, quotas: Mapping[str, float]) -> None:
        """Sets or removes the limit of one entity, such as a user. `quotas` maps quota names to the entity's current
        limits. The limit is removed if `quotas` lacks this type of quota.
        """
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
        """Returns the key under which a client's usage is counted, and the client's limit.

        The limit is None if no limit applies to the client.
        """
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


class Usage:
    """The usage of a quota by one client, or by several clients that share the quota."""

    __slots__ = ("bucket", "limit", "rate", "throttled", "used_ms")

    def __init__(self, windows: Windows) -> None:
        self.rate = Rate(windows)
        self.bucket: TokenBucket | None = None
        self.limit: float | None = None
        self.throttled: Average | None = None
        """The average of the client's throttle times, or None if it was never throttled."""
        self.used_ms = 0


class Quota:
    """One type of quota, such as `producer_byte_rate`, with its limits and the usage of all clients."""

    def __init__(self, key: str, clock: Clock, windows: Windows, *, throttle_max_ms: float = math.inf) -> None:
        """Creates a quota without limits. `key` is the quota's name in the metadata, such as `producer_byte_rate`."""
        self._clock = clock
        self._windows = windows
        self._throttle_max_ms = throttle_max_ms
        self._limits = Limits(key)
        self._usages: dict[QuotaKey, Usage] = {}
        """The usage of each client, least recently used first."""
        self._find_limit = lru_cache(RESOLVED_MAX)(self._limits.of)
        self._shortest_period_s = (windows.samples - 1) * windows.length_ms / 1000
        """The shortest period over which a rate is computed."""
        self.is_active = False
        """Whether any limit is set."""

    def change(self, entity: QuotaEntity, quotas: Mapping[str, float]) -> None:
        """Sets or removes this quota's limit for one entity, such as a user. `quotas` has all of the entity's current
        quota values, by name.
        """
        self._limits.change(entity, quotas)
        self._find_limit.cache_clear()
        self.is_active = bool(self._limits)
        if not self.is_active:
            self._usages.clear()

    @property
    def now_ms(self) -> int:
        return int(self._clock.monotonic() * 1000)

    def usage(self, user: str, client_id: str, now_ms: int) -> Usage:
        share, limit = self._find_limit(user, client_id)
        usages = self._usages
        usage = usages.pop(share, None)
        if usage is None:
            self._forget_idle(now_ms)
            if len(usages) >= TRACKED_MAX:
                del usages[next(iter(usages))]
            usage = Usage(self._windows)
        usages[share] = usage
        usage.limit = limit
        usage.used_ms = now_ms
        return usage

    def record(self, user: str, client_id: str, value: float) -> int:
        """Adds `value` to a client's usage of this quota, and returns how long the client must be throttled, in ms."""
        if not self.is_active:
            return UNTHROTTLED
        now_ms = self.now_ms
        usage = self.usage(user, client_id, now_ms)
        usage.rate.record(value, now_ms)
        if usage.limit is None or usage.rate.total <= usage.limit * self._shortest_period_s:
            return UNTHROTTLED
        return int(min(usage.rate.throttle_ms(usage.limit, now_ms), self._throttle_max_ms))

    def add(self, user: str, client_id: str, value: float) -> None:
        """Adds `value` to a client's usage of this quota, without throttling the client now. Any throttling applies to
        the client's next request.
        """
        if self.is_active:
            now_ms = self.now_ms
            self.usage(user, client_id, now_ms).rate.record(value, now_ms)

    def most_at_once(self, user: str, client_id: str) -> float:
        """Returns how much of this quota an idle client can use at once without being throttled.

        The result is in the quota's unit, such as bytes.
        """
        if not self.is_active:
            return math.inf
        limit = self.usage(user, client_id, self.now_ms).limit
        samples, length_ms = self._windows
        return math.inf if limit is None else limit * (samples - 1) * length_ms // 1000

    def throttled(self, user: str, client_id: str, throttle_ms: int) -> None:
        """Adds `throttle_ms` to the metric of how long this quota has throttled a client."""
        if self.is_active:
            now_ms = self.now_ms
            usage = self.usage(user, client_id, now_ms)
            if usage.throttled is None:
                usage.throttled = Average()
            usage.throttled.record(throttle_ms, now_ms)

    def usages(self) -> Iterator[tuple[QuotaKey, Usage]]:
        """Yields the recent clients and their usage."""
        self._forget_idle(self.now_ms)
        yield from list(self._usages.items())

    def _forget_idle(self, now_ms: int) -> None:
        usages = self._usages
        while usages:
            share = next(iter(usages))
            if now_ms - usages[share].used_ms < IDLE_MS:
                return
            del usages[share]


class Charge(Protocol):
    """Charges one request to the controller mutation quota."""

    def take(self, partitions: int) -> None:
        """Charges the controller mutation quota for this number of created or deleted partitions.

        Raises THROTTLING_QUOTA_EXCEEDED if the quota is exhausted and the client supports that error.
        """
        ...

    @property
    def throttle_ms(self) -> int:
        """How much longer the client must be throttled because of the controller mutation quota."""
        ...


class _NoCharge:
    throttle_ms = UNTHROTTLED

    def take(self, partitions: int) -> None:
        pass


NO_CHARGE: Final[Charge] = _NoCharge()


class MutationQuota(Quota):
    """The controller mutation quota, a token bucket (KIP-599)."""

    def charge(self, user: str, client_id: str, *, is_strict: bool) -> Charge:
        """Returns a `Charge` for one request. The `Charge` counts created and deleted partitions against this quota.

        `is_strict` decides what happens when the quota is exhausted. If True, the request is rejected. If False, the
        client is only throttled.
        """
        return _MutationCharge(self, user, client_id, is_strict=is_strict) if self.is_active else NO_CHARGE

    def tokens_of(self, usage: Usage, now_ms: int) -> TokenBucket:
        if usage.bucket is None:
            usage.bucket = TokenBucket(self._windows)
        return usage.bucket


class _MutationCharge:
    def __init__(self, quota: MutationQuota, user: str, client_id: str, *, is_strict: bool) -> None:
        self._quota = quota
        self._client = user, client_id
        self._is_strict = is_strict
        self._throttle_ms = UNTHROTTLED
        self._throttled_ms = 0

    def take(self, partitions: int) -> None:
        now_ms = self._quota.now_ms
        usage = self._quota.usage(*self._client, now_ms)
        if usage.limit is None:
            usage.rate.record(partitions, now_ms)
            return
        bucket = self._quota.tokens_of(usage, now_ms)
        if self._is_strict:
            self._throttle(bucket.throttle_ms(usage.limit, now_ms), now_ms)
            if self._throttle_ms:
                raise ApiError(ErrorCode.THROTTLING_QUOTA_EXCEEDED)
        usage.rate.record(partitions, now_ms)
        bucket.take(partitions, usage.limit, now_ms)
        if not self._is_strict:
            self._throttle(bucket.throttle_ms(usage.limit, now_ms), now_ms)

    def _throttle(self, throttle_ms: int, now_ms: int) -> None:
        if throttle_ms:
            self._throttle_ms, self._throttled_ms = throttle_ms, now_ms

    @property
    def throttle_ms(self) -> int:
        return max(0, self._throttle_ms - (self._quota.now_ms - self._throttled_ms))
