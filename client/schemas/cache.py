"""A bounded, thread-safe LRU cache."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Hashable


class Cache[K: Hashable, V]:
    """An LRU cache in which each entry has a weight. While the total weight exceeds `capacity`, the least recently used
    entries are dropped.
    """

    def __init__(self, capacity: int) -> None:
        self._room = capacity
        self._entries: OrderedDict[K, tuple[V, int]] = OrderedDict()
        self._lock = threading.Lock()

    def get(self, key: K) -> V | None:
        with self._lock:
            entry = self._entries.get(key)
            if entry is None:
                return None
            self._entries.move_to_end(key)
            return entry[0]

    def put(self, key: K, value: V, weight: int = 1) -> V:
        """Stores a value, and returns it. The newest entry always stays, even if it alone exceeds the capacity."""
        with self._lock:
            _, replaced = self._entries.pop(key, (None, 0))
            self._entries[key] = (value, weight)
            self._room += replaced - weight
            while self._room < 0 and len(self._entries) > 1:
                self._room += self._entries.popitem(last=False)[1][1]
        return value

    def values(self) -> list[V]:
        with self._lock:
            return [value for value, _ in self._entries.values()]
