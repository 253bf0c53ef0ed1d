"""The order in which Java's HashMap tells its entries, where Kafka's tools print them so, or the first one counts.

Scripts compare lines that were printed before, such as the settings of a topic.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeVar

from protocol.coordinator.partitioning import java_string_hash

T = TypeVar("T")


def hash_order(items: Iterable[T], name: Callable[[T], str | int], capacity: int = 16) -> list[T]:
    """Returns the items in the order in which a HashMap has them.

    `name` gives the key of an item, or its hash. `items` are in the order in which they are put in. The map is made
    with `capacity`, at least."""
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
