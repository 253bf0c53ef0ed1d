"""The REST proxy's properties. They have the same names as in Confluent's proxy."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from client.errors import ClientError
from client.schemas import access
from client.schemas.transport import endpoints_of
from client.settings import REGISTRY_URL
from common.quantities import INT_MAX
from config.services import NORMALIZE_KEYS
from protocol.records.compression import CompressionType

TRUTHS: Final = {"true": True, "false": False}
RESETS: Final = {
    "earliest": "earliest",
    "latest": "latest",
    "none": "none",
    "smallest": "earliest",
    "largest": "latest",  # The words of version 1 are still in many examples.
}
ISOLATIONS: Final = {"read_uncommitted": False, "read_committed": True}


class ProxySettings(NamedTuple):
    instance_timeout_ms: int = 300_000
    cluster_timeout_ms: int = 20_000
    instances_max: int = 2000
    request_timeout_ms: int = 1000
    request_max_bytes: int = 1 << 20
    fetch_min_bytes: int = -1
    session_timeout_ms: int = 45_000
    heartbeat_interval_ms: int = 3000
    auto_commit_interval_ms: int = 5000
    auto_commit: bool = True
    auto_offset_reset: str = "latest"
    reads_committed: bool = False
    compression: int = 0
    registry_url: str | None = None
    normalizes_keys: bool | None = None
    """None follows the cluster's choice."""


_NUMBERS: Final = {
    "consumer.instance.timeout.ms": ("instance_timeout_ms", 1),
    "client.default.api.timeout.ms": ("cluster_timeout_ms", 1),
    "consumer.instances.max": ("instances_max", 0),
    "consumer.request.timeout.ms": ("request_timeout_ms", 0),
    "consumer.request.max.bytes": ("request_max_bytes", 1),
    "fetch.min.bytes": ("fetch_min_bytes", -1),
    "consumer.session.timeout.ms": ("session_timeout_ms", 1),
    "consumer.heartbeat.interval.ms": ("heartbeat_interval_ms", 1),
    "consumer.auto.commit.interval.ms": ("auto_commit_interval_ms", 0),
}
"""Maps each numeric property to (name of its field in `ProxySettings`, minimum value)."""
_WORDS: Final[dict[str, tuple[str, Mapping[str, object]]]] = {
    "consumer.enable.auto.commit": ("auto_commit", TRUTHS),
    "consumer.auto.offset.reset": ("auto_offset_reset", RESETS),
    "consumer.isolation.level": ("reads_committed", ISOLATIONS),
    NORMALIZE_KEYS: ("normalizes_keys", TRUTHS),
    "producer.compression.type": ("compression", {each.name.lower(): int(each) for each in CompressionType}),
}
KEYS: Final = (*_NUMBERS, *_WORDS, *access.KEYS)


def proxy_settings(properties: Mapping[str, str]) -> ProxySettings:
    """Parses the proxy's settings from its properties. Raises ClientError."""
    given = {key: text.strip() for key, text in properties.items() if text.strip()}
    fields: dict[str, object] = {"registry_url": given.get(REGISTRY_URL)}
    fields |= {field: _number(key, given[key], least) for key, (field, least) in _NUMBERS.items() if key in given}
    fields |= {field: word(key, given[key], words) for key, (field, words) in _WORDS.items() if key in given}
    if REGISTRY_URL in given:
        endpoints_of(given[REGISTRY_URL])
    settings = ProxySettings(**fields)  # type: ignore[arg-type]
    if "heartbeat_interval_ms" in fields:
        return settings
    return settings._replace(
        heartbeat_interval_ms=min(settings.heartbeat_interval_ms, settings.session_timeout_ms // 3)
    )


def word[T](key: str, text: str, words: Mapping[str, T]) -> T:
    """Parses a property that allows a fixed set of values, ignoring case.

    `text` is the value of the property `key`, and `words` maps each allowed value to the result. Raises ClientError if
    `text` is not in `words`.
    """
    if text.strip().lower() not in words:
        raise ClientError(f"{key} = {text}: must be one of {', '.join(words)}")
    return words[text.strip().lower()]


def _number(key: str, text: str, least: int) -> int:
    try:
        value = int(text)
    except ValueError:
        value = least - 1
    if not least <= value <= INT_MAX:
        raise ClientError(f"{key} = {text}: must be a whole number from {least} to {INT_MAX}")
    return value
