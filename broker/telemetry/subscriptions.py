"""Client metrics subscriptions: which clients push which metrics, and how often (KIP-714).

An operator creates a subscription with `kafka-client-metrics.sh`. The subscription names metrics and a push interval,
and selects clients. It reaches this module through the cluster's metadata.

A client fetches its subscription, and gets an instance id from the broker. The client then pushes its metrics once per
interval, until the broker tells it that the subscription has changed. A request that comes too early is rejected. The
first push may come at any time, because clients randomize its delay.

The broker remembers a limited number of client instances, and forgets an instance after three push intervals without a
request. This module does no I/O, apart from reading the clock. Counterpart: ClientMetricsManager,
ClientMetricsInstance.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from broker.environment.environment import Clock, Random
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import ConfigResourceType, ConfigsImage, MetadataImage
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
"""The maximum number of telemetry clients (client instances) that a broker tracks. At the limit, the least recently
used instance is evicted.
"""
SILENCE_MIN_MS: Final = 60_000
"""The minimum time for which a broker remembers a telemetry client after the client's last request."""

_COMPRESSION_TYPES: Final = frozenset(CompressionType)
_RESUBSCRIBE_ERRORS: Final = (ErrorCode.UNKNOWN_SUBSCRIPTION_ID, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE)
"""The PushTelemetry errors after which a client immediately fetches its subscription again."""


class ClientSubscription(NamedTuple):
    """The metrics that one client must push."""

    subscription_id: int
    metrics: tuple[str, ...]
    """The name prefixes of the metrics to push."""
    interval_ms: int


class PushRequest(NamedTuple):
    """The fields of a PushTelemetry request, without the metrics."""

    subscription_id: int
    compression_type: int
    size: int
    """The size of the metrics in the request, in bytes before any decompression."""
    is_last: bool = False


class ClientInstance:
    """A client that has fetched its subscription or pushed metrics."""

    __slots__ = ("attributes", "is_ending", "last_error", "pushed_ms", "requested_ms", "seen_ms", "version", "wanted")

    def __init__(self, attributes: Mapping[str, str]) -> None:
        self.attributes = attributes
        """The client's attributes, such as its client id, by which a metrics subscription can select clients."""
        self.version = -1
        """The version number that the broker's subscriptions had when `self.wanted` was computed.

        `self.wanted` says which metrics this client should push. The broker increases the version number whenever a
        subscription changes. Once the current number differs from this field, `self.wanted` must be computed again.
        """
        self.wanted = ClientSubscription(0, (), DEFAULT_INTERVAL_MS)
        self.requested_ms: int | None = None
        self.pushed_ms: int | None = None
        self.seen_ms = 0
        self.last_error = ErrorCode.NONE
        self.is_ending = False
        """Whether the client has sent a push with the `terminating` flag, which marks its last push before it
        closes."""

    @property
    def lifetime_ms(self) -> int:
        """How long the client instance may be silent before it expires."""
        return max(SILENCE_MIN_MS, 3 * self.wanted.interval_ms)


class Subscriptions:
    def __init__(self, max_bytes: int, clock: Clock, random: Random) -> None:
        self.max_bytes = max_bytes
        """`telemetry.max.bytes`: the maximum size of one push of metrics. The limit applies both before and after
        decompression."""
        self._clock = clock
        self._random = random
        self._subscriptions: list[Subscription] = []
        self._version = 0
        self._instances: dict[Uuid, ClientInstance] = {}
        """The client instances by id, least recently used first."""

    def __len__(self) -> int:
        return len(self._instances)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.configs_delta is None:
            return
        if any(resource.type == ConfigResourceType.CLIENT_METRICS for resource in delta.configs_delta.changes):
            self._subscriptions = _subscriptions(image.configs)
            self._version += 1

    def ask(self, instance_id: Uuid, attributes: Mapping[str, str]) -> tuple[Uuid, ClientSubscription]:
        """Handles GetTelemetrySubscriptions. Returns the client's instance id and its subscription. A client without an
        instance id is given a new one.

        Raises THROTTLING_QUOTA_EXCEEDED if the client's previous request was too recent.
        """
        if instance_id == ZERO_UUID:
            instance_id = self._random.uuid()
        elif instance_id == METADATA_TOPIC_ID:
            raise ApiError(ErrorCode.INVALID_REQUEST, "This id is reserved.")
        now_ms = self._now_ms()
        instance = self._instance(instance_id, attributes, now_ms)
        last_ms = max((each for each in (instance.requested_ms, instance.pushed_ms) if each is not None), default=None)
        is_early = last_ms is not None and now_ms - last_ms < instance.wanted.interval_ms
        if is_early and instance.last_error not in _RESUBSCRIBE_ERRORS:
            raise ApiError(
                ErrorCode.THROTTLING_QUOTA_EXCEEDED,
                "The client requested its subscription again within the push interval.",
            )
        instance.requested_ms = now_ms
        instance.last_error = ErrorCode.NONE
        return instance_id, instance.wanted

    def forget(self, instance_id: Uuid) -> None:
        """Removes a client instance that `ask` has just created.

        Call this if the new instance id will not be sent to the client. The client could never use the instance, so
        there is no reason to remember it.
        """
        self._instances.pop(instance_id, None)

    def push(self, instance_id: Uuid, push: PushRequest, attributes: Mapping[str, str]) -> ClientInstance:
        """Validates and records a PushTelemetry request, and returns the broker's state for that client. Raises
        ApiError if the push is too early or invalid.
        """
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
        instance.is_ending = push.is_last
        instance.last_error = ErrorCode.NONE
        return instance

    def _instance(self, instance_id: Uuid, attributes: Mapping[str, str], now_ms: int) -> ClientInstance:
        instances = self._instances
        instance = instances.pop(instance_id, None)
        if instance is None or instance.version != self._version:
            # A changed subscription is reported immediately, regardless of the last request's time.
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
        raise ApiError(ErrorCode.INVALID_REQUEST, "The client has already sent its terminating push.")
    pushed_ms, requested_ms = instance.pushed_ms, instance.requested_ms
    just_subscribed = requested_ms is not None and (pushed_ms is None or requested_ms > pushed_ms)
    is_due = just_subscribed or pushed_ms is None or now_ms - pushed_ms >= instance.wanted.interval_ms
    if is_due:
        instance.pushed_ms = now_ms
    elif not push.is_last:
        raise ApiError(ErrorCode.THROTTLING_QUOTA_EXCEEDED, "The client pushed again within the push interval.")
    if push.subscription_id != instance.wanted.subscription_id:
        raise ApiError(ErrorCode.UNKNOWN_SUBSCRIPTION_ID)
    if push.compression_type not in _COMPRESSION_TYPES:
        raise ApiError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE)


def _matches(pattern: re.Pattern[str], attribute: str | None) -> bool:
    return attribute is not None and pattern.fullmatch(attribute) is not None


def _subscriptions(configs: ConfigsImage) -> list[Subscription]:
    found = []
    for resource, settings in configs.resources.items():
        if resource.type == ConfigResourceType.CLIENT_METRICS and settings:
            try:
                check_client_metrics(settings)
            except ConfigError as error:  # Java's regular expressions differ slightly from Python's.
                logger.error("client metrics subscription %s is ignored: %s", resource.name, error)
                continue
            found.append(Subscription.of(settings))
    return found
