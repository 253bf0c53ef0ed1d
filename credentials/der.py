"""Minimal DER parsing for certificates and keys: each element is a tag, a length and a content.

Damaged input raises ValueError.
"""

from __future__ import annotations


def content_of(encoded: bytes) -> bytes:
    """Returns the content of the first DER element in `encoded`."""
    _, start, end = _head(encoded, 0)
    return encoded[start:end]


def children(encoded: bytes) -> list[tuple[int, bytes]]:
    """Splits a sequence of DER elements, and returns the tag and content of each."""
    found: list[tuple[int, bytes]] = []
    position = 0
    while position < len(encoded):
        tag, start, position = _head(encoded, position)
        found.append((tag, encoded[start:position]))
    return found


def element(tag: int, content: bytes) -> bytes:
    size = len(content)
    if size < 0x80:
        return bytes((tag, size)) + content
    length = size.to_bytes((size.bit_length() + 7) // 8, "big")
    return bytes((tag, 0x80 | len(length))) + length + content


def _head(encoded: bytes, position: int) -> tuple[int, int, int]:
    """Parses the header of the DER element at `position`. Returns (tag, start of the content, end of the content)."""
    try:
        tag, size, start = encoded[position], encoded[position + 1], position + 2
    except IndexError:
        raise ValueError("it ends too early") from None
    if size >= 0x80:
        count = size & 0x7F
        size, start = int.from_bytes(encoded[start : start + count], "big"), start + count
    if start + size > len(encoded):
        raise ValueError("it ends too early")
    return tag, start, start + size
