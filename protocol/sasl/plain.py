"""The only message of the SASL mechanism PLAIN: authorization id, user name and password, separated by NUL (RFC 4616).

Counterpart: PlainSaslServer, PlainSaslClient.
"""

from __future__ import annotations

from typing import NamedTuple

from protocol.errors import DecodeError


class PlainMessage(NamedTuple):
    authorization_id: str
    name: str
    password: str

    def __repr__(self) -> str:
        return f"PlainMessage({self.name!r}, hidden)"


def encode_plain(name: str, password: str) -> bytes:
    return f"\0{name}\0{password}".encode()


def decode_plain(data: bytes) -> PlainMessage:
    # As in Kafka, invalid UTF-8 yields a password that matches no user.
    parts = data.decode("utf-8", "replace").split("\0")
    if len(parts) != 3:
        raise DecodeError(f"a PLAIN message has 3 parts, and this one {len(parts)}")
    return PlainMessage(*parts)
