"""Encodes statuses and reports as JSON or MessagePack, even if a text in them contains a path that is not UTF-8.

Python represents each undecodable byte of a path as a surrogate character, which neither format can carry. This module
escapes such bytes. It uses the same escapes as log messages and Kafka responses (`protocol/encoder.py`), so a path
looks the same everywhere.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from common.escaping import escape_surrogates


def to_json(value: object) -> bytes:
    return _encode(msgspec.json.encode, value)


def to_msgpack(value: object) -> bytes:
    return _encode(msgspec.msgpack.encode, value)


def _encode(encode: Callable[[object], bytes], value: object) -> bytes:
    try:
        return encode(value)
    except UnicodeEncodeError:
        return encode(_escape_texts(msgspec.to_builtins(value, builtin_types=(bytes, bytearray, memoryview))))


def _escape_texts(value: object) -> object:
    if isinstance(value, str):
        return escape_surrogates(value)
    if isinstance(value, dict):
        return {_escape_texts(key): _escape_texts(each) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return tuple(map(_escape_texts, value))
    return value
