"""Hashes group, member and transactional ids with Java's string hash, as Kafka does.

The hash decides which partition of an internal topic an id belongs to. It also determines the order of entries in
responses.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from operator import mul
from typing import Final

GROUP_METADATA_TOPIC: Final = "__consumer_offsets"
TRANSACTION_STATE_TOPIC: Final = "__transaction_state"
SHARE_STATE_TOPIC: Final = "__share_group_state"

_INT32_MIN: Final = -(2**31)
_POWERS_OF_31: Final = tuple(pow(31, exponent, 2**32) for exponent in range(320))
_FIBONACCI: Final = 0x9E3779B97F4A7C15
CACHED_IDS_MAX: Final = 2048
CACHED_LENGTH_MAX: Final = 256


def java_string_hash(text: str) -> int:
    """Returns Java's String.hashCode of the text: a signed 32-bit hash of its UTF-16 code units."""
    value = 0
    if text.isascii() and len(text) <= len(_POWERS_OF_31):
        value = sum(map(mul, text.encode()[::-1], _POWERS_OF_31, strict=False)) & 0xFFFFFFFF
    else:
        data = text.encode("utf-16-be", "surrogatepass")
        for position in range(0, len(data), 2):
            value = (31 * value + (data[position] << 8 | data[position + 1])) & 0xFFFFFFFF
    return value - 2**32 if value >= 2**31 else value


class _PartitionCache(dict[str, int]):
    """A cache that maps recently used group ids or transactional ids to their partition of an internal topic.

    Every request to a coordinator needs this lookup, and a cache hit runs no Python code.
    """

    def __init__(self, partitions: int) -> None:
        self._partitions = partitions

    def __missing__(self, key: str) -> int:
        value = java_string_hash(key)
        partition = 0 if value == _INT32_MIN else abs(value) % self._partitions
        if len(key) <= CACHED_LENGTH_MAX:
            if len(self) >= CACHED_IDS_MAX:
                self.clear()
            self[key] = partition
        return partition


@lru_cache(maxsize=4)
def partitioner(partitions: int) -> Callable[[str], int]:
    """Returns a cached version of `partition_for`, which takes only the id. `partitions` is the topic's partition
    count.
    """
    return _PartitionCache(partitions).__getitem__


def partition_for(key: str, partitions: int) -> int:
    """Returns the partition of `__consumer_offsets` or `__transaction_state` to which a group id or transactional id
    belongs.

    As in Kafka, a negative hash of the id is made positive by taking its absolute value, not by clearing its sign bit.
    """
    return partitioner(partitions)(key)


def table_position(key: str) -> int:
    """Returns a sort key that orders ids as Kafka's coordinators iterate over them (TimelineHashMap).

    Kafka's hash map computes this same number, and uses its highest bits as the id's slot. Sorting by the number
    therefore gives Kafka's order at any map size. Only ids that share a slot may come in a different order.
    """
    return java_string_hash(key) * _FIBONACCI % 2**64
