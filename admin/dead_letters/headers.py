"""The headers that Spring Kafka, Kafka Connect and Kafka Streams add to a dead letter. Pure.

A record that has failed several times has some headers several times, and the last one counts.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from config.dead_letters import HEADER_PREFIX
from protocol.ids import TopicPartition
from protocol.records.record import Header
from protocol.topic_names import topic_name_problem


class _Framework(NamedTuple):
    """The names of a framework's headers."""

    prefixes: tuple[str, ...]
    """The beginnings of all its names."""
    source_prefix: str
    """What precedes `topic`, `partition`, `offset` and `timestamp`, which describe the original record."""
    reasons: tuple[str, ...]
    """The headers with an exception's class, the most specific one first."""
    group: str = ""
    group_prefix: str = ""
    """What precedes the value of the header `group` in the id of the group that failed."""


_SPRING_GROUP: Final = "kafka_dlt-original-consumer-group"
_FRAMEWORKS: Final = (
    _Framework(
        prefixes=("kafka_dlt-", "springDeserializerException"),
        source_prefix="kafka_dlt-original-",
        reasons=("kafka_dlt-exception-cause-fqcn", "kafka_dlt-exception-fqcn", "kafka_dlt-key-exception-fqcn"),
        group=_SPRING_GROUP,
    ),
    # Spring's retry topics. The group's header names the group of the first failure, like the others.
    _Framework(
        prefixes=("kafka_original-", "kafka_exception-", "kafka_key-exception-", "retry_topic-"),
        source_prefix="kafka_original-",
        reasons=("kafka_exception-cause-fqcn", "kafka_exception-fqcn", "kafka_key-exception-fqcn"),
        group=_SPRING_GROUP,
    ),
    _Framework(
        prefixes=("__connect.errors.",),
        source_prefix="__connect.errors.",
        reasons=("__connect.errors.exception.class.name",),
        group="__connect.errors.connector.name",
        group_prefix="connect-",
    ),
    _Framework(
        prefixes=("__streams.errors.",),
        source_prefix="__streams.errors.",
        reasons=("__streams.errors.exception",),
    ),
)
_PREFIXES: Final = sum((each.prefixes for each in _FRAMEWORKS), ())
_BY_TOPIC_HEADER: Final = {f"{each.source_prefix}topic": each for each in _FRAMEWORKS}
_QUEUE_HEADER: Final = f"{HEADER_PREFIX}group"

_INT: Final = (4,)
_LONG: Final = (8,)
_BIG_INTEGER: Final = range(1, 9)
_BINARY_SIZES: Final[Mapping[str, Collection[int]]] = {
    "kafka_dlt-original-partition": _INT,
    "kafka_dlt-original-offset": _LONG,
    "kafka_dlt-original-timestamp": _LONG,
    "kafka_original-partition": _INT,
    "kafka_original-offset": _LONG,
    "kafka_original-timestamp": _LONG,
    "retry_topic-attempts": (1, 4),
    "retry_topic-original-timestamp": _BIG_INTEGER,
    "retry_topic-backoff-timestamp": _BIG_INTEGER,
}
"""The headers in which Spring writes a big-endian number, with the sizes that it can have."""
_PRINTABLE: Final = range(0x20, 0x7F)
_DIGITS_MAX: Final = 18


class Failure(NamedTuple):
    """What a dead letter's headers say about its record. Each field is empty if they do not say it."""

    source: TopicPartition | None = None
    offset: int | None = None
    timestamp: int | None = None
    reason: str = ""
    """The class of the exception."""
    group: str = ""
    is_of_queue: bool = False
    """Whether a broker wrote the letter, for the share group `group`."""


def read_failure(headers: Sequence[Header]) -> Failure:
    """Reads the headers of the framework in which a record has failed last."""
    values = dict(headers)
    for name, _ in reversed(headers):
        if name == _QUEUE_HEADER:
            return Failure(group=_read_text(values, name), is_of_queue=True)
        if name in _BY_TOPIC_HEADER:
            return _read_framework(_BY_TOPIC_HEADER[name], values)
    reasons = (_read_reason(each, values) for each in _FRAMEWORKS)
    return Failure(reason=next(filter(None, reasons), ""))


def remove_framework_headers(headers: Sequence[Header]) -> list[Header]:
    return [(name, value) for name, value in headers if not name.startswith(_PREFIXES)]


def read_binary_number(name: str, data: bytes | None) -> int | None:
    """Returns the number in one of Spring's binary headers. Returns None for other headers, and for text."""
    # No real partition, offset or time is so large that its first byte is a printable character.
    if not data or len(data) not in _BINARY_SIZES.get(name, ()) or data[0] in _PRINTABLE:
        return None
    return int.from_bytes(data, signed=True)


def _read_framework(framework: _Framework, values: Mapping[str, bytes | None]) -> Failure:
    reason = _read_reason(framework, values)
    topic = _read_text(values, f"{framework.source_prefix}topic")
    partition = _read_number(values, f"{framework.source_prefix}partition")
    if partition is None or topic_name_problem(topic) is not None:
        return Failure(reason=reason)
    group = _read_text(values, framework.group) if framework.group else ""
    return Failure(
        source=TopicPartition(topic, partition),
        offset=_read_number(values, f"{framework.source_prefix}offset"),
        timestamp=_read_number(values, f"{framework.source_prefix}timestamp"),
        reason=reason,
        group=framework.group_prefix + group if group else "",
    )


def _read_reason(framework: _Framework, values: Mapping[str, bytes | None]) -> str:
    reasons = (_read_text(values, name) for name in framework.reasons)
    return next(filter(None, reasons), "")


def _read_text(values: Mapping[str, bytes | None], name: str) -> str:
    return (values.get(name) or b"").decode(errors="replace")


def _read_number(values: Mapping[str, bytes | None], name: str) -> int | None:
    """Reads a binary or decimal number. A negative one gives None: the frameworks write -1 for an unknown value."""
    data = values.get(name) or b""
    if data.isdigit() and len(data) <= _DIGITS_MAX:
        return int(data)
    number = read_binary_number(name, data)
    return number if number is not None and number >= 0 else None
