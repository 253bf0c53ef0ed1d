"""An object store that encrypts and authenticates the objects of a backup. envelope.py defines the format.

An object is split into chunks, which are encrypted with AES-256-GCM. Each write of an object derives a new encryption
key from the backup's secret, with HKDF-SHA256.

- HKDF's salt is the object's header, which contains random bytes from the operating system (even in a simulation). So
  writing an object again never reuses a nonce with the same key.
- HKDF's info contains the object's name. So an object cannot be decrypted under another name.
- A chunk's nonce is the chunk's number (11 bytes), followed by one byte that is 1 only for the last chunk. So
  decryption fails if chunks are reordered, or if the object's end is cut off.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from itertools import count, islice
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from config.backup_secret import BackupSecret
from protocol.wire import Buffer
from storage.backup.envelope import (
    CHUNK_BYTES,
    HEADER_BYTES,
    SALT_BYTES,
    STORED_CHUNK_BYTES,
    TAG_BYTES,
    chunk_position,
    encode_envelope_header,
    plain_size,
    read_secret_id,
)
from storage.backup.secret_check import check_secret_id
from storage.remote.errors import CorruptObjectError, PartlyCorruptError, StoreUnavailableError
from storage.remote.object_store import ObjectInfo, ObjectStore

_KEY_BYTES: Final = 32
_READ_ATTEMPTS: Final = 3
_INFO: Final = b"barnabas backup object "
_CHUNKS_PER_PART: Final = 16
"""How many chunks of an upload are encrypted at a time. With this limit, an encrypted upload needs little more memory
than an unencrypted one.
"""


class EncryptedStore:
    """Wraps an object store, encrypting objects on write and decrypting them on read.

    Positions and sizes refer to the plaintext. Nothing is cached, because someone may replace the contents of the
    wrapped store between two calls.
    """

    def __init__(self, store: ObjectStore, secret: BackupSecret) -> None:
        self._store = store
        self._secret = secret
        self._secret_id = secret.id

    def put(self, key: str, parts: Iterable[Buffer]) -> int:
        return plain_size(self._store.put(key, self._encrypt(key, parts)))

    def create(self, key: str, data: Buffer) -> None:
        self._store.create(key, b"".join(self._encrypt(key, (data,))))

    def get(self, key: str) -> bytes:
        stored = memoryview(self._store.get(key))
        cipher = self._open_cipher(key, stored)
        if (len(stored) - HEADER_BYTES) % STORED_CHUNK_BYTES < TAG_BYTES:
            raise CorruptObjectError(f"{key} is damaged: its end is missing")
        plain, damaged = _decrypt_chunks(cipher, 0, stored[HEADER_BYTES:])
        if damaged:
            raise CorruptObjectError(_describe_damage(key, damaged[0]))
        return bytes(plain)

    def get_range(self, key: str, position: int, size: int) -> Buffer:
        data = self.get_at_most(key, position, size)
        if len(data) < size:
            raise CorruptObjectError(f"{key} ends before byte {position + size}")
        return data

    def get_at_most(self, key: str, position: int, size: int) -> Buffer:
        """Returns up to `size` decrypted bytes of an object, starting at `position`.

        Raises PartlyCorruptError if any of the encrypted chunks in the requested range fails authentication.
        """
        if not size:
            return b""
        first, skipped = divmod(position, CHUNK_BYTES)
        plain, damaged = self._read_chunks(key, first, (position + size - 1) // CHUNK_BYTES)
        data = plain[skipped : skipped + size]
        if damaged:
            starts = (number * CHUNK_BYTES - position for number in damaged)
            holes = [range(max(each, 0), each + CHUNK_BYTES) for each in starts]
            raise PartlyCorruptError(_describe_damage(key, damaged[0]), bytes(data), holes)
        return data

    def list(self, prefix: str = "", start_after: str = "") -> Iterator[ObjectInfo]:
        return (each._replace(size=plain_size(each.size)) for each in self._store.list(prefix, start_after))

    def delete(self, keys: Iterable[str]) -> None:
        self._store.delete(keys)

    def copy(self, source: str, target: str) -> None:
        self.put(target, (self.get(source),))  # The key depends on the name.

    def _read_chunks(self, key: str, first: int, last: int) -> tuple[memoryview, Sequence[int]]:
        start, end = chunk_position(first), chunk_position(last + 1)
        if not first:
            stored = memoryview(self._store.get_at_most(key, 0, end))
            return _decrypt_chunks(self._open_cipher(key, stored), first, stored[start:])
        header = self._read_header(key)
        for _ in range(_READ_ATTEMPTS):
            cipher = self._open_cipher(key, header)
            stored = memoryview(self._store.get_at_most(key, start, end - start))
            plain, damaged = _decrypt_chunks(cipher, first, stored)
            # An upload that had timed out may land between the two reads, with the same content and another salt.
            if not damaged or header == (header := self._read_header(key)):
                return plain, damaged
        raise StoreUnavailableError(f"{key} keeps changing while it is read")

    def _read_header(self, key: str) -> memoryview:
        return memoryview(self._store.get_at_most(key, 0, HEADER_BYTES))

    def _derive_cipher(self, key: str, header: bytes) -> AESGCM:
        return AESGCM(HKDF(SHA256(), _KEY_BYTES, header, _INFO + key.encode()).derive(self._secret.value))

    def _open_cipher(self, key: str, start: memoryview) -> AESGCM:
        secret_id = read_secret_id(start)
        if secret_id is None:
            raise CorruptObjectError(f"{key} is damaged, or is not an encrypted object that this release can read")
        check_secret_id(self._store, key, secret_id, self._secret_id)
        return self._derive_cipher(key, bytes(start[:HEADER_BYTES]))

    def _encrypt(self, key: str, parts: Iterable[Buffer]) -> Iterator[Buffer]:
        header = encode_envelope_header(key, self._secret_id, os.urandom(SALT_BYTES))
        cipher = self._derive_cipher(key, header)
        yield header
        chunks = enumerate(_split_into_chunks(parts))
        while some := tuple(islice(chunks, _CHUNKS_PER_PART)):
            part = memoryview(bytearray(sum(len(chunk) + TAG_BYTES for _, chunk in some)))
            for start, (number, chunk) in zip(count(0, STORED_CHUNK_BYTES), some):
                cipher.encrypt_into(_nonce(number, len(chunk)), chunk, None, part[start : start + STORED_CHUNK_BYTES])
            yield part


def _split_into_chunks(parts: Iterable[Buffer]) -> Iterator[Buffer]:
    """Regroups the parts into chunks of CHUNK_BYTES. The last chunk is always shorter, and may be empty."""
    pending = bytearray()
    for part in parts:
        rest = memoryview(part)
        if pending:
            missing = CHUNK_BYTES - len(pending)
            pending += rest[:missing]
            rest = rest[missing:]
            if len(pending) < CHUNK_BYTES:
                continue
            yield pending
        whole_bytes = len(rest) - len(rest) % CHUNK_BYTES
        yield from (rest[start : start + CHUNK_BYTES] for start in range(0, whole_bytes, CHUNK_BYTES))
        pending = bytearray(rest[whole_bytes:])
    yield pending


def _nonce(number: int, plain_bytes: int) -> bytes:
    return (number << 8 | (plain_bytes < CHUNK_BYTES)).to_bytes(12, "big")


def _decrypt_chunks(cipher: AESGCM, first: int, stored: memoryview) -> tuple[memoryview, list[int]]:
    """Decrypts consecutive chunks of an encrypted object. `first` is the number of the first chunk in `stored`.

    Returns the plaintext, and the numbers of the damaged chunks. A damaged chunk's plaintext is filled with 0xFF.
    """
    plain, damaged, size = memoryview(bytearray(len(stored))), [], 0
    for number, start in enumerate(range(0, len(stored), STORED_CHUNK_BYTES), first):
        chunk = stored[start : start + STORED_CHUNK_BYTES]
        if len(chunk) < TAG_BYTES:
            break
        target = plain[size : size + len(chunk) - TAG_BYTES]
        try:
            cipher.decrypt_into(_nonce(number, len(target)), chunk, None, target)
        except InvalidTag:
            target[:] = b"\xff" * len(target)
            damaged.append(number)
        size += len(target)
    return plain[:size], damaged


def _describe_damage(key: str, chunk_number: int) -> str:
    return f"{key} is damaged or was changed: the chunk at byte {chunk_number * CHUNK_BYTES} fails authentication"
