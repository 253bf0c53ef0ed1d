"""Decides which settings in the cluster metadata may have their values shown in log messages."""

from __future__ import annotations

from typing import Final

from broker.metadata.image import ConfigResourceType
from config.broker_changes import find_broker_key
from config.definition import ConfigKey
from config.keys import CLIENT_METRICS_KEYS, GROUP_KEYS, TOPIC_KEYS

HIDDEN: Final = "<hidden>"


def is_secret(resource_type: int, name: str) -> bool:
    """Whether a setting's value must be hidden. An unknown key counts as secret, because it may hold a plug-in's
    password."""
    key = _key_of(resource_type, name)
    return key is None or key.is_sensitive


def shown_value(resource_type: int, name: str, value: str | None) -> str:
    return HIDDEN if is_secret(resource_type, name) else value or ""


def _key_of(resource_type: int, name: str) -> ConfigKey | None:
    match resource_type:
        case ConfigResourceType.TOPIC:
            return TOPIC_KEYS.get(name)
        case ConfigResourceType.GROUP:
            return GROUP_KEYS.get(name)
        case ConfigResourceType.BROKER:
            return find_broker_key(name)
        case ConfigResourceType.CLIENT_METRICS:
            return CLIENT_METRICS_KEYS.get(name)
    return None
