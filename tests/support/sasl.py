"""A SASL client for tests, independent of the node's own, so that the two do not share bugs."""

from __future__ import annotations

import base64
import hashlib
import hmac
import secrets
from collections.abc import Generator
from functools import cache

ITERATIONS = 4096
HASHES = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}

Exchange = Generator[bytes, bytes]
"""Yields the messages to send, and receives the responses."""


def plain(user: str, password: str, *, authorization_id: str = "") -> Exchange:
    yield f"{authorization_id}\0{user}\0{password}".encode()


@cache
def salted(mechanism: str, password: str, salt: bytes, iterations: int = ITERATIONS) -> bytes:
    return hashlib.pbkdf2_hmac(HASHES[mechanism], password.encode(), salt, iterations)


def scram(
    mechanism: str, user: str, password: str, *, authorization_id: str = "", replayed_nonce: str | None = None
) -> Exchange:
    """RFC 5802 without channel binding; also verifies the server's proof. `authorization_id` is the user to
    impersonate, and `replayed_nonce` replaces the server's nonce in the last message."""
    digest = HASHES[mechanism]
    nonce = secrets.token_urlsafe(18)
    first = f"n={user.replace('=', '=3D').replace(',', '=2C')},r={nonce}"
    header = f"n,a={authorization_id}," if authorization_id else "n,,"
    challenge = (yield f"{header}{first}".encode()).decode()
    parts = dict(part.split("=", 1) for part in challenge.split(","))
    assert parts["r"].startswith(nonce) and parts["r"] != nonce
    key = salted(mechanism, password, _base64(parts["s"]), int(parts["i"]))
    client_key = hmac.digest(key, b"Client Key", digest)
    last = f"c={_text(header.encode())},r={replayed_nonce or parts['r']}"
    said = f"{first},{challenge},{last}".encode()
    signature = hmac.digest(hashlib.new(digest, client_key).digest(), said, digest)
    proof = bytes(one ^ other for one, other in zip(client_key, signature, strict=True))
    final = yield f"{last},p={_text(proof)}".encode()
    expected = hmac.digest(hmac.digest(key, b"Server Key", digest), said, digest)
    assert final.decode() == f"v={_text(expected)}", final


def _base64(text: str) -> bytes:
    return base64.b64decode(text)


def _text(data: bytes) -> str:
    return base64.b64encode(data).decode()
