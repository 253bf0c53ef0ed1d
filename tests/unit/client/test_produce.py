"""Keys map to the same partitions as with Java's producers."""

from __future__ import annotations

import pytest

from client.produce import murmur2, partition_for_key


@pytest.mark.parametrize(
    ("key", "expected"),
    [(b"21", -973932308), (b"foobar", -790332482), (b"a-little-bit-long-string", -985981536), (b"abc", 479470107)],
)
def test_the_hash_is_that_of_java(key: bytes, expected: int) -> None:
    assert murmur2(key) == expected & 0xFFFFFFFF
    assert partition_for_key(key, 10) == (expected & 0x7FFFFFFF) % 10
