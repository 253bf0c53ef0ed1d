"""Reproduces the iteration order of Java's HashMap.

Kafka's tools sometimes print in that order, or take the first entry. The order matters because scripts compare such
output, for example a topic's settings, with earlier output.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from protocol.coordinator.partitioning import java_string_hash


def hash_order[T](items: Iterable[T], name: Callable[[T], str | int], capacity: int = 16) -> list[T]:
    """Returns the items in the order in which a Java HashMap would iterate over them.

    `items` must be in insertion order, and `capacity` is the map's initial capacity. `name` is a function that returns
    an item's key in the map. If that key is not a string, the function must return the key's Java hash code instead.
    """
    entries = list(items)
    size = 1
    while size < capacity:
        size *= 2
    while len(entries) > size * 3 // 4:
        size *= 2
    return sorted(entries, key=lambda item: _spread(name(item)) & (size - 1))


def _spread(key: str | int) -> int:
    value = (java_string_hash(key) if isinstance(key, str) else key) & 0xFFFFFFFF
    return value ^ (value >> 16)
