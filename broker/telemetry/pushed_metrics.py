"""Stores the metrics that clients push, for the Prometheus page.

- A series is kept until its client has pushed nothing for three push intervals. Prometheus can therefore still scrape
  the last values of a client that has just stopped.
- Clients choose the metric names, and must not be able to imitate the node's own metrics. So each name is sanitized and
  gets the prefix `kafka_client_`, which none of the node's own metrics has.
- Memory is bounded: data points that would exceed the size limit are dropped and counted.

This module does no I/O, apart from reading the clock. Counterpart: a ClientTelemetryReceiver.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from broker.environment.environment import Clock
from broker.telemetry.otlp import Point
from broker.telemetry.subscriptions import Subscriptions
from protocol.ids import Uuid

PREFIX: Final = "kafka_client_"
POINTS_MAX: Final = 2000
"""The maximum number of data points that are read from one PushTelemetry request."""
ROOM: Final = 8 * 1024 * 1024
"""The limit for the total size of all stored time series of client metrics, in characters."""
SHARE: Final = 8
"""One client may use at most `1 / SHARE` of the space for stored client metrics (`ROOM`)."""
LABELS_MAX: Final = 16
VALUE_MAX: Final = 128
"""The length to which the names and labels of client metrics are truncated."""
_SERIES_SIZE: Final = 64
"""A fixed overhead for each stored time series. It counts towards the size limit (`ROOM`), in addition to the length of
the series' name and labels.
"""

_EXPIRY_INTERVAL_MS: Final = 1000
_STANDARD: Final = "org.apache.kafka."
_FORBIDDEN: Final = re.compile(r"[^a-zA-Z0-9_]")


class Series(NamedTuple):
    name: str
    labels: tuple[tuple[str, str], ...]

    @property
    def size(self) -> int:
        return _SERIES_SIZE + len(self.name) + sum(len(name) + len(value) for name, value in self.labels)


class _Client:
    __slots__ = ("expires_ms", "size", "values")

    def __init__(self) -> None:
        self.values: dict[Series, tuple[float, bool]] = {}
        """Maps each of the client's time series to (latest value, whether the series is a counter)."""
        self.size = 0
        self.expires_ms = 0


class PushedMetrics:
    def __init__(self, clock: Clock, room: int = ROOM) -> None:
        self._clock = clock
        self._room = room
        self._clients: dict[Uuid, _Client] = {}
        self._size = 0
        self._next_expiry_ms = 0
        self.dropped = 0
        """The number of pushed data points that were dropped because the size limit for stored client metrics was
        reached.
        """

    def take(self, instance_id: Uuid, labels: Mapping[str, str], points: Iterable[Point], lifetime_ms: int) -> None:
        """Replaces a client's stored metrics with the data points from the client's latest push. `labels` identify the
        client.
        """
        now_ms = int(self._clock.monotonic() * 1000)
        self._forget(now_ms)
        before = self._clients.pop(instance_id, None) or _Client()
        self._size -= before.size
        client = self._clients[instance_id] = _Client()
        client.expires_ms = now_ms + lifetime_ms
        for point in points:
            series = _series(point, labels)
            value = point.value
            if point.is_delta:
                value += before.values.get(series, (0.0, False))[0]
            if series not in client.values:
                size = series.size
                if client.size + size > min(self._room // SHARE, self._room - self._size):
                    self.dropped += 1
                    continue
                client.size += size
            client.values[series] = value, point.is_counter
        self._size += client.size

    def __iter__(self) -> Iterator[tuple[Series, float, bool]]:
        """Yields (series, value, whether the series is a counter) for each stored time series of client metrics."""
        self._forget(int(self._clock.monotonic() * 1000))
        for client in list(self._clients.values()):
            for series, (value, is_counter) in client.values.items():
                yield series, value, is_counter

    def _forget(self, now_ms: int) -> None:
        if now_ms < self._next_expiry_ms:
            return
        self._next_expiry_ms = now_ms + _EXPIRY_INTERVAL_MS
        for instance_id in [each for each, client in self._clients.items() if client.expires_ms <= now_ms]:
            self._size -= self._clients.pop(instance_id).size


def _series(point: Point, labels: Mapping[str, str]) -> Series:
    chosen = {name: value[:VALUE_MAX] for name, value in labels.items()}
    for key, value in point.attributes.items():
        if len(chosen) >= LABELS_MAX:
            break
        name = _sanitize(key)
        # Labels that begin with two underscores are Prometheus' own.
        chosen.setdefault(name if name[:1].isalpha() else f"label_{name.lstrip('_')}", value[:VALUE_MAX])
    return Series(PREFIX + _sanitize(point.name.removeprefix(_STANDARD)), tuple(sorted(chosen.items())))


def _sanitize(name: str) -> str:
    return _FORBIDDEN.sub("_", name[:VALUE_MAX])


class Telemetry(NamedTuple):
    """A broker's state for client telemetry."""

    subscriptions: Subscriptions
    metrics: PushedMetrics
