"""Messages of the formats 0 and 1."""

import struct
from zlib import crc32


def field(data: bytes | None) -> bytes:
    return struct.pack(">i", -1) if data is None else struct.pack(">i", len(data)) + data


def message(
    offset: int, key: bytes | None, value: bytes | None, *, magic: int = 1, attributes: int = 0, timestamp: int = 1000
) -> bytes:
    body = struct.pack(">bb", magic, attributes)
    if magic:
        body += struct.pack(">q", timestamp)
    body += field(key) + field(value)
    return struct.pack(">qiI", offset, len(body) + 4, crc32(body)) + body
