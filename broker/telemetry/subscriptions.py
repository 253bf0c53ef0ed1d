"""Which clients shall push which metrics, and how often (KIP-714).

An operator subscribes to metrics by name and says of which clients (`kafka-client-metrics.sh`). A client asks what is
wanted of it, and then pushes that, until it is told that its subscription has changed. Whoever asks or pushes more
often than it shall is refused; that it may come a little early after it has asked is the jitter of its timer.

Clients are known by an id that they are given. Only so many are remembered, and none that has been silent for three of
its intervals. As a publisher it hears what is subscribed to. Pure but for the clock. Counterpart: ClientMetricsManager,
ClientMetricsInstance.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from broker.environment.environment import Clock, Random
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import ConfigsImage, MetadataImage, ResourceType
from broker.metadata.publishers import LoaderManifest
from config.client_metrics import Subscription, check_client_metrics
from config.definition import ConfigError
from protocol.errors import ApiError, ErrorCode
from protocol.ids import METADATA_TOPIC_ID, ZERO_UUID, Uuid, uuid_to_string
from protocol.records.compression import CompressionType
from protocol.records.crc import crc32c

logger = logging.getLogger(__name__)

ALL_METRICS: Final = "*"
DEFAULT_INTERVAL_MS: Final = 300_000
INSTANCES_MAX: Final = 16_384
"""How many clients are remembered. Who was silent for longest is forgotten first."""
SILENCE_MIN_MS: Final = 60_000
"""Nobody is forgotten sooner than this after the last request."""

_COMPRESSION_TYPES: Final = frozenset(CompressionType)
_RESUBSCRIBE_ERRORS: Final = (ErrorCode.UNKNOWN_SUBSCRIPTION_ID, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE)
"""After these errors a client asks at once what is wanted."""


class ClientSubscription(NamedTuple):
    """What a client shall push."""

    subscription_id: int
    metrics: tuple[str, ...]
    """Prefixes of names."""
    interval_ms: int


class PushRequest(NamedTuple):
    """What a client says of the metrics that it pushes."""

    subscription_id: int
    compression_type: int
    size: int
    """The size of the metrics as they came."""
    is_last: bool = False


class ClientInstance:
    """A client that has asked or pushed."""

    __slots__ = ("asked_ms", "attributes", "is_ending", "last_error", "pushed_ms", "seen_ms", "version", "wanted")

    def __init__(self, attributes: Mapping[str, str]) -> None:
        self.attributes = attributes
        """What subscriptions may match."""
        self.version = -1
        """Of which version of all subscriptions `wanted` is."""
        self.wanted = ClientSubscription(0, (), DEFAULT_INTERVAL_MS)
        self.asked_ms: int | None = None
        self.pushed_ms: int | None = None
        self.seen_ms = 0
        self.last_error = ErrorCode.NONE
        self.is_ending = False
        """Whether it has said that it pushes for the last time."""

    @property
    def lifetime_ms(self) -> int:
        """For how long it may be silent."""
        return max(SILENCE_MIN_MS, 3 * self.wanted.interval_ms)


class Subscriptions:
    def __init__(self, max_bytes: int, clock: Clock, random: Random) -> None:
        self.max_bytes = max_bytes
        """How large metrics may be that are pushed at once, packed and unpacked (`telemetry.max.bytes`)."""
        self._clock = clock
        self._random = random
        self._subscriptions: list[Subscription] = []
        self._version = 0
        self._instances: dict[Uuid, ClientInstance] = {}
        """In the order of their last requests."""

    def __len__(self) -> int:
        """Returns how many clients are remembered."""
        return len(self._instances)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.configs_delta is None:
            return
        if any(resource.type == ResourceType.CLIENT_METRICS for resource in delta.configs_delta.changes):
            self._subscriptions = _subscriptions(image.configs)
            self._version += 1

    def ask(self, instance_id: Uuid, attributes: Mapping[str, str]) -> tuple[Uuid, ClientSubscription]:
        """Returns what a client shall push, and the id that it has from now on.

        Raises THROTTLING_QUOTA_EXCEEDED if it has asked or pushed a moment ago."""
        if instance_id == ZERO_UUID:
            instance_id = self._random.uuid()
        now_ms = self._now_ms()
        instance = self._instance(instance_id, attributes, now_ms)
        last_ms = max((each for each in (instance.asked_ms, instance.pushed_ms) if each is not None), default=None)
        is_early = last_ms is not None and now_ms - last_ms < instance.wanted.interval_ms
        if is_early and instance.last_error not in _RESUBSCRIBE_ERRORS:
            raise ApiError(ErrorCode.THROTTLING_QUOTA_EXCEEDED, "The client asks again before its interval is over.")
        instance.asked_ms = now_ms
        instance.last_error = ErrorCode.NONE
        return instance_id, instance.wanted

    def forget(self, instance_id: Uuid) -> None:
        """Forgets a client that was not told its id."""
        self._instances.pop(instance_id, None)

    def push(self, instance_id: Uuid, push: PushRequest, attributes: Mapping[str, str]) -> ClientInstance:
        """Takes note that a client pushes, and returns what is known of it.

        Raises ApiError if it may not push now, or not this."""
        if instance_id in (ZERO_UUID, METADATA_TOPIC_ID):
            raise ApiError(ErrorCode.INVALID_REQUEST, "No client has this id.")
        now_ms = self._now_ms()
        instance = self._instance(instance_id, attributes, now_ms)
        try:
            _check_push(instance, push, now_ms)
            if push.size > self.max_bytes:
                raise ApiError(ErrorCode.TELEMETRY_TOO_LARGE)
        except ApiError as error:
            instance.last_error = error.code
            raise
        finally:
            instance.is_ending = push.is_last
        instance.last_error = ErrorCode.NONE
        return instance

    def _instance(self, instance_id: Uuid, attributes: Mapping[str, str], now_ms: int) -> ClientInstance:
        instances = self._instances
        instance = instances.pop(instance_id, None)
        if instance is None or instance.version != self._version:
            # A new subscription is told at once, whenever the client has asked last.
            known = attributes if instance is None else instance.attributes
            instance = ClientInstance({**known, "client_instance_id": uuid_to_string(instance_id)})
            instance.version = self._version
            instance.wanted = self._subscription_for(instance_id, instance.attributes)
            self._forget_silent(now_ms)
        instances[instance_id] = instance
        instance.seen_ms = now_ms
        return instance

    def _forget_silent(self, now_ms: int) -> None:
        instances = self._instances
        while instances:
            first = next(iter(instances))
            if len(instances) < INSTANCES_MAX and now_ms - instances[first].seen_ms < instances[first].lifetime_ms:
                return
            del instances[first]

    def _subscription_for(self, instance_id: Uuid, attributes: Mapping[str, str]) -> ClientSubscription:
        metrics: set[str] = set()
        interval_ms = DEFAULT_INTERVAL_MS
        for subscription in self._subscriptions:
            if all(_matches(pattern, attributes.get(name)) for name, pattern in subscription.match.items()):
                metrics.update(subscription.metrics)
                interval_ms = min(interval_ms, subscription.interval_ms)
        chosen = (ALL_METRICS,) if ALL_METRICS in metrics else tuple(sorted(metrics))
        checksum = crc32c(f"{chosen}{interval_ms}".encode() + instance_id)
        return ClientSubscription(checksum - 2**32 if checksum >= 2**31 else checksum, chosen, interval_ms)

    def _now_ms(self) -> int:
        return int(self._clock.monotonic() * 1000)


def _check_push(instance: ClientInstance, push: PushRequest, now_ms: int) -> None:
    if instance.is_ending:
        raise ApiError(ErrorCode.INVALID_REQUEST, "The client has said before that it pushes for the last time.")
    pushed_ms, asked_ms = instance.pushed_ms, instance.asked_ms
    has_just_asked = asked_ms is not None and (pushed_ms is None or asked_ms > pushed_ms)
    is_due = has_just_asked or pushed_ms is None or now_ms - pushed_ms >= instance.wanted.interval_ms
    if is_due:
        instance.pushed_ms = now_ms
    elif not push.is_last:
        raise ApiError(ErrorCode.THROTTLING_QUOTA_EXCEEDED, "The client pushes again before its interval is over.")
    if push.subscription_id != instance.wanted.subscription_id:
        raise ApiError(ErrorCode.UNKNOWN_SUBSCRIPTION_ID)
    if push.compression_type not in _COMPRESSION_TYPES:
        raise ApiError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE)


def _matches(pattern: re.Pattern[str], attribute: str | None) -> bool:
    return attribute is not None and pattern.fullmatch(attribute) is not None


def _subscriptions(configs: ConfigsImage) -> list[Subscription]:
    found = []
    for resource, settings in configs.resources.items():
        if resource.type == ResourceType.CLIENT_METRICS and settings:
            try:
                check_client_metrics(settings)
            except ConfigError as error:  # Java's patterns are not quite Python's.
                logger.error("no client is asked for the metrics of subscription %s: %s", resource.name, error)
                continue
            found.append(Subscription.of(settings))
    return found
