"""The settings of a schema registry. They have the same names as in Confluent's registry."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from client.errors import ClientError
from gateway.http.api import ApiError
from gateway.registry.state.configs import level_named
from protocol.internal_topics import REGISTRY_GROUP_ID, SCHEMAS_TOPIC
from protocol.topic_names import topic_name_problem

TOPIC_CONFIG: Final = "kafkastore.topic.config."
_SPELLINGS: Final = {
    "topic": ("kafkastore.topic",),
    "replication_factor": ("kafkastore.topic.replication.factor",),
    "skips_validation": ("kafkastore.topic.skip.validation",),
    "group": ("schema.registry.group.id",),
    "is_eligible": ("leader.eligibility", "master.eligibility"),
    "session_timeout_ms": ("kafkagroup.session.timeout.ms",),
    "heartbeat_interval_ms": ("kafkagroup.heartbeat.interval.ms",),
    "rebalance_timeout_ms": ("kafkagroup.rebalance.timeout.ms",),
    "timeout_ms": ("kafkastore.init.timeout.ms",),
    "level": ("schema.compatibility.level", "avro.compatibility.level"),
    "validates_new_schemas": ("schema.validate.new.schemas",),
    "validates_fields": ("schema.validate.fields",),
    "has_mutable_modes": ("mode.mutability",),
}
"""The property names for each field of `Options`. If several of a field's properties are set, the one that is listed
first applies."""
KEYS: Final = (*(key for keys in _SPELLINGS.values() for key in keys), TOPIC_CONFIG)


class Options(NamedTuple):
    topic: str = SCHEMAS_TOPIC
    replication_factor: int = 3
    skips_validation: bool = False
    group: str = REGISTRY_GROUP_ID
    is_eligible: bool = True
    session_timeout_ms: int = 10_000
    heartbeat_interval_ms: int = 1000
    rebalance_timeout_ms: int = 30_000
    timeout_ms: int = 20_000
    """The maximum time that a request waits for the schemas topic to become available, and for the registries to elect
    a leader.

    If the leader is killed, a new one is elected only after the old leader's group session has timed out. The default
    is longer than that session timeout, so a request can wait for the new leader instead of failing.
    """
    level: str = "BACKWARD"
    validates_new_schemas: bool = True
    validates_fields: bool = False
    has_mutable_modes: bool = True
    topic_configs: Mapping[str, str] = {}


def options_of(properties: Mapping[str, str]) -> Options:
    """Parses a registry's options from its properties. Raises ClientError."""
    configs = {key.removeprefix(TOPIC_CONFIG): text for key, text in properties.items() if key.startswith(TOPIC_CONFIG)}
    options = Options(topic_configs=configs)
    for field, keys in _SPELLINGS.items():
        key = next((key for key in keys if properties.get(key, "").strip()), None)
        if key is not None:
            try:
                value = _value(field, properties[key].strip())
            except (ValueError, ApiError) as error:
                raise ClientError(f"{key}={properties[key]}: {error}") from None
            options = options._replace(**{field: value})  # type: ignore[arg-type]
    if options.heartbeat_interval_ms >= options.session_timeout_ms:
        raise ClientError("kafkagroup.heartbeat.interval.ms must be less than kafkagroup.session.timeout.ms")
    return options


def _value(field: str, text: str) -> object:
    default = Options._field_defaults[field]
    if isinstance(default, bool):
        if text.lower() not in ("true", "false"):
            raise ValueError("it must be true or false")
        return text.lower() == "true"
    if isinstance(default, int):
        if not text.isdecimal() or not 0 < int(text) < 2**31:
            raise ValueError("it must be a whole number from 1 to 2147483647")
        return int(text)
    if field == "topic" and (problem := topic_name_problem(text)):
        raise ValueError(problem)
    return level_named(text) if field == "level" else text
