"""The settings that decide whether a topic accepts dead letters from share groups.

The broker writes dead letters with its own permissions, not with a client's. So a topic must opt in to receive them:
its name must have the cluster's prefix for dead letter topics, and its settings must enable dead letters. Counterpart:
ShareGroupDLQStateManager.validateDlqTopic.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

DEAD_LETTERS_VERSION: Final = 2
"""The lowest level of share.version that supports dead letter topics."""
TOPIC_NAME: Final = "errors.deadletterqueue.topic.name"
ENABLE: Final = "errors.deadletterqueue.group.enable"
PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"
AUTO_CREATE: Final = "errors.deadletterqueue.auto.create.topics.enable"
HEADER_PREFIX: Final = "__dlq.errors."
HEADERS_MISSING: Final = f"{HEADER_PREFIX}headers.missing"
"""The name of the record header that says that the original's headers were too large for the dead letter."""
VALUE_MISSING: Final = f"{HEADER_PREFIX}value.missing"
"""The name of the record header that explains why a dead letter lacks the original record's value.

The header is added only if the share group is configured to copy values. Apache Kafka does not write this header.
"""
_NAME_WORDS: Final = re.compile(r"(?:^|[-_.])(?:dlt|dlq|dead[-_.]?letters?)(?:[-_.]|$)", re.IGNORECASE)
"""The alert DeadLettersUnread has the same rule."""


def is_named_for_dead_letters(topic: str) -> bool:
    """Whether a topic has a name as frameworks and people give to dead letter topics, such as `orders.DLT`."""
    return _NAME_WORDS.search(topic) is not None


def problem_with_topic(name: str, prefix: str, *, may_create: bool, is_enabled: bool | None) -> str | None:
    """Returns why a topic cannot be a dead letter topic, or None if it can.

    `is_enabled` says whether the topic's settings enable dead letters. It is None if the topic does not exist.
    """
    if not name:
        return f"{TOPIC_NAME} is empty"
    if name.startswith("__"):
        return f"{name!r} begins with __, as internal topics do"
    if not name.startswith(prefix):
        return f"{name!r} does not begin with {prefix!r} ({PREFIX})"
    if is_enabled is None:
        return None if may_create else f"{name!r} does not exist, and {AUTO_CREATE} is false"
    return None if is_enabled else f"topic {name} does not set {ENABLE}=true"


_OWN_HEADERS: Final = frozenset(
    {HEADER_PREFIX + name for name in ("topic", "partition", "offset", "group", "delivery.count", "message")}
    | {HEADERS_MISSING, VALUE_MISSING}
)


def original_headers[V](headers: Iterable[tuple[str, V]]) -> list[tuple[str, V]]:
    """Returns the headers without those that a broker adds to a dead letter."""
    return [(name, value) for name, value in headers if name not in _OWN_HEADERS]
