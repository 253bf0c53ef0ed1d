"""The jobs that write and read the objects of remote segments. They run in a child process that does the node's object
store I/O.
"""

from __future__ import annotations

import itertools
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from protocol.ids import uuid_to_string
from protocol.records.batch import MAGIC_POSITION
from protocol.wire import Buffer
from storage import transaction_index
from storage.files import BytesReader, File, PositionalReader
from storage.offset_index import CorruptIndexError, OffsetIndex
from storage.remote.errors import CorruptObjectError, ObjectNotFoundError, StoreAccessError, StoreError
from storage.remote.folder_store import DiskFolderStore
from storage.remote.jobs import read_range
from storage.remote.manifest import (
    INDEX_NAMES,
    ByteRange,
    Encryption,
    Manifest,
    SegmentIdentity,
    decode_manifest,
    encode_manifest,
)
from storage.remote.object_store import ObjectStore
from storage.remote.segment_format import (
    INDEXES_SUFFIX,
    LOG_SUFFIX,
    MANIFEST_SUFFIX,
    KeyPair,
    SegmentFormat,
    SegmentIndexes,
    segment_name,
)
from storage.remote.segment_metadata import RemoteSegment
from storage.remote.upload_pacer import PACER
from storage.time_index import TimeIndex

if TYPE_CHECKING:
    from storage.remote.encryption import SegmentCipher

INDEX_ENTRIES_MAX: Final = 4096
"""The maximum number of entries cached for one remote index. A larger index is thinned out evenly.

Thinning lets the default cache hold the indexes of about a thousand full segments instead of sixteen. The drawback is
that a lookup in a thinned index has to scan up to 256 KB of batches. The scan costs little, because a remote segment is
downloaded in large blocks. The scanned batches are in a block that the fetch needs anyway.
"""

type Index = OffsetIndex | TimeIndex | transaction_index.TransactionIndex

_PART_BYTES: Final = 256 << 10
"""The size of the pieces of an upload. With pieces of 1 MiB, an upload to a folder took longer and more CPU time."""
_OFFSET_BYTES: Final = 8
_CODEC_POSITIONS: Final = {0: 17, 1: 17, 2: 22}
"""Maps each magic value (message format) to the position of the compression codec's byte within a batch."""
_CODEC_MASK: Final = 7
# Each step makes a copy of the chunk. One chunk at a time in each direction bounds the memory of the process.
_ENCODING_LOCK: Final = threading.Lock()
_DECODING_LOCK: Final = threading.Lock()


@dataclass(frozen=True, slots=True)
class CopySegment:
    """An object store job that uploads the first `size` bytes of a segment file, followed by the segment's indexes and
    manifest. The job returns the total size of these three objects.
    """

    name: str
    size: int
    indexes: SegmentIndexes
    segment_fields: Mapping[str, object]
    format: SegmentFormat
    max_bytes_per_second: int
    content: bytes | None = None
    """The segment's bytes to upload, or None if the job reads them from a file."""

    def run(self, store: ObjectStore, files: Sequence[File]) -> int:
        file, options = files[0] if self.content is None else BytesReader(self.content), self.format
        PACER.bytes_per_second = self.max_bytes_per_second
        cipher = _new_cipher(options.key_pair)
        compresses = options.compresses and not (options.skips_compressed_segments and _is_compressed(file))
        positions: Sequence[int]
        if cipher is None and not compresses:
            parts: Iterator[Buffer] = read_range(file, 0, self.size, _PART_BYTES)
            positions = range(0, self.size, options.chunk_bytes)
        else:
            positions = []
            parts = self._transformed_parts(file, compresses, cipher, positions)
        stored_size = store.put(self.name + LOG_SUFFIX, PACER.pace(parts))

        # As in Aiven's plug-in, an empty index stays empty.
        indexes = [cipher.encrypt(data) if cipher and data else data for data in self.indexes if data is not None]
        starts = itertools.accumulate(map(len, indexes), initial=0)
        places = {name: ByteRange(at, len(data)) for name, at, data in zip(INDEX_NAMES, starts, indexes, strict=False)}
        indexes_size = store.put(self.name + INDEXES_SUFFIX, indexes)

        encryption, overhead = (cipher.encryption, cipher.OVERHEAD_BYTES) if cipher else (None, 0)
        manifest = Manifest(self.size, options.chunk_bytes, positions, stored_size, compresses, encryption, places)
        encoded = encode_manifest(manifest, self.segment_fields, overhead)
        return stored_size + indexes_size + store.put(self.name + MANIFEST_SUFFIX, (encoded,))

    def _transformed_parts(
        self, file: PositionalReader, compresses: bool, cipher: SegmentCipher | None, positions: list[int]
    ) -> Iterator[Buffer]:
        """Cuts the segment into chunks, compresses and encrypts the chunks if requested, and yields the result in small
        parts.

        The position of each chunk in the uploaded object is appended to `positions`.
        """
        position, chunk_bytes = 0, self.format.chunk_bytes
        for start in range(0, self.size, chunk_bytes):
            with _ENCODING_LOCK:
                size = min(chunk_bytes, self.size - start)
                [chunk] = read_range(file, start, size, size)
                if compresses:
                    chunk = _compress(chunk)
                if cipher is not None:
                    chunk = cipher.encrypt(chunk)
            positions.append(position)
            position += len(chunk)
            for part_start in range(0, len(chunk), _PART_BYTES):
                yield chunk[part_start : part_start + _PART_BYTES]
            del chunk


def _is_compressed(file: PositionalReader) -> bool:
    header = file.pread(max(_CODEC_POSITIONS.values()) + 1, 0).ljust(32, b"\0")
    return bool(header[_CODEC_POSITIONS.get(header[MAGIC_POSITION], 0)] & _CODEC_MASK)


def _compress(chunk: bytes) -> bytes:
    import zstandard

    # Aiven's plug-in allocates by the content size in the frame.
    return zstandard.ZstdCompressor(write_content_size=True, write_checksum=True).compress(chunk)


@dataclass(frozen=True, slots=True)
class FetchIndexes:
    segment: RemoteSegment
    key_pairs: tuple[KeyPair, ...] = ()

    def run(self, store: ObjectStore, files: Sequence[File]) -> SegmentIndexes:
        manifest, object_name = read_manifest(store, self.segment), segment_name(self.segment)
        data = store.get_range(object_name + INDEXES_SUFFIX, 0, _indexes_size(manifest))
        found = {
            name: _decrypt_index(data[position : position + size], manifest, self.key_pairs, object_name)
            for name, (position, size) in manifest.indexes.items()
        }
        offset, timestamp, producer_snapshot, leader_epochs = (found[name] for name in INDEX_NAMES[:-1])
        return SegmentIndexes(offset, timestamp, producer_snapshot, leader_epochs, found.get("transaction"))


def _indexes_size(manifest: Manifest) -> int:
    return max(position + size for position, size in manifest.indexes.values())


@dataclass(frozen=True, slots=True)
class VerifySegment:
    """An object store job that checks a remote segment without downloading its records. The segment's objects must
    exist, be readable, and belong to this segment.
    """

    segment: RemoteSegment
    key_pairs: tuple[KeyPair, ...] = ()

    def run(self, store: ObjectStore, files: Sequence[File]) -> None:
        segment, name = self.segment, segment_name(self.segment)
        manifest = read_manifest(store, segment)
        _open_cipher(manifest.encryption, self.key_pairs, name)
        for suffix, size in ((INDEXES_SUFFIX, _indexes_size(manifest)), (LOG_SUFFIX, manifest.stored_size)):
            if size:
                store.get_range(name + suffix, size - 1, 1)
        if manifest.is_plain and manifest.size:
            offset = int.from_bytes(store.get_range(name + LOG_SUFFIX, 0, _OFFSET_BYTES), signed=True)
            if not segment.start_offset <= offset <= segment.end_offset:
                raise CorruptObjectError(f"{name}{LOG_SUFFIX} begins at offset {offset}, outside of its segment")


class LoadedIndex(NamedTuple):
    name: str
    manifest: Manifest
    entries: Index
    size: int
    """The size of the index in bytes. If the index was thinned out, this is roughly the size of the remaining
    entries.
    """
    damage: str | None = None
    """Why the offset or time index is unusable, or None. If the index is unusable, `entries` is empty, so lookups are
    slow but still correct.
    """


@dataclass(frozen=True, slots=True)
class LoadIndex:
    """An object store job that reads a remote segment's manifest, and decodes one of the segment's indexes: `offset`,
    `timestamp` or `transaction`.
    """

    segment: RemoteSegment
    index_name: str
    key_pairs: tuple[KeyPair, ...] = ()

    def run(self, store: ObjectStore, files: Sequence[File]) -> LoadedIndex:
        manifest, name = read_manifest(store, self.segment), segment_name(self.segment)
        key, place = name + INDEXES_SUFFIX, manifest.indexes.get(self.index_name, ByteRange(0, 0))
        stored = store.get_range(key, *place) if place.size else b""
        data = _decrypt_index(stored, manifest, self.key_pairs, name)
        try:
            entries = self._decode(data, manifest)
        except CorruptIndexError as error:
            damage = f"the {self.index_name} index in {key} is corrupt: {error}"
            if self.index_name == "transaction":
                raise CorruptObjectError(damage) from None
            return LoadedIndex(name, manifest, self._decode(b"", manifest), 0, damage)
        if isinstance(entries, OffsetIndex | TimeIndex):
            step = len(entries) // INDEX_ENTRIES_MAX + 1
            return LoadedIndex(name, manifest, entries.part(0, len(entries), step), len(data) // step)
        return LoadedIndex(name, manifest, entries, len(data))

    def _decode(self, data: bytes, manifest: Manifest) -> Index:
        if self.index_name == "offset":
            return OffsetIndex.decode(self.segment.start_offset, data, manifest.size)
        if self.index_name == "timestamp":
            return TimeIndex.decode(self.segment.start_offset, data)
        entries = transaction_index.decode(self.segment.start_offset, data)
        if entries and entries[-1].last_offset > self.segment.end_offset:
            raise CorruptIndexError(f"{entries[-1]} ends after its segment")
        return entries


def read_manifest(store: ObjectStore, segment: RemoteSegment) -> Manifest:
    """Reads a remote segment's manifest. Raises CorruptObjectError if it is invalid, or describes another segment."""
    key = segment_name(segment) + MANIFEST_SUFFIX
    manifest = decode_manifest(store.get(key), key)
    expected = SegmentIdentity(uuid_to_string(segment.id), segment.start_offset, segment.end_offset)
    if manifest.identity not in (None, expected):
        raise CorruptObjectError(f"{key} belongs to another segment: {manifest.identity} instead of {expected}")
    if manifest.size != segment.size:
        raise CorruptObjectError(f"{key} describes {manifest.size} bytes, but its segment has {segment.size}")
    return manifest


def _decrypt_index(data: Buffer, manifest: Manifest, key_pairs: tuple[KeyPair, ...], name: str) -> bytes:
    cipher = _open_cipher(manifest.encryption, key_pairs, name) if data else None
    return bytes(data) if cipher is None else cipher.decrypt(data, name + INDEXES_SUFFIX)


@dataclass(frozen=True, slots=True)
class DownloadRange:
    """An object store job that downloads a byte range of a remote segment.

    The job decrypts and decompresses the bytes, and writes them to the start of the local file that the caller passes
    in.
    """

    name: str
    size: int
    chunks: tuple[ByteRange, ...]
    """The adjacent byte ranges of the `.log` object to download."""
    chunk_bytes: int
    is_compressed: bool
    encryption: Encryption | None
    key_pairs: tuple[KeyPair, ...]

    @classmethod
    def of(cls, name: str, manifest: Manifest, position: int, size: int, keys: tuple[KeyPair, ...]) -> DownloadRange:
        """Creates the job for a byte range of a segment.

        If the segment is compressed or encrypted, the range must consist of whole chunks.
        """
        if manifest.is_plain:
            return cls(name, size, (ByteRange(position, size),), size, False, None, ())
        chunk_bytes = manifest.chunk_bytes
        chunks = manifest.stored_chunks(position // chunk_bytes, -(-(position + size) // chunk_bytes))
        return cls(name, size, tuple(chunks), chunk_bytes, manifest.is_compressed, manifest.encryption, keys)

    def run(self, store: ObjectStore, files: Sequence[File]) -> None:
        [file], key, start = files, self.name + LOG_SUFFIX, self.chunks[0].position
        cipher = _open_cipher(self.encryption, self.key_pairs, self.name)
        is_plain = cipher is None and not self.is_compressed
        if is_plain and isinstance(store, DiskFolderStore) and store.send_range(key, start, self.size, file):
            return
        stored = memoryview(store.get_range(key, start, sum(chunk.size for chunk in self.chunks)))
        if is_plain:
            file.pwritev((stored,), 0)
            return
        for (position, size), written in zip(self.chunks, range(0, self.size, self.chunk_bytes), strict=True):
            chunk = stored[position - start : position - start + size]
            with _DECODING_LOCK:
                file.pwritev((self._decode(chunk, min(self.chunk_bytes, self.size - written), cipher, key),), written)

    def _decode(self, chunk: Buffer, size: int, cipher: SegmentCipher | None, key: str) -> Buffer:
        if cipher is not None:
            chunk = cipher.decrypt(chunk, key)
        if self.is_compressed:
            chunk = _decompress(chunk, size, key)
        if len(chunk) != size:
            raise CorruptObjectError(f"a chunk of {key} has {len(chunk)} bytes instead of {size}")
        return chunk


def _decompress(frame: Buffer, size: int, key: str) -> bytes:
    import zstandard

    try:
        if zstandard.frame_content_size(frame) not in (size, -1):
            raise CorruptObjectError(f"a chunk of {key} does not decompress to {size} bytes")
        return zstandard.ZstdDecompressor().decompress(frame, max_output_size=size)
    except zstandard.ZstdError as error:
        raise CorruptObjectError(f"a chunk of {key} cannot be decompressed: {error}") from None


@dataclass(frozen=True, slots=True)
class CheckStore:
    """An object store job that writes, reads and deletes a small test object, and tests the encryption keys. If
    `writes` is False, the job lists objects instead of using a test object.

    The job raises StoreError if it cannot write or read the object, or use the keys. If only the deletion fails, the
    job returns the error message instead, because uploads and reads still work.
    """

    key: str
    key_pairs: tuple[KeyPair, ...] = ()
    writes: bool = True

    def run(self, store: ObjectStore, files: Sequence[File]) -> str | None:
        for key_pair in self.key_pairs:
            _new_cipher(key_pair)
        if not self.writes:
            next(store.list(self.key + "/"), None)
            return None
        content = b"A Barnabas node checks its access with this object.\n"
        store.put(self.key, (content,))
        try:
            if store.get(self.key) != content:
                raise StoreAccessError(f"the data read back from {self.key} differs from the data written")
        except ObjectNotFoundError:
            return None  # A node with the same id, of another cluster on this prefix, has deleted it.
        try:
            store.delete((self.key,))
        except StoreError as error:
            return str(error)
        return None


def _new_cipher(key_pair: KeyPair | None) -> SegmentCipher | None:
    if key_pair is None:
        return None
    from storage.remote.encryption import new_cipher

    return new_cipher(key_pair)


def _open_cipher(encryption: Encryption | None, key_pairs: tuple[KeyPair, ...], name: str) -> SegmentCipher | None:
    if encryption is None:
        return None
    from storage.remote.encryption import open_cipher

    return open_cipher(encryption, key_pairs, name + MANIFEST_SUFFIX)
