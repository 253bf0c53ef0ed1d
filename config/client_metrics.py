"""Validates client metrics subscriptions: which metrics, how often, and from which clients (KIP-714).

Counterpart: `ClientMetricsConfigs`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from config.definition import ConfigError, UnknownKeyError, as_int, as_list
from config.keys import CLIENT_METRICS_KEYS

_INTERVAL: Final = "interval.ms"
_INTERVALS_MS: Final = range(100, 3_600_001)
_MATCHED: Final = frozenset(
    {
        "client_id",
        "client_instance_id",
        "client_software_name",
        "client_software_version",
        "client_source_address",
        "client_source_port",
    }
)


class IntervalError(ConfigError):
    """The push interval is out of range."""


def check_client_metrics(settings: Mapping[str, str]) -> None:
    """Validates the settings of a client metrics subscription.

    Raises ConfigError, or one of its subclasses UnknownKeyError and IntervalError.
    """
    for name in settings:
        if name not in CLIENT_METRICS_KEYS:
            raise UnknownKeyError(f"Unknown client metrics configuration: {name}")
    values = {name: CLIENT_METRICS_KEYS[name].parse(text) for name, text in settings.items()}
    if _INTERVAL in values and as_int(values[_INTERVAL]) not in _INTERVALS_MS:
        raise IntervalError(f"{_INTERVAL} = {values[_INTERVAL]}: must be from 100 to 3600000, an hour")
    for pattern in as_list(values.get("match", [])):
        _check_pattern(pattern)


def _check_pattern(pattern: str) -> None:
    name, _, expression = (part.strip() for part in pattern.partition("="))
    if not expression or "=" in expression:
        raise ConfigError(f"match: {pattern} must be NAME=PATTERN")
    if name not in _MATCHED:
        raise ConfigError(f"match: {name} is not one of {', '.join(sorted(_MATCHED))}")
    try:
        re.compile(expression)
    except re.error as error:
        raise ConfigError(f"match: {expression} is not a valid regular expression: {error}") from error


class Subscription(NamedTuple):
    """The settings of a subscription, which have passed `check_client_metrics`."""

    metrics: tuple[str, ...]
    """The name prefixes of the subscribed metrics; `*` stands for all."""
    interval_ms: int
    match: Mapping[str, re.Pattern[str]]
    """The regexes that select the subscription's clients, by client attribute such as `client_id`.

    Each regex must match the attribute's whole value.
    """

    @classmethod
    def of(cls, settings: Mapping[str, str]) -> Subscription:
        values = {
            name: key.parse(settings.get(name, key.default_text or "")) for name, key in CLIENT_METRICS_KEYS.items()
        }
        pairs = (pattern.partition("=") for pattern in as_list(values["match"]))
        return cls(
            tuple(as_list(values["metrics"])),
            as_int(values[_INTERVAL]),
            {name.strip(): re.compile(expression.strip()) for name, _, expression in pairs},
        )
