"""Resolves group.consumer.assignors, which lists short names or Apache Kafka's class names."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

SERVED_ASSIGNORS: Final = ("uniform", "range")

_PACKAGE: Final = "org.apache.kafka.coordinator.group.assignor."


def served_assignors(named: Iterable[str]) -> tuple[str, ...]:
    """Returns the assignors in `named` that this broker supports, keeping their order.

    If the broker supports none of `named`, this returns all supported assignors.
    """
    return tuple(name for name in map(_simple_name, named) if name in SERVED_ASSIGNORS) or SERVED_ASSIGNORS


def unserved_assignors(named: Iterable[str]) -> list[str]:
    return [name for name in named if _simple_name(name) not in SERVED_ASSIGNORS]


def _simple_name(name: str) -> str:
    return name.removeprefix(_PACKAGE).removesuffix("Assignor").lower()
