"""OAUTHBEARER's messages: the client's token, and the server's refusal (RFC 7628, KIP-255, KIP-342).

    client  n,a=alice,^Aauth=Bearer TOKEN^Akey=value^A^A
    server  nothing, or {"status":"invalid_token"}, which the client acknowledges with ^A

Counterpart: OAuthBearerClientInitialResponse, OAuthBearerSaslServer.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from protocol.errors import DecodeError

SEPARATOR: Final = "\x01"
ACKNOWLEDGED_REFUSAL: Final = b"\x01"
"""The client's acknowledgement of a rejected token."""

_SASL_NAME: Final = r"(?:[\x01-\x2b\x2d-\x3c\x3e-\x7f]|=2C|=3D)+"
_KEY: Final = r"[A-Za-z]+"
_VALUE: Final = r"[\x21-\x7e \t\r\n]+"
_FIRST: Final = re.compile(rf"n,(?:a=({_SASL_NAME}))?,\x01((?:{_KEY}={_VALUE}\x01)*)\x01")
_AUTH: Final = re.compile(r"(\w+) +([-_~+/.a-zA-Z0-9]+=*)", re.ASCII)


class BearerMessage(NamedTuple):
    authorization_id: str
    token: str
    extensions: Mapping[str, str]

    def __repr__(self) -> str:
        return "BearerMessage(hidden)"


def encode_bearer(token: str, extensions: Mapping[str, str]) -> bytes:
    """Encodes the client's first OAUTHBEARER message.

    Raises ValueError if an extension's name or value is not allowed.
    """
    for key, value in extensions.items():
        if key == "auth" or not re.fullmatch(_KEY, key) or not re.fullmatch(_VALUE, value):
            raise ValueError(f"the SASL extension {key} cannot be sent")
    pairs = "".join(f"{key}={value}{SEPARATOR}" for key, value in extensions.items())
    return f"n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}{pairs}{SEPARATOR}".encode()


def decode_bearer(data: bytes) -> BearerMessage:
    match = _FIRST.fullmatch(data.decode("utf-8", "replace"))
    if match is None:
        raise DecodeError("the client's OAUTHBEARER message cannot be read")
    pairs = dict(each.split("=", 1) for each in match[2].split(SEPARATOR) if each)
    auth = _AUTH.fullmatch(pairs.pop("auth", ""))
    if auth is None or auth[1].lower() != "bearer":
        raise DecodeError("the client's OAUTHBEARER message holds no bearer token")
    authorization_id = (match[1] or "").replace("=2C", ",").replace("=3D", "=")
    return BearerMessage(authorization_id, auth[2], pairs)
