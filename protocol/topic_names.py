"""Validates topic names.

Two topics may not have names that differ only in '.' versus '_', because the two characters look the same in metric
names.

Some file systems ignore letter case, as on most Macs. There, the topics `orders` and `Orders` would share their
folders. So on such a file system, names that differ only in case are rejected too. Kafka has no such check.
Counterpart: Topic.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import product
from typing import Final

from protocol.ids import METADATA_TOPIC_NAME
from protocol.internal_topics import COORDINATOR_TOPICS

CLUSTER_METADATA_TOPIC: Final = METADATA_TOPIC_NAME
MAX_NAME_LENGTH: Final = 249

_LEGAL = re.compile(r"[a-zA-Z0-9._-]+")


def topic_name_problem(name: str) -> str | None:
    """Returns why a topic cannot have this name, or None if it can.

    The text begins with the same words as Kafka's error message, because programs search for those words.
    """
    if not name:
        reason = "it is empty"
    elif name in (".", ".."):
        reason = f"it cannot be '{name}'"
    elif len(name) > MAX_NAME_LENGTH:
        reason = f"it is {len(name)} characters long, more than {MAX_NAME_LENGTH}"
    elif not _LEGAL.fullmatch(name):
        reason = f"'{name}' has characters other than ASCII letters, digits, '.', '_' and '-'"
    else:
        return None
    return f"Topic name is invalid: {reason}."


def is_internal(name: str) -> bool:
    """Whether the protocol marks the topic as internal."""
    return name in COORDINATOR_TOPICS


def colliding_topic(name: str, existing: Mapping[str, object]) -> str | None:
    """Returns an existing topic whose name differs from `name` only in '.' versus '_'.

    None if there is no such topic.
    """
    spots = [index for index, character in enumerate(name) if character in "._"]
    if len(spots) < 16 and 1 << len(spots) <= len(existing):
        return next((variant for variant in _variants(name, spots) if variant in existing), None)
    unified = name.replace(".", "_")
    for other in existing:
        if len(other) == len(name) and other.replace(".", "_") == unified:
            return other
    return None


def _variants(name: str, spots: list[int]) -> list[str]:
    characters = list(name)
    variants = []
    for choice in product("._", repeat=len(spots)):
        for spot, character in zip(spots, choice, strict=True):
            characters[spot] = character
        variants.append("".join(characters))
    return variants
