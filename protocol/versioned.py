"""Encodes and decodes messages that have an int16 version prefix.

The prefix is used for the subscriptions and assignments inside group requests, the principals inside Envelope, the
values of transaction markers, and producer snapshots.
"""

from __future__ import annotations

import struct
from typing import Final

from protocol.errors import DecodeError
from protocol.schema import Buffer, Message, decode, encode

_INT16: Final = struct.Struct(">h")


def encode_versioned(message: Message, version: int) -> bytes:
    return _INT16.pack(version) + encode(message, version)


def decode_versioned[M: Message](cls: type[M], data: Buffer, *, allow_newer: bool = False) -> tuple[M, int]:
    """Decodes a message that has an int16 version prefix. Returns (message, version).

    With `allow_newer`, an unknown higher version is decoded as the highest known version, and trailing bytes are
    ignored. Kafka does the same for the consumer protocol, whose new fields come at the end.
    """
    try:
        version: int = _INT16.unpack_from(data)[0]
    except struct.error:
        raise DecodeError(f"the version of a {cls.__name__} is missing") from None
    if allow_newer:
        version = min(version, cls.SPEC.versions.highest)
    if not cls.SPEC.versions.covers(version):
        raise DecodeError(f"{cls.__name__} has no version {version}")
    return decode(cls, version, data, _INT16.size), version
