"""The export file of `barnabas keep-history`. If the node whose metadata is kept is not a voter, this file carries the
metadata to a voter.

The file consists of a checksum, followed by MessagePack.
"""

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
    """Maps each voter's node id to its directory id. In a static quorum, the directory ids are None."""
    offset: int
    epoch: int
    snapshot: bytes
    batches: bytes
    """The batches that the metadata log had before `keep-history` ran."""


def encode_export(export: HistoryExport) -> bytes:
    body = msgspec.msgpack.encode(export)
    return crc32c(body).to_bytes(_CRC_BYTES) + body


def read_export(files: ReadableFiles, path: str) -> HistoryExport:
    """Reads an export file of `barnabas keep-history`. The file holds the metadata of the node that the operator has
    chosen.

    Raises DecodeError if the file is damaged, and OSError if it cannot be read.
    """
    content = files.read_bytes(path)
    body = content[_CRC_BYTES:]
    if crc32c(body) == int.from_bytes(content[:_CRC_BYTES]):
        with suppress(msgspec.DecodeError):
            return msgspec.msgpack.decode(body, type=HistoryExport)
    raise DecodeError(f"{path} is damaged, or is not the {HISTORY_EXPORT} of the chosen node: copy it again")
