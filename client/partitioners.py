"""librdkafka's partitioners, for commands that take its setting `partitioner` but write with `client/producer.py`."""

from __future__ import annotations

import random
import zlib
from collections.abc import Callable
from typing import Final, NamedTuple

from client.produce import partition_for_key

JAVA_PARTITIONER: Final = "murmur2_random"
"""The partitioner that places keys as Java's producer does."""
_FNV_BASIS: Final = 0x811C9DC5
_FNV_PRIME: Final = 0x01000193


def _by_crc32(key: bytes, partitions: int) -> int:
    return zlib.crc32(key) % partitions


def _by_fnv1a(key: bytes, partitions: int) -> int:
    """Places a key as Sarama does, by the magnitude of its signed FNV-1a hash."""
    value = _FNV_BASIS
    for byte in key:
        value = ((value ^ byte) * _FNV_PRIME) & 0xFFFFFFFF
    return abs(int.from_bytes(value.to_bytes(4), signed=True)) % partitions


def _at_random(key: bytes, partitions: int) -> int:
    return random.randrange(partitions)


class _Partitioner(NamedTuple):
    place: Callable[[bytes, int], int]
    random_keys: tuple[bytes | None, ...] = ()
    """The keys whose records get a random partition."""


PARTITIONERS: Final = {
    JAVA_PARTITIONER: _Partitioner(partition_for_key, (None,)),
    "murmur2": _Partitioner(partition_for_key),
    "consistent_random": _Partitioner(_by_crc32, (None, b"")),
    "consistent": _Partitioner(_by_crc32),
    "fnv1a_random": _Partitioner(_by_fnv1a, (None,)),
    "fnv1a": _Partitioner(_by_fnv1a),
    "random": _Partitioner(_at_random),
}


def choose_partition(name: str, key: bytes | None, partitions: int) -> int:
    """Returns the partition that the partitioner `name` chooses for a key."""
    partitioner = PARTITIONERS[name]
    place = _at_random if key in partitioner.random_keys else partitioner.place
    return place(key or b"", partitions)
