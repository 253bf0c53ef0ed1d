"""The settings that decide whether a topic takes the dead letters of share groups.

The broker writes them with its own rights. So a topic takes them only if its name has the cluster's prefix, and if its
own settings allow them. Counterpart: ShareGroupDLQStateManager.validateDlqTopic.
"""

from __future__ import annotations

from typing import Final

DEAD_LETTERS_VERSION: Final = 2
"""The level of share.version from which groups have dead letter topics."""
TOPIC_NAME: Final = "errors.deadletterqueue.topic.name"
ENABLE: Final = "errors.deadletterqueue.group.enable"
PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"
AUTO_CREATE: Final = "errors.deadletterqueue.auto.create.topics.enable"


def problem_with_topic(name: str, prefix: str, *, may_create: bool, is_enabled: bool | None) -> str | None:
    """Returns the reason why a topic takes no dead letters. `is_enabled` is None for a topic that does not exist."""
    if not name:
        return f"{TOPIC_NAME} is empty"
    if name.startswith("__"):
        return f"{name!r} begins with __, as internal topics do"
    if not name.startswith(prefix):
        return f"{name!r} does not begin with {prefix!r} ({PREFIX})"
    if is_enabled is None:
        return None if may_create else f"{name!r} does not exist, and {AUTO_CREATE} is false"
    return None if is_enabled else f"topic {name} does not set {ENABLE}=true"
