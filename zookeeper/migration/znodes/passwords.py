"""Passwords as brokers with ZooKeeper keep them there, encrypted with `password.encoder.secret`:

    keyFactoryAlgorithm:PBKDF2WithHmacSHA512,encryptedPassword:BASE64,cipherAlgorithm:AES/CBC/PKCS5Padding,
    keyLength:128,salt:BASE64,initializationVector:BASE64,iterations:4096,passwordLength:8

Counterpart: PasswordEncoder (KIP-226).
"""

from __future__ import annotations

import hashlib
import os
import re
from base64 import b64decode, b64encode
from typing import Final

_CIPHER: Final = re.compile(r"AES/(CBC/PKCS5Padding|GCM/NoPadding)")
_FACTORY: Final = re.compile(r"PBKDF2WithHmacSHA(1|224|256|384|512)")
_ITERATIONS_MAX: Final = 10_000_000
_BLOCK_BITS: Final = 128
_TAG_BYTES: Final = 16


class PasswordError(Exception):
    """The text is no encrypted password, or was encrypted with another secret."""


def decrypt(text: str, secret: str) -> str:
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM
    from cryptography.hazmat.primitives.padding import PKCS7

    fields = dict(part.partition(":")[::2] for part in text.split(","))
    cipher, factory = _CIPHER.fullmatch(fields.get("cipherAlgorithm", "")), fields.get("keyFactoryAlgorithm", "")
    if cipher is None or _FACTORY.fullmatch(factory) is None:
        raise PasswordError("the algorithms are not known")
    try:
        content, vector = b64decode(fields["encryptedPassword"]), b64decode(fields["initializationVector"])
        key = _key(secret, factory, b64decode(fields["salt"]), int(fields["iterations"]), int(fields["keyLength"]))
        if cipher[1].startswith("GCM"):
            plain = AESGCM(key).decrypt(vector, content, None)
        else:
            decryptor = Cipher(algorithms.AES(key), modes.CBC(vector)).decryptor()
            unpadder = PKCS7(_BLOCK_BITS).unpadder()
            padded = decryptor.update(content) + decryptor.finalize()
            plain = unpadder.update(padded) + unpadder.finalize()
        password = plain.decode()
        if len(password) != int(fields["passwordLength"]):
            raise ValueError
    except Exception:  # Each of these steps has errors of its own, and all of them mean the same.
        raise PasswordError("it was encrypted with another secret, or is damaged") from None
    return password


def encrypt(password: str, secret: str) -> str:
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
    from cryptography.hazmat.primitives.padding import PKCS7

    salt, vector, iterations, bits = os.urandom(32), os.urandom(16), 4096, 128
    factory = "PBKDF2WithHmacSHA512"
    padder = PKCS7(_BLOCK_BITS).padder()
    padded = padder.update(password.encode()) + padder.finalize()
    encryptor = Cipher(algorithms.AES(_key(secret, factory, salt, iterations, bits)), modes.CBC(vector)).encryptor()
    fields = {
        "keyFactoryAlgorithm": factory,
        "cipherAlgorithm": "AES/CBC/PKCS5Padding",
        "encryptedPassword": b64encode(encryptor.update(padded) + encryptor.finalize()).decode(),
        "initializationVector": b64encode(vector).decode(),
        "salt": b64encode(salt).decode(),
        "iterations": str(iterations),
        "keyLength": str(bits),
        "passwordLength": str(len(password)),
    }
    return ",".join(f"{name}:{value}" for name, value in fields.items())


def _key(secret: str, factory: str, salt: bytes, iterations: int, bits: int) -> bytes:
    if not 0 < iterations <= _ITERATIONS_MAX or bits not in (128, 192, 256):
        raise ValueError
    return hashlib.pbkdf2_hmac(f"sha{factory.partition('SHA')[2]}", secret.encode(), salt, iterations, bits // 8)
