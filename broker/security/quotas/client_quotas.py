"""Client quotas: what each client has used lately, and for how long it has to pause (KIP-13, KIP-124, KIP-599).

There is one quota for bytes produced, one for bytes fetched, one for the time that requests take, and one for changes
to the cluster's topics. Each counts for itself, and only while a limit is set for anybody; then it counts all clients,
so that the metrics show who uses what. Names of clients are chosen by strangers: only so many are remembered, and who
was idle for longest is forgotten first.

Pure but for the clock. Counterpart: ClientQuotaManager,
ClientRequestQuotaManager, ControllerMutationQuotaManager, ClientQuotaMetadataManager.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from typing import Final, Protocol

from broker.environment.environment import Clock
from broker.metadata.image import QuotaEntity
from broker.security.quotas.limits import Limits, QuotaKey
from broker.security.quotas.rates import Average, Rate, TokenBucket, Windows
from protocol.errors import ApiError, ErrorCode

TRACKED_MAX: Final = 10_000
"""How many clients each quota remembers."""
IDLE_MS: Final = 3_600_000
"""For how long it remembers one that does nothing."""
UNTHROTTLED: Final = 0


class Usage:
    """What one client, or several that share a quota, have used."""

    __slots__ = ("bucket", "limit", "rate", "throttled", "used_ms")

    def __init__(self, windows: Windows) -> None:
        self.rate = Rate(windows)
        self.bucket: TokenBucket | None = None
        self.limit: float | None = None
        self.throttled: Average | None = None
        """The pauses that it had to make, if there were any."""
        self.used_ms = 0


class Quota:
    """One quota, with the usage of everybody."""

    def __init__(self, key: str, clock: Clock, windows: Windows, *, throttle_max_ms: float = math.inf) -> None:
        """`key` is the quota's name in the metadata."""
        self._clock = clock
        self._windows = windows
        self._throttle_max_ms = throttle_max_ms
        self._limits = Limits(key)
        self._usages: dict[QuotaKey, Usage] = {}
        """In the order of last use."""
        self.is_active = False
        """Whether a limit is set for anybody."""

    def change(self, entity: QuotaEntity, quotas: Mapping[str, float]) -> None:
        """Takes in what is set for an entity now."""
        self._limits.change(entity, quotas)
        self.is_active = bool(self._limits)
        if not self.is_active:
            self._usages.clear()

    @property
    def now_ms(self) -> int:
        return int(self._clock.monotonic() * 1000)

    def usage(self, user: str, client_id: str, now_ms: int) -> Usage:
        share, limit = self._limits.of(user, client_id)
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
        """Counts what a client has used, and returns for how many milliseconds it has to pause."""
        if not self.is_active:
            return UNTHROTTLED
        now_ms = self.now_ms
        usage = self.usage(user, client_id, now_ms)
        usage.rate.record(value, now_ms)
        if usage.limit is None:
            return UNTHROTTLED
        return int(min(usage.rate.throttle_ms(usage.limit, now_ms), self._throttle_max_ms))

    def add(self, user: str, client_id: str, value: float) -> None:
        """Counts what a client has used. It pauses with its next request, if it has to."""
        if self.is_active:
            now_ms = self.now_ms
            self.usage(user, client_id, now_ms).rate.record(value, now_ms)

    def most_at_once(self, user: str, client_id: str) -> float:
        """Returns how much a client may use at once that has used nothing lately. After more it always has to pause."""
        if not self.is_active:
            return math.inf
        limit = self.usage(user, client_id, self.now_ms).limit
        samples, length_ms = self._windows
        return math.inf if limit is None else limit * (samples - 1) * length_ms // 1000

    def throttled(self, user: str, client_id: str, throttle_ms: int) -> None:
        """Counts a pause that a client has to make because of this quota."""
        if self.is_active:
            now_ms = self.now_ms
            usage = self.usage(user, client_id, now_ms)
            if usage.throttled is None:
                usage.throttled = Average()
            usage.throttled.record(throttle_ms, now_ms)

    def usages(self) -> Iterator[tuple[QuotaKey, Usage]]:
        """Yields who has used the quota lately, and how much of it."""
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
    """What a request of a client is charged for changes to topics."""

    def take(self, partitions: int) -> None:
        """Charges so many partitions that are created or deleted.

        Raises THROTTLING_QUOTA_EXCEEDED if the quota is used up, and the client would understand."""
        ...

    @property
    def throttle_ms(self) -> int:
        """For how long the client has to pause from now on."""
        ...


class _NoCharge:
    throttle_ms = UNTHROTTLED

    def take(self, partitions: int) -> None:
        pass


NO_CHARGE: Final[Charge] = _NoCharge()


class MutationQuota(Quota):
    """The quota of changes to the cluster's topics. What is not used can be saved up."""

    def charge(self, user: str, client_id: str, *, is_strict: bool) -> Charge:
        """Returns what is to be charged to one request. With `is_strict` it is refused once the quota is used up; else
        its client has to pause."""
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
