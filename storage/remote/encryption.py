"""Encrypts and decrypts segments in tiered storage, with the envelope encryption of Aiven's tiered storage plug-in.

Each segment has a random AES-256 data key. That key is encrypted with an RSA public key, and stored in the segment's
manifest. The RSA padding is OAEP with SHA3-512, which pycryptodome supports and `cryptography` does not. Each chunk and
each index is `IV | ciphertext | tag` of AES-GCM. Keys and IVs come from the operating system even in a simulation.
"""

from __future__ import annotations

import os
from functools import lru_cache
from typing import Any, Final

from Crypto.Cipher import PKCS1_OAEP
from Crypto.Hash import SHA3_512
from Crypto.PublicKey import RSA
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from protocol.wire import Buffer
from storage.remote.errors import CorruptObjectError, StoreAccessError
from storage.remote.manifest import Encryption
from storage.remote.segment_format import KeyPair

_IV_BYTES: Final = 12
_KEY_BYTES: Final = 32
_RSA_BITS_MIN: Final = 8 * (_KEY_BYTES + 2 * SHA3_512.digest_size + 2)


class SegmentCipher:
    OVERHEAD_BYTES: Final = _IV_BYTES + 16

    def __init__(self, data_key: bytes, encryption: Encryption) -> None:
        self.encryption = encryption
        self._aes = AESGCM(data_key)

    def encrypt(self, data: Buffer) -> bytes:
        iv = os.urandom(_IV_BYTES)
        return iv + self._aes.encrypt(iv, data, self.encryption.aad)

    def decrypt(self, data: Buffer, key: str) -> bytes:
        view = memoryview(data)
        try:
            return self._aes.decrypt(view[:_IV_BYTES], view[_IV_BYTES:], self.encryption.aad)
        except InvalidTag, ValueError:
            raise CorruptObjectError(f"{key} was changed or damaged: it fails authentication") from None


def new_cipher(key_pair: KeyPair) -> SegmentCipher:
    data_key = os.urandom(_KEY_BYTES)
    encrypted = _rsa(key_pair.public_key_file).encrypt(data_key)
    # A public key of another pair would make the segment unreadable, and nobody would notice until it is read.
    if _decrypt_data_key(key_pair, encrypted) != data_key:
        raise StoreAccessError(f"{key_pair.private_key_file} is not the private key of {key_pair.public_key_file}")
    return SegmentCipher(data_key, Encryption(key_pair.id, encrypted, os.urandom(_KEY_BYTES)))


@lru_cache(maxsize=256)
def open_cipher(encryption: Encryption, key_pairs: tuple[KeyPair, ...], key: str) -> SegmentCipher:
    """Returns the cipher that decrypts an existing remote segment. `key` is the object key, and is only used in error
    messages.
    """
    key_pair = next((each for each in key_pairs if each.id == encryption.key_pair_id), None)
    if key_pair is None:
        raise StoreAccessError(
            f"{key} is encrypted with the key pair {encryption.key_pair_id!r}, which is not in "
            "rsm.config.encryption.key.pairs"
        )
    data_key = _decrypt_data_key(key_pair, encryption.encrypted_data_key)
    if data_key is None:
        raise StoreAccessError(f"{key_pair.private_key_file} is not the private key for {key}")
    return SegmentCipher(data_key, encryption)


def _decrypt_data_key(key_pair: KeyPair, encrypted: bytes) -> bytes | None:
    try:
        data_key: bytes = _rsa(key_pair.private_key_file).decrypt(encrypted)
    except ValueError, TypeError:
        return None
    return data_key if len(data_key) == _KEY_BYTES else None


def _rsa(path: str) -> Any:
    try:
        with open(path, "rb") as file:
            key = _import_key(file.read())
    except OSError as error:
        raise StoreAccessError(f"cannot read the key file {path}: {error.strerror}") from None
    except ValueError, IndexError, TypeError:
        raise StoreAccessError(f"{path} is not an RSA key in PEM format without a password") from None
    if key.size_in_bits() < _RSA_BITS_MIN:
        raise StoreAccessError(f"the RSA key in {path} has only {key.size_in_bits()} bits; use 2048 or more")
    return PKCS1_OAEP.new(key, hashAlgo=SHA3_512)


@lru_cache(maxsize=32)
def _import_key(pem: bytes) -> RSA.RsaKey:
    """Parses an RSA key. The result is cached, because parsing tests the key's primes, which is slow."""
    return RSA.import_key(pem)
