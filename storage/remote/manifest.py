"""The manifest of a remote segment, `.rsm-manifest`, in the JSON format of Aiven's plug-in.

The `.log` object is the segment cut into chunks of equal size, each of them optionally compressed and then encrypted.
The manifest has the chunks' stored sizes, and the positions of the indexes in the `.indexes` object.
"""

from __future__ import annotations

import base64
import itertools
import json
from array import array
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from common.quantities import INT_MAX
from storage.remote.errors import CorruptObjectError

INDEX_NAMES: Final = ("offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction")
"""The names of a segment's indexes, in their order in the `.indexes` object. Only the transaction index may be
missing.
"""


class ByteRange(NamedTuple):
    position: int
    size: int


class Encryption(NamedTuple):
    key_pair_id: str
    encrypted_data_key: bytes
    aad: bytes


class SegmentIdentity(NamedTuple):
    id: str
    start_offset: int
    end_offset: int


class Manifest(NamedTuple):
    size: int
    """The size in bytes of the segment file, before compression and encryption."""
    chunk_bytes: int
    chunk_positions: Sequence[int]
    """The position of each chunk in the `.log` object."""
    stored_size: int
    is_compressed: bool
    encryption: Encryption | None
    indexes: Mapping[str, ByteRange]
    identity: SegmentIdentity | None = None
    """The id and offsets of the segment that this manifest describes.

    Only `decode_manifest` sets this field. It stays None for manifests from early versions of Aiven's plug-in.
    """

    @property
    def is_plain(self) -> bool:
        """Whether the segment is stored without compression or encryption, so that the `.log` object equals the segment
        file.
        """
        return not self.is_compressed and self.encryption is None

    def stored_chunks(self, first: int, end: int) -> list[ByteRange]:
        """Returns the byte ranges in the `.log` object of the chunks numbered from `first` up to, but excluding,
        `end`.
        """
        bounds = [*self.chunk_positions[first : end + 1]]
        if end >= len(self.chunk_positions):
            bounds.append(self.stored_size)
        return [ByteRange(start, stop - start) for start, stop in itertools.pairwise(bounds)]


def encode_manifest(manifest: Manifest, segment_fields: Mapping[str, object], chunk_overhead: int) -> bytes:
    """Encodes a remote segment's manifest as JSON. `chunk_overhead` is the number of bytes that encryption adds to a
    chunk.
    """
    positions = manifest.chunk_positions
    chunk_index: dict[str, object] = {
        "type": "variable" if manifest.is_compressed else "fixed",
        "originalChunkSize": manifest.chunk_bytes,
        "originalFileSize": manifest.size,
    }
    if manifest.is_compressed:
        sizes = [chunk.size for chunk in manifest.stored_chunks(0, len(positions))]
        chunk_index["transformedChunks"] = _to_base64(_zstandard().compress(encode_chunk_sizes(sizes)))
    else:
        chunk_index["transformedChunkSize"] = manifest.chunk_bytes + chunk_overhead
        chunk_index["finalTransformedChunkSize"] = manifest.stored_size - positions[-1] if positions else 0
    indexes = manifest.indexes
    fields: dict[str, object] = {
        "version": "1",
        "chunkIndex": chunk_index,
        "segmentIndexes": {name: indexes[name]._asdict() if name in indexes else None for name in INDEX_NAMES},
        "compression": manifest.is_compressed,
    }
    if (encryption := manifest.encryption) is not None:
        data_key = f"{encryption.key_pair_id}:{_to_base64(encryption.encrypted_data_key)}"
        fields["encryption"] = {"dataKey": data_key, "aad": _to_base64(encryption.aad)}
    fields["remoteLogSegmentMetadata"] = segment_fields
    return json.dumps(fields, separators=(",", ":")).encode()


def decode_manifest(data: bytes, key: str) -> Manifest:
    """Decodes a remote segment's manifest. Raises CorruptObjectError if the manifest is invalid. `key` identifies the
    manifest in that error.
    """
    try:
        return _decode(json.loads(data))
    except KeyError as error:
        raise CorruptObjectError(f"{key} is not a valid manifest: it lacks the field {error}") from None
    except (ValueError, TypeError, AttributeError, OverflowError, RecursionError) as error:
        raise CorruptObjectError(f"{key} is not a valid manifest: {error}") from None


def _decode(fields: Any) -> Manifest:
    if fields["version"] != "1":
        raise ValueError(f"its version is {fields['version']!r}, and only 1 is supported")
    chunk_index = fields["chunkIndex"]
    size, chunk_bytes = _integer(chunk_index, "originalFileSize"), _integer(chunk_index, "originalChunkSize", 1)
    positions, stored_size = _decode_positions(chunk_index, -(-size // chunk_bytes))
    places = fields["segmentIndexes"]
    indexes = {
        name: ByteRange(_integer(places[name], "position"), _integer(places[name], "size"))
        for name in INDEX_NAMES
        if name != "transaction" or places.get(name) is not None
    }
    encryption = None
    if fields.get("encryption") is not None:
        key_pair_id, _, data_key = fields["encryption"]["dataKey"].rpartition(":")
        encryption = Encryption(key_pair_id, _from_base64(data_key), _from_base64(fields["encryption"]["aad"]))
    if not isinstance(fields["compression"], bool):
        raise ValueError("compression is neither true nor false")
    identity = None
    if segment := fields.get("remoteLogSegmentMetadata"):
        identity = SegmentIdentity(segment["remoteLogSegmentId"]["id"], segment["startOffset"], segment["endOffset"])
    manifest = Manifest(size, chunk_bytes, positions, stored_size, fields["compression"], encryption, indexes, identity)
    if manifest.is_plain and stored_size != size:
        raise ValueError(f"its chunks have {stored_size} bytes, but the segment has {size}")
    return manifest


def _decode_positions(chunk_index: Any, count: int) -> tuple[Sequence[int], int]:
    if chunk_index["type"] == "fixed":
        step = _integer(chunk_index, "transformedChunkSize", 1)
        last = _integer(chunk_index, "finalTransformedChunkSize")
        return range(0, count * step, step), (count - 1) * step + last if count else 0
    if chunk_index["type"] != "variable":
        raise ValueError(f"its chunk index has the unknown type {chunk_index['type']!r}")
    zstandard, frame = _zstandard(), _from_base64(chunk_index["transformedChunks"])
    try:
        if zstandard.frame_content_size(frame) > 4 * count + 9:
            raise ValueError(f"transformedChunks is too long for {count} chunks")
        sizes = decode_chunk_sizes(zstandard.decompress(frame))
    except zstandard.ZstdError as error:
        raise ValueError(f"transformedChunks cannot be decompressed: {error}") from None
    if len(sizes) != count:
        raise ValueError(f"it has the sizes of {len(sizes)} chunks instead of {count}")
    positions = array("q", itertools.accumulate(sizes, initial=0))
    return positions, positions.pop()


def encode_chunk_sizes(sizes: Sequence[int]) -> bytes:
    """Encodes the stored sizes of a segment's chunks for its manifest.

    The encoding has these fields:

    - count (u32): the number of chunks.
    - base (u32): the smallest chunk size, not counting the last chunk.
    - width (u8): the number of bytes in each difference.
    - differences: the chunk's size minus base, for each chunk except the last.
    - last size (u32): the size of the last chunk.

    If there is one chunk, only the count and the last size are written. If there is no chunk, only the count is
    written.
    """
    parts = [len(sizes).to_bytes(4)]
    if len(sizes) > 1:
        base = min(sizes[:-1])
        width = max(1, ((max(sizes[:-1]) - base).bit_length() + 7) // 8)
        parts += [base.to_bytes(4), width.to_bytes(1), *((size - base).to_bytes(width) for size in sizes[:-1])]
    return b"".join([*parts, *(size.to_bytes(4) for size in sizes[-1:])])


def decode_chunk_sizes(data: bytes) -> list[int]:
    count, base, width = int.from_bytes(data[:4]), int.from_bytes(data[4:8]), int.from_bytes(data[8:9])
    expected = 4 + 4 * count if count < 2 else 13 + (count - 1) * width
    if len(data) != expected or (count > 1 and not 1 <= width <= 4):
        raise ValueError("transformedChunks is malformed")
    if count == 0:
        return []
    sizes = [base + int.from_bytes(data[9 + slot * width : 9 + (slot + 1) * width]) for slot in range(count - 1)]
    return [*sizes, int.from_bytes(data[-4:])]


def _integer(fields: Any, name: str, least: int = 0) -> int:
    value = fields[name]
    if type(value) is not int or not least <= value <= INT_MAX:
        raise ValueError(f"{name} is {value!r}")
    return value


def _to_base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _from_base64(text: str) -> bytes:
    return base64.b64decode(text, validate=True)


def _zstandard() -> Any:
    import zstandard

    return zstandard
