"""Translates the properties of Kafka's Java producer and consumer into librdkafka settings.

Java accepts numbers that librdkafka rejects, such as 2147483647 ms for "never" and -1 bytes for the system default.
Such numbers are clamped to librdkafka's range. A number that Java rejects is an error here too. Counterpart:
ProducerConfig, ConsumerConfig.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from client.errors import ClientError
from common.escaping import escape
from common.quantities import INT_MAX, LONG_MAX

ANY: Final = -(2**63)


class _Number(NamedTuple):
    least: int
    """The smallest value that Kafka's Java client accepts."""
    most: int
    lowest: int
    """The smallest value to pass to librdkafka, which rejects or reinterprets lower values."""
    highest: int
    name: str | None = None
    """The property's name in librdkafka, if it differs from Java's."""
    unit: int = 1


_COMMON: Final = {
    "connections.max.idle.ms": _Number(ANY, LONG_MAX, 0, INT_MAX),  # "Never" is 0 in librdkafka and -1 in Java.
    "metadata.max.age.ms": _Number(0, LONG_MAX, 1, 86_400_000),
    "receive.buffer.bytes": _Number(-1, INT_MAX, 0, 100_000_000, "socket.receive.buffer.bytes"),
    "reconnect.backoff.max.ms": _Number(0, LONG_MAX, 0, 3_600_000),
    "reconnect.backoff.ms": _Number(0, LONG_MAX, 0, 3_600_000),
    "request.timeout.ms": _Number(0, INT_MAX, 1, 900_000),
    "retry.backoff.max.ms": _Number(0, LONG_MAX, 1, 300_000),
    "retry.backoff.ms": _Number(0, LONG_MAX, 1, 300_000),
    "send.buffer.bytes": _Number(-1, INT_MAX, 0, 100_000_000, "socket.send.buffer.bytes"),
    # Java doubles it after each failure. librdkafka does not, so a slow login would never succeed.
    "socket.connection.setup.timeout.ms": _Number(ANY, LONG_MAX, 10_000, INT_MAX),
}
_NUMBERS: Final = {
    "producer": {
        **_COMMON,
        "batch.size": _Number(0, INT_MAX, 1, INT_MAX),
        "buffer.memory": _Number(0, LONG_MAX, 1, INT_MAX, "queue.buffering.max.kbytes", 1024),
        "delivery.timeout.ms": _Number(0, INT_MAX, 1, INT_MAX),  # 0 means forever in librdkafka.
        "linger.ms": _Number(0, LONG_MAX, 0, 900_000),
        "max.in.flight.requests.per.connection": _Number(1, INT_MAX, 1, 1_000_000),
        "max.request.size": _Number(0, INT_MAX, 1000, 1_000_000_000, "message.max.bytes"),
        "retries": _Number(0, INT_MAX, 0, INT_MAX),
    },
    "consumer": {
        **_COMMON,
        "auto.commit.interval.ms": _Number(0, INT_MAX, 1, 86_400_000),  # 0 means never in librdkafka.
        "fetch.max.bytes": _Number(0, INT_MAX, 1000, INT_MAX - 512),
        "fetch.max.wait.ms": _Number(0, INT_MAX, 0, 300_000, "fetch.wait.max.ms"),
        "fetch.min.bytes": _Number(0, INT_MAX, 1, 100_000_000),
        "heartbeat.interval.ms": _Number(ANY, INT_MAX, 1, 3_600_000),
        "max.partition.fetch.bytes": _Number(0, INT_MAX, 1, 1_000_000_000),
        "max.poll.interval.ms": _Number(1, INT_MAX, 1, 86_400_000),
        "session.timeout.ms": _Number(ANY, INT_MAX, 1, 3_600_000),
    },
}
_WORDS: Final = {
    "producer": ("acks", "compression.type", "enable.idempotence"),
    "consumer": (
        *("allow.auto.create.topics", "auto.offset.reset", "check.crcs", "enable.auto.commit", "group.protocol"),
        "isolation.level",
    ),
}
"""The producer and consumer properties whose values are case-insensitive words, such as `all` or `true`."""
_NAMES: Final = {
    "producer": ("bootstrap.servers", "client.dns.lookup", "client.id", "client.rack"),
    "consumer": (
        *("bootstrap.servers", "client.dns.lookup", "client.id", "client.rack"),
        *("group.id", "group.instance.id", "group.remote.assignor"),
    ),
}
_ASSIGNORS: Final = "partition.assignment.strategy"
_IGNORES_KEYS: Final = "partitioner.ignore.keys"
_PARTITIONER: Final = "partitioner.class"
_LIBRARY_PARTITIONER: Final = "partitioner"
"""The name of librdkafka's `partitioner` property.

librdkafka and Java hash keys differently. Users can set this property to match the partitioning of their own
librdkafka-based producers.
"""
_ROUND_ROBIN: Final = "org.apache.kafka.clients.producer.RoundRobinPartitioner"
_LEVELS: Final = tuple(f"compression.{codec}.level" for codec in ("gzip", "lz4", "zstd"))
_LEVEL_MAX: Final = 12
_OWN_WAYS: Final = {"producer": (_IGNORES_KEYS, _LIBRARY_PARTITIONER, *_LEVELS), "consumer": (_ASSIGNORS,)}
_CLASSES: Final = ("config.providers", "interceptor.classes", _PARTITIONER, "security.providers")
_REFUSED: Final = {
    **dict.fromkeys(_CLASSES, "Java classes cannot be loaded"),
    "transactional.id": "records are written without transactions",
}
"""The Java properties that cause an error, each with the reason why it is unsupported.

They cannot simply be ignored, because the records would then differ from what the user asked for.
"""
_WITHOUT_EFFECT: Final = (
    *("auto.include.jmx.reporter", "bootstrap.resolve.timeout.ms", "buffer.memory.", "default.api.timeout.ms"),
    *("enable.metrics.push", "exclude.internal.topics", "internal.", "key.deserializer", "key.serializer"),
    *("max.block.ms", "max.poll.records", "metadata.", "metric.reporters", "metrics.", "partitioner."),
    *("share.", "socket.connection.setup.timeout.max.ms", "transaction.", "value.deserializer", "value.serializer"),
)
"""The prefixes of Java properties that are ignored.

They have no counterpart in librdkafka, and do not affect a command's output or records.
"""
_OF_SECURITY: Final = ("ssl.", "sasl.", "security.", "java.", "javax.net.ssl.", "org.apache.kafka.")
_IDEMPOTENT_IN_FLIGHT: Final = 5
_MESSAGE_BYTES: Final = 1_000_000
_SESSION_MS: Final = 45_000
_POLL_MS: Final = 300_000
_BACKOFF_MS: Final = 50
_BACKOFF_MAX_MS: Final = 1000


def has_counterpart(kind: str, key: str) -> bool:
    """Whether a property of Java's producer or consumer is passed on to librdkafka in some form."""
    known = (*_NUMBERS[kind], *_WORDS[kind], *_NAMES[kind], *_OWN_WAYS[kind])
    return key in known or (key.startswith(_OF_SECURITY) and key not in _REFUSED)


def is_of_java(kind: str, key: str) -> bool:
    """Whether Java's clients know a property."""
    return has_counterpart(kind, key) or key in _REFUSED or key.startswith(_WITHOUT_EFFECT)


def check_numbers(kind: str, properties: Mapping[str, str]) -> dict[str, int]:
    """Parses the numeric properties of a Java producer or consumer, and clamps each to librdkafka's range.

    Raises ClientError for a value that Java would reject.
    """
    return {key: _number(key, properties[key], row) for key, row in _NUMBERS[kind].items() if key in properties}


def library_settings(kind: str, properties: Mapping[str, str]) -> dict[str, str | int]:
    """Translates Java client properties, except those for security, into librdkafka settings.

    `kind` is `producer` or `consumer`. Raises ClientError for an invalid or unsupported value.
    """
    numbers = check_numbers(kind, properties)
    words = {key: properties[key].strip().lower() for key in _WORDS[kind] if key in properties}
    names = {key: properties[key] for key in _NAMES[kind] if key in properties}
    for key, why in _REFUSED.items():
        if properties.get(key, "").strip() not in ("", _ROUND_ROBIN):
            raise ClientError(f"{key}={escape(properties[key])}: {why}; leave it out")
    own = _of_producer(properties, numbers, words) if kind == "producer" else _of_consumer(properties, numbers, words)
    backoff_ms = numbers.setdefault("reconnect.backoff.ms", _BACKOFF_MS)
    numbers["reconnect.backoff.max.ms"] = max(backoff_ms, numbers.get("reconnect.backoff.max.ms", _BACKOFF_MAX_MS))
    return {**{_NUMBERS[kind][key].name or key: value for key, value in numbers.items()}, **words, **names, **own}


def _of_producer(
    properties: Mapping[str, str], numbers: dict[str, int], words: Mapping[str, str]
) -> dict[str, str | int]:
    """Returns the librdkafka producer settings that need more than a one-to-one translation, such as the partitioner.

    May also increase delivery.timeout.ms in `numbers`, so that the timeout exceeds linger.ms.
    """
    # By default, partition keys as Java's producer does.
    ignores_keys = _is_true(properties, _IGNORES_KEYS) or bool(properties.get(_PARTITIONER, "").strip())
    default = "random" if ignores_keys else "murmur2_random"
    settings: dict[str, str | int] = {_LIBRARY_PARTITIONER: properties.get(_LIBRARY_PARTITIONER, "").strip() or default}
    if (
        words.get("acks", "all") in ("all", "-1")
        and numbers.get("retries") != 0
        and numbers.get("max.in.flight.requests.per.connection", 0) <= _IDEMPOTENT_IN_FLIGHT
    ):
        settings["enable.idempotence"] = words.get("enable.idempotence", "true")
    level = f"compression.{words.get('compression.type')}.level"
    if level in properties:
        value = _number(level, properties[level], _Number(-131072, 22, -131072, _LEVEL_MAX))
        settings["compression.level"] = value if value == -1 else max(value, 1)
    if "linger.ms" in numbers and "delivery.timeout.ms" in numbers:
        numbers["delivery.timeout.ms"] = max(numbers["delivery.timeout.ms"], numbers["linger.ms"] + 1)
    return settings


def _of_consumer(properties: Mapping[str, str], numbers: dict[str, int], words: dict[str, str]) -> dict[str, str | int]:
    """Returns the librdkafka consumer settings that need more than a one-to-one translation, such as the assignors.

    Also modifies its arguments: it may increase max.poll.interval.ms in `numbers`, and translate auto.offset.reset in
    `words`.
    """
    if not properties.get("group.id", "any").strip():
        raise ClientError("group.id is empty: name a group, or leave it out")  # The library would crash.
    settings: dict[str, str | int] = {}
    reset = words.get("auto.offset.reset", "")
    if reset == "none":
        words["auto.offset.reset"] = "error"
    elif reset.startswith("by_duration:"):
        raise ClientError(f"auto.offset.reset={escape(reset)} is not supported yet; `barnabas consume -o 2h` does that")
    if "fetch.max.bytes" in numbers:
        settings["message.max.bytes"] = min(numbers["fetch.max.bytes"], _MESSAGE_BYTES)
    numbers["max.poll.interval.ms"] = max(
        numbers.get("max.poll.interval.ms", _POLL_MS), numbers.get("session.timeout.ms", _SESSION_MS)
    )
    if _ASSIGNORS in properties:
        settings[_ASSIGNORS] = _assignors(properties[_ASSIGNORS])
    return settings


def _assignors(text: str) -> str:
    """Translates Java's partition.assignment.strategy into librdkafka's assignor names.

    librdkafka cannot mix cooperative and eager assignors. If both are listed, only the eager ones are kept. Java
    consumers that list both kinds also use the eager protocol.
    """
    known = {"RangeAssignor": "range", "RoundRobinAssignor": "roundrobin", "CooperativeStickyAssignor": ""}
    found = [known[name] for each in text.split(",") if (name := each.strip().rpartition(".")[2]) in known]
    if not found:
        raise ClientError(f"{_ASSIGNORS}={escape(text)} must name one of {', '.join(known)}")
    return ",".join(filter(None, found)) or "cooperative-sticky"


def _is_true(properties: Mapping[str, str], key: str) -> bool:
    return properties.get(key, "").strip().lower() == "true"


def _number(key: str, text: str, row: _Number) -> int:
    value = int(text) if re.fullmatch(r"\s*[+-]?[0-9]{1,100}\s*", text) else None
    if value is None or not row.least <= value <= row.most:
        least = f"a number from {row.least} to {row.most}" if row.least >= -1 else "a whole number"
        raise ClientError(f"Invalid value {escape(text)} for configuration {key}: it must be {least}")
    return min(max(value // row.unit, row.lowest), row.highest)
