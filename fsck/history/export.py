"""The file that carries the kept metadata from a node without a vote to a voter: a checksum, and then MessagePack."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import msgspec

from protocol.errors import DecodeError
from protocol.extensions.files import HISTORY_EXPORT
from protocol.ids import Uuid
from protocol.records.crc import crc32c
from storage.files import ReadableFiles

_CRC_BYTES: Final = 4


class HistoryExport(msgspec.Struct, frozen=True):
    cluster_id: str | None
    side: tuple[int, ...]
    voters: dict[int, Uuid | None]
    """Their directory ids, which a static quorum lacks."""
    offset: int
    epoch: int
    snapshot: bytes
    batches: bytes
    """The metadata log from before the choice."""


def encode_export(export: HistoryExport) -> bytes:
    body = msgspec.msgpack.encode(export)
    return crc32c(body).to_bytes(_CRC_BYTES) + body


def read_export(files: ReadableFiles, path: str) -> HistoryExport:
    """Raises DecodeError and OSError."""
    content = files.read_bytes(path)
    body = content[_CRC_BYTES:]
    if crc32c(body) == int.from_bytes(content[:_CRC_BYTES]):
        with suppress(msgspec.DecodeError):
            return msgspec.msgpack.decode(body, type=HistoryExport)
    raise DecodeError(f"{path} is damaged, or is not the {HISTORY_EXPORT} of the chosen node: copy it again")
