"""Encodes and decodes a journal file.

A file has a fixed size, and is filled with zeros at first, so that a sync changes no metadata of the file system. It
begins with a header, which fits in one sector. Blocks follow. Each is padded to a multiple of `BLOCK_BYTES`, so that a
synced sector is never written again. All numbers are big-endian.

    header  checksum, format version, the journal's id, salt, the file's size
    block   checksum, salt, its own position, the position up to which the file was synced, size of the entries, entries
    entry   size of the folder's name, the segment's base offset, position, size of the bytes, checksum of the
            `PRECEDING_BYTES` before that position; the folder's name; the bytes

A block is valid only if it has the header's salt, which is random. So a new salt voids all blocks with one write.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from struct import Struct
from typing import Final, NamedTuple

from protocol.ids import Uuid
from protocol.records.crc import crc32c
from protocol.wire import Buffer
from storage.files import BLOCK_BYTES

PRECEDING_BYTES: Final = 64
SALT_BYTES: Final = 8
FIRST_BLOCK: Final = BLOCK_BYTES

_VERSION: Final = b"BJ01"
_CHECKSUM_BYTES: Final = 4
_HEADER: Final = Struct(f">4s16s{SALT_BYTES}sI")
_BLOCK: Final = Struct(f">{SALT_BYTES}sIII")
_ENTRY: Final = Struct(">BQQII")
_ZEROS: Final = bytes(BLOCK_BYTES)

BLOCK_HEADER_BYTES: Final = _CHECKSUM_BYTES + _BLOCK.size
ENTRY_HEADER_BYTES: Final = _ENTRY.size


class Entry(NamedTuple):
    folder: str
    base_offset: int
    position: int
    preceding_checksum: int
    data: Buffer


class FileContent(NamedTuple):
    journal_id: Uuid
    entries: list[Entry]
    is_damaged: bool
    """Whether a block is invalid although a later one says that it was synced."""
    is_short: bool
    """Whether the file is shorter than its header says, as during its creation or after an interrupted copy."""


class _Block(NamedTuple):
    position: int
    synced_position: int
    entries: memoryview


def encode_header(journal_id: Uuid, salt: bytes, file_bytes: int) -> bytes:
    header = _HEADER.pack(_VERSION, journal_id, salt, file_bytes)
    return (crc32c(header).to_bytes(_CHECKSUM_BYTES) + header).ljust(FIRST_BLOCK, b"\0")


def encode_entry(folder: bytes, base_offset: int, position: int, preceding: Buffer, data: Buffer) -> tuple[Buffer, ...]:
    """Returns the parts of an entry. `preceding` holds the segment's last `PRECEDING_BYTES` before `position`."""
    return _ENTRY.pack(len(folder), base_offset, position, len(data), crc32c(preceding)), folder, data


def encode_block(salt: bytes, position: int, synced_position: int, entry_parts: Sequence[Buffer]) -> bytes:
    entries = b"".join(entry_parts)
    header = _BLOCK.pack(salt, position, synced_position, len(entries))
    checksum = crc32c(entries, crc32c(header))
    padding = _ZEROS[: -(BLOCK_HEADER_BYTES + len(entries)) % BLOCK_BYTES]
    return b"".join((checksum.to_bytes(_CHECKSUM_BYTES), header, entries, padding))


def decode_file(data: bytes) -> FileContent | None:
    """Returns the live entries of a journal file, or None if its header is invalid.

    A power failure may tear any block that was not synced yet, and keep later ones. None of those was acknowledged, and
    they may continue an entry of the torn block. So the file ends at a torn block.
    """
    header = data[_CHECKSUM_BYTES : _CHECKSUM_BYTES + _HEADER.size]
    if len(header) < _HEADER.size or int.from_bytes(data[:_CHECKSUM_BYTES]) != crc32c(header):
        return None
    version, journal_id, salt, file_bytes = _HEADER.unpack(header)
    if version != _VERSION:
        return None
    blocks = list(_find_valid_blocks(memoryview(data), salt))
    synced_position = max((block.synced_position for block in blocks), default=FIRST_BLOCK)
    entries: list[Entry] = []
    is_damaged = False
    expected_position = FIRST_BLOCK
    for block in blocks:
        if block.position != expected_position:
            if expected_position >= synced_position:
                break
            is_damaged = True
        entries += _decode_entries(block.entries)
        expected_position = block.position + _padded_size(len(block.entries))
    return FileContent(Uuid(journal_id), entries, is_damaged, len(data) < file_bytes)


def _padded_size(entries_size: int) -> int:
    size = BLOCK_HEADER_BYTES + entries_size
    return size + -size % BLOCK_BYTES


def _find_valid_blocks(data: memoryview, salt: bytes) -> Iterator[_Block]:
    position = FIRST_BLOCK
    while position + BLOCK_HEADER_BYTES <= len(data):
        start = position + _CHECKSUM_BYTES
        found_salt, found_position, synced_position, size = _BLOCK.unpack_from(data, start)
        end = position + BLOCK_HEADER_BYTES + size
        belongs_here = found_salt == salt and found_position == position
        if belongs_here and int.from_bytes(data[position:start]) == crc32c(data[start:end]):
            yield _Block(position, synced_position, data[position + BLOCK_HEADER_BYTES : end])
            position += _padded_size(size)
        else:
            position += BLOCK_BYTES


def _decode_entries(data: memoryview) -> Iterator[Entry]:
    start = 0
    while start < len(data):
        name_size, base_offset, position, size, preceding_checksum = _ENTRY.unpack_from(data, start)
        name_start = start + _ENTRY.size
        data_start = name_start + name_size
        start = data_start + size
        folder = str(data[name_start:data_start], "ascii")
        yield Entry(folder, base_offset, position, preceding_checksum, data[data_start:start])
