"""Reads JKS key stores, which were the default format of `keytool` before Java 9.

Keys are encrypted with a SHA-1 key stream, and a final digest verifies the password. Java calls the format weak but
still reads it. Counterparts: sun.security.provider.JavaKeyStore, KeyProtector.
"""

from __future__ import annotations

import hashlib
import hmac
import struct
from typing import Final, NamedTuple

from credentials.der import children, content_of

MAGIC: Final = b"\xfe\xed\xfe\xed"

_DIGEST_BYTES: Final = 20
_WHITENER: Final = b"Mighty Aphrodite"
_KEY_ENTRY: Final = 1
_TRUSTED: Final = 2


class JksError(ValueError):
    """Raised if a JKS key store is damaged, or its password is wrong."""


class JksKey(NamedTuple):
    name: str
    content: bytes
    """The encrypted key."""
    certificates: list[bytes]


class JksStore(NamedTuple):
    keys: list[JksKey]
    trusted: list[bytes]


def read_jks(content: bytes, password: str | None) -> JksStore:
    """Returns the keys and the DER certificates of a JKS key store.

    If `password` is None, the store's integrity is not verified. Raises JksError.
    """
    if password is not None:
        digest = hashlib.sha1(_encode_password(password) + _WHITENER + content[:-_DIGEST_BYTES]).digest()
        if not hmac.compare_digest(digest, content[-_DIGEST_BYTES:]):
            raise JksError("the password is wrong, or the file is damaged")
    store = JksStore([], [])
    reader = _Reader(content)
    version, count = reader.take(">4xII")
    for _ in range(count):
        (kind,) = reader.take(">I")
        name = reader.text().decode("utf-8", "replace")
        reader.take(">Q")  # creation time
        if kind == _TRUSTED:
            store.trusted.append(reader.certificate(version))
        elif kind == _KEY_ENTRY:
            hidden = reader.block()
            (length,) = reader.take(">I")
            chain = [reader.certificate(version) for _ in range(length)]
            if chain:
                store.keys.append(JksKey(name, hidden, chain))
        else:
            raise JksError("it has an entry of an unknown kind")
    return store


class _Reader:
    def __init__(self, content: bytes) -> None:
        self._content = content
        self._position = 0

    def take(self, layout: str) -> tuple[int, ...]:
        try:
            values = struct.unpack_from(layout, self._content, self._position)
        except struct.error:
            raise JksError("the file is damaged: it ends too early") from None
        self._position += struct.calcsize(layout)
        return values

    def text(self) -> bytes:
        (size,) = self.take(">H")
        return self._bytes(size)

    def block(self) -> bytes:
        (size,) = self.take(">I")
        return self._bytes(size)

    def certificate(self, version: int) -> bytes:
        if version > 1:
            self.text()  # the type, always X.509
        return self.block()

    def _bytes(self, size: int) -> bytes:
        taken = self._content[self._position : self._position + size]
        if len(taken) < size:
            raise JksError("the file is damaged: it ends too early")
        self._position += size
        return taken


def decrypt_key(hidden: bytes, password: str) -> bytes:
    """Decrypts a private key from a JKS store, and returns it as PKCS 8.

    `hidden` consists of the salt, the encrypted key and a digest.

    Raises JksError.
    """
    [_, (_, secret)] = children(content_of(hidden))
    secret_key = _encode_password(password)
    salt, body, check = secret[:_DIGEST_BYTES], secret[_DIGEST_BYTES:-_DIGEST_BYTES], secret[-_DIGEST_BYTES:]
    stream, digest = bytearray(), salt
    while len(stream) < len(body):
        digest = hashlib.sha1(secret_key + digest).digest()
        stream += digest
    key = bytes(a ^ b for a, b in zip(body, stream, strict=False))
    if not hmac.compare_digest(hashlib.sha1(secret_key + key).digest(), check):
        raise JksError("the password of the private key is wrong (ssl.key.password)")
    return key


def _encode_password(password: str) -> bytes:
    return password.encode("utf-16-be")
