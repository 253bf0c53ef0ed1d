"""Compresses and decompresses the records of a batch (the bytes after its header) with gzip, snappy, lz4 or zstd.

The output matches Kafka's Compression.wrapForOutput: snappy uses the xerial stream format, and lz4 is one frame of
independent 64 KB blocks. A log must never hold data that Java consumers cannot read. So input is accepted only if
Kafka's wrapForInput would accept it. Malformed input raises DecodeError.

Decompression takes bounded memory and time. `max_bytes` limits the output before it is allocated, and the size of the
input limits the number of blocks and chunks. The number of concatenated gzip streams has a fixed limit.

Each codec's library is imported on first use, since most nodes need only one or two codecs. Kafka's counterpart:
org.apache.kafka.common.compress; KIP-110 (zstd), KIP-390 (levels).
"""

from __future__ import annotations

import threading
import zlib
from collections.abc import Callable
from enum import IntEnum
from functools import cache
from struct import Struct
from typing import TYPE_CHECKING, Any, Final

from protocol.errors import DecodeError
from protocol.wire import Buffer

if TYPE_CHECKING:
    from zstandard import ZstdDecompressor


class CompressionType(IntEnum):
    """The codec ids in the low three bits of a batch's attributes."""

    NONE = 0
    GZIP = 1
    SNAPPY = 2
    LZ4 = 3
    ZSTD = 4


DEFAULT_LEVELS: Final = {CompressionType.GZIP: -1, CompressionType.LZ4: 9, CompressionType.ZSTD: 3}
"""The defaults of compression.gzip.level, compression.lz4.level and compression.zstd.level."""

DEFAULT_MAX_DECOMPRESSED_BYTES: Final = 64 * 1024 * 1024
"""The default limit on a batch's decompressed size.

The limit is about 60 times the default of max.message.bytes. It is still low enough that a decompression bomb costs
only tens of milliseconds.
"""

_U32_LE = Struct("<I")
_U32_BE = Struct(">I")
_XERIAL_MAGIC: Final = b"\x82SNAPPY\x00"
_XERIAL_HEADER: Final = _XERIAL_MAGIC + b"\x00\x00\x00\x01\x00\x00\x00\x01"
_XERIAL_BLOCK_BYTES: Final = 32 * 1024
_LZ4_MAGIC: Final = 0x184D2204
_ZSTD_MAGIC: Final = 0xFD2FB528
_ZSTD_BLOCK_BYTES_MAX: Final = 128 * 1024
_ZSTD_WINDOW_BYTES_MAX: Final = 1 << 27
_ZSTD_KEPT_BYTES_MAX: Final = 4 * 1024 * 1024
"""A zstd decompressor is kept for reuse only if it holds at most this much memory.

This is enough for the 2 MB window of the default level.
"""
_GZIP_MEMBERS_MAX: Final = 64


def compress(codec: int, data: Buffer, level: int | None = None) -> bytes:
    """Compresses the records section of a batch. A `level` of None means Kafka's default for the codec."""
    return _COMPRESSORS[codec](data, level)


def decompress(codec: int, data: Buffer, max_bytes: int = DEFAULT_MAX_DECOMPRESSED_BYTES) -> bytes:
    """Decompresses a records section. Raises DecodeError if the data is malformed, the codec is unknown, or the result
    would exceed `max_bytes`.
    """
    decompressor = _DECOMPRESSORS.get(codec)
    if decompressor is None:
        raise DecodeError(f"unknown compression type {codec}")
    return decompressor(data, max_bytes)


class DecompressionLimitError(DecodeError):
    """The data may be valid, but decompresses to more than the limit."""


def _too_large(codec: str, max_bytes: int) -> DecodeError:
    return DecompressionLimitError(f"{codec} data decompresses to more than {max_bytes} bytes")


def _blocks_max(size: int) -> int:
    """Returns the limit on the number of blocks in `size` bytes of compressed data.

    The limit is far above what any encoder writes, but keeps crafted input from wasting time.
    """
    return size // 16 + 64


# none


def _compress_none(data: Buffer, level: int | None) -> bytes:
    return bytes(data)


def _decompress_none(data: Buffer, max_bytes: int) -> bytes:
    if len(data) > max_bytes:
        raise _too_large("uncompressed", max_bytes)
    return bytes(data)


# gzip: one or more members; trailing garbage is ignored, as in java.util.zip


def _compress_gzip(data: Buffer, level: int | None) -> bytes:
    compressor = zlib.compressobj(-1 if level is None else level, zlib.DEFLATED, 31)
    return compressor.compress(data) + compressor.flush()


@cache
def _import_zlib_ng() -> Any:
    """Returns zlib-ng, which decompresses twice as fast as zlib. It is not used to compress, because only zlib's output
    equals Java's.
    """
    from zlib_ng import zlib_ng

    return zlib_ng


def _decompress_gzip(data: Buffer, max_bytes: int) -> bytes:
    zlib_ng = _import_zlib_ng()
    output: list[bytes] = []
    room = max_bytes
    rest: Buffer = data
    for _ in range(_GZIP_MEMBERS_MAX):
        member = zlib_ng.decompressobj(31)
        try:
            piece = member.decompress(rest, room + 1)
        except zlib_ng.error as error:
            raise DecodeError(f"malformed gzip data: {error}") from None
        room -= len(piece)
        if room < 0:
            raise _too_large("gzip", max_bytes)
        if not member.eof:
            raise DecodeError("gzip data ends too early")
        output.append(piece)
        rest = member.unused_data
        if not rest.startswith(b"\x1f\x8b\x08"):
            return output[0] if len(output) == 1 else b"".join(output)
    raise DecodeError(f"gzip data of more than {_GZIP_MEMBERS_MAX} members")


# snappy: either one raw block, or the stream of snappy-java:
#
#   82 'S' 'N' 'A' 'P' 'P' 'Y' 00 | version int32 | compatible version int32 | { length int32 | raw block }*
#
# Streams may follow each other; a header in the place of a length is skipped.


def _compress_snappy(data: Buffer, level: int | None) -> bytes:
    import cramjam

    view = memoryview(data)
    parts: list[bytes] = [_XERIAL_HEADER]
    for start in range(0, len(view), _XERIAL_BLOCK_BYTES):
        block = bytes(cramjam.snappy.compress_raw(view[start : start + _XERIAL_BLOCK_BYTES]))
        parts += (_U32_BE.pack(len(block)), block)
    return b"".join(parts)


def _decompress_snappy(data: Buffer, max_bytes: int) -> bytes:
    import cramjam

    view = memoryview(data)
    chunks = _xerial_chunks(view) if bytes(view[:8]) == _XERIAL_MAGIC else [view]
    sizes = list(map(_snappy_size, chunks))
    if sum(sizes) > max_bytes:
        raise _too_large("snappy", max_bytes)
    try:
        return b"".join(
            [cramjam.snappy.decompress_raw(chunk) for chunk, size in zip(chunks, sizes, strict=True) if size]
        )
    except cramjam.DecompressionError as error:
        raise DecodeError(f"malformed snappy data: {error}") from None


def _xerial_chunks(view: memoryview) -> list[memoryview]:
    end = len(view)
    if end < 16:
        raise DecodeError("snappy stream ends inside its header")
    if _U32_BE.unpack_from(view, 12)[0] > 1:
        raise DecodeError("snappy stream of an incompatible version")
    chunks: list[memoryview] = []
    position = 16
    chunks_max = _blocks_max(end)
    while position < end:
        if end - position >= 16 and bytes(view[position : position + 8]) == _XERIAL_MAGIC:
            position += 16
            continue
        if end - position < 4:
            raise DecodeError("snappy stream ends inside a chunk length")
        size = _U32_BE.unpack_from(view, position)[0]
        position += 4
        if size > end - position:
            raise DecodeError(f"snappy chunk of {size} bytes where {end - position} remain")
        if len(chunks) == chunks_max:
            raise DecodeError(f"snappy stream of more than {chunks_max} chunks")
        chunks.append(view[position : position + size])
        position += size
    return chunks


def _snappy_size(chunk: memoryview) -> int:
    """Returns the decompressed size that a raw snappy block declares.

    Raises DecodeError if the block is too short to expand to that size. In snappy, 3 bytes of input produce at most 64
    bytes of output.
    """
    size = shift = 0
    for byte in chunk[:5]:
        size |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            break
    else:
        raise DecodeError("malformed snappy length")
    if size > 22 * len(chunk) + 64:
        raise DecodeError(f"snappy block of {len(chunk)} bytes claims to hold {size}")
    return size


# lz4: one frame of independent blocks; as in Kafka, trailing data is ignored and linked blocks are rejected

_LZ4_BLOCK_BYTES_MAX: Final = 4 << 20


@cache
def _import_lz4() -> Any:
    """Returns the `lz4` package, or None if it is not installed. Without `lz4`, the package cramjam is used."""
    try:
        import lz4.block
        import lz4.frame
    except ImportError:
        return None
    return lz4


def _compress_lz4(data: Buffer, level: int | None) -> bytes:
    lz4 = _import_lz4()
    # Kafka's default level 9 means lz4's fast compressor, any other one its high compression of that level.
    fast = level is None or level == DEFAULT_LEVELS[CompressionType.LZ4]
    level = 0 if fast or level is None else max(level, 3)
    if lz4 is None:
        import cramjam

        compressor = cramjam.lz4.Compressor(level=level, content_checksum=False, block_linked=False)
        compressor.compress(bytes(data))
        return bytes(compressor.finish())
    frame: bytes = lz4.frame.compress(
        data, compression_level=level, block_size=lz4.frame.BLOCKSIZE_MAX64KB, block_linked=False, store_size=False
    )
    return frame


def lz4_block_decompressor() -> Callable[[bytes, int], bytes]:
    """Returns a function that decompresses a single lz4 block, up to a given size.

    The produce fast path calls that function from C.
    """
    lz4 = _import_lz4()
    return _cramjam_block_decompressor() if lz4 is None else lz4.block.decompress


@cache
def _cramjam_block_decompressor() -> Callable[[Buffer, int], bytes]:
    import mmap

    import cramjam

    class Output(threading.local):
        def __init__(self) -> None:
            # Anonymous pages cost nothing until they are written, but mapping them takes longer than a small block.
            self.buffer = mmap.mmap(-1, _LZ4_BLOCK_BYTES_MAX, flags=mmap.MAP_PRIVATE)

    output, decompress_into = Output(), cramjam.lz4.decompress_block_into

    def decompress_block(block: Buffer, size_max: int) -> bytes:
        # cramjam tries its input both with and without a size prefix. Without ours, it would accept a block that has
        # its own, which no consumer can read. The size of an lz4 frame's blocks is never the start of a valid block.
        buffer = output.buffer
        try:
            return buffer[: decompress_into(_U32_LE.pack(size_max) + block, buffer)]
        except cramjam.DecompressionError as error:
            raise DecodeError(f"malformed lz4 data: {error}") from None

    return decompress_block


def _decompress_lz4(data: Buffer, max_bytes: int) -> bytes:
    lz4 = _import_lz4()
    view = memoryview(data)
    end, size_max = _lz4_frame(view)
    if lz4 is None:
        return _decompress_lz4_by_block(view[:end], max_bytes)
    frame = lz4.frame.LZ4FrameDecompressor()
    try:
        output: bytes = frame.decompress(view[:end], max_length=min(size_max, max_bytes) + 1)
    except (RuntimeError, MemoryError, EOFError) as error:
        raise DecodeError(f"malformed lz4 data: {error}") from None
    if len(output) > max_bytes:
        raise _too_large("lz4", max_bytes)
    if not frame.eof:
        raise DecodeError("lz4 data ends too early")
    return output


def _decompress_lz4_by_block(frame: memoryview, max_bytes: int) -> bytes:
    """Decompresses a frame that `_lz4_frame` has checked. cramjam's own reader takes 25 µs even for a small frame."""
    from xxhash import xxh32_intdigest

    flags, block_bytes_max = frame[4], 1 << (2 * (frame[5] >> 4) + 8)
    position = 15 if flags & 0x08 else 7
    if frame[position - 1] != xxh32_intdigest(frame[4 : position - 1]) >> 8 & 0xFF:
        raise DecodeError("malformed lz4 data: wrong header checksum")
    decompress_block = _cramjam_block_decompressor()
    output = bytearray()
    while (header := _U32_LE.unpack_from(frame, position)[0]) & 0x7FFFFFFF:
        start = position + 4
        position = start + (header & 0x7FFFFFFF)
        block = frame[start:position]
        if flags & 0x10:
            if _U32_LE.unpack_from(frame, position)[0] != xxh32_intdigest(block):
                raise DecodeError("malformed lz4 data: wrong block checksum")
            position += 4
        is_stored = header & 0x80000000
        output += block if is_stored else decompress_block(block, block_bytes_max)
        if len(output) > max_bytes:
            raise _too_large("lz4", max_bytes)
    if header:
        raise DecodeError("lz4 data ends too early")
    if flags & 0x04 and frame[position + 4 :] != _U32_LE.pack(xxh32_intdigest(output)):
        raise DecodeError("malformed lz4 data: wrong content checksum")
    if flags & 0x08 and int.from_bytes(frame[6:14], "little") not in (0, len(output)):
        raise DecodeError("malformed lz4 data: wrong content size")
    return bytes(output)


def with_lz4_header_checksum(data: Buffer) -> bytes:
    """Returns a copy of an lz4 frame with its header checksum corrected.

    Clients that used message format 0 computed the checksum wrongly. So Kafka ignores the checksum in that format
    (KAFKA-3160).
    """
    import xxhash

    view = memoryview(data)
    _lz4_frame(view)
    position = 14 if view[4] & 0x08 else 6
    checksum = xxhash.xxh32_intdigest(view[4:position]) >> 8 & 0xFF
    return b"".join((view[:position], bytes([checksum]), view[position + 1 :]))


def _lz4_frame(view: memoryview) -> tuple[int, int]:
    """Returns an lz4 frame's end position and its maximum decompressed size.

    Raises DecodeError for the same frames that Kafka's reader rejects.
    """
    if len(view) < 7 or _U32_LE.unpack_from(view)[0] != _LZ4_MAGIC:
        raise DecodeError("not an lz4 frame")
    flags, descriptor = view[4], view[5]
    if flags >> 6 != 1 or flags & 0x03:
        raise DecodeError(f"unsupported lz4 frame flags {flags:#04x}")
    if not flags & 0x20:
        raise DecodeError("lz4 frames of linked blocks are not supported")
    if descriptor & 0x8F or descriptor < 0x40:
        raise DecodeError(f"unsupported lz4 block descriptor {descriptor:#04x}")
    block_bytes_max = 1 << (2 * (descriptor >> 4) + 8)
    block_checksum = 4 if flags & 0x10 else 0
    position = 15 if flags & 0x08 else 7
    for blocks in range(_blocks_max(len(view))):
        if len(view) - position < 4:
            raise DecodeError("lz4 data ends too early")
        size = _U32_LE.unpack_from(view, position)[0] & 0x7FFFFFFF
        position += 4
        if size == 0:
            position += 4 if flags & 0x04 else 0
            return position, blocks * block_bytes_max
        if size > block_bytes_max:
            raise DecodeError(f"lz4 block of {size} bytes in a frame of at most {block_bytes_max}")
        position += size + block_checksum
    raise DecodeError("lz4 data of too many blocks")


# zstd: one or more frames, and skippable frames among them


class _IdleDecompressors(threading.local):
    """Keeps each thread's last zstd decompressor for reuse, because creating one takes longer than decompressing a
    small batch.
    """

    zstd: ZstdDecompressor | None = None


_idle: Final = _IdleDecompressors()


def _compress_zstd(data: Buffer, level: int | None) -> bytes:
    import zstandard

    return zstandard.ZstdCompressor(level=3 if level is None else level).compress(data)


def _decompress_zstd(data: Buffer, max_bytes: int) -> bytes:
    view = memoryview(data)
    output: list[bytes] = []
    room = max_bytes
    position, end = 0, len(view)
    # A run-length block takes only four bytes.
    blocks_left = _blocks_max(end) + max_bytes // _ZSTD_BLOCK_BYTES_MAX
    while position < end:
        frame_end, size_max, blocks_left = _zstd_frame(view, position, blocks_left, room)
        if size_max >= 0:
            output.append(
                _decompress_zstd_frame(view[position:frame_end], min(size_max, room), room < size_max, max_bytes)
            )
            room -= len(output[-1])
        position = frame_end
    if not output:
        raise DecodeError("zstd data without a frame")
    return output[0] if len(output) == 1 else b"".join(output)


def _decompress_zstd_frame(frame: memoryview, size_max: int, limited: bool, max_bytes: int) -> bytes:
    import zstandard

    try:
        if zstandard.frame_content_size(frame) > size_max:
            raise _too_large("zstd", max_bytes) if limited else DecodeError("zstd frame declares too large a size")
        # The output buffer is made at once in its full size, so the size must be a near bound, not max_bytes.
        decompressor = _idle.zstd or zstandard.ZstdDecompressor(max_window_size=_ZSTD_WINDOW_BYTES_MAX)
        _idle.zstd = None
        output = decompressor.decompress(frame, max_output_size=max(size_max, 1))
    except zstandard.ZstdError as error:
        if limited:
            raise DecompressionLimitError(f"malformed zstd data, or larger than {max_bytes} bytes: {error}") from None
        raise DecodeError(f"malformed zstd data: {error}") from None
    if decompressor.memory_size() <= _ZSTD_KEPT_BYTES_MAX:
        _idle.zstd = decompressor
    return output


def _zstd_frame(view: memoryview, start: int, blocks_left: int, room: int) -> tuple[int, int, int]:
    """Measures the zstd frame at `start` by reading its block headers, without decompressing it.

    `blocks_left` is the number of blocks that are still allowed. Returns (the frame's end position, its maximum
    decompressed size, the new value of `blocks_left`). The size is -1 for a skippable frame.

    A frame with too many blocks raises an error. The error is DecompressionLimitError if the blocks read so far could
    decompress to more than `room` bytes. Otherwise it is a plain DecodeError.
    """
    end = len(view)
    if end - start < 8:
        raise DecodeError("zstd data ends too early")
    magic, size = _U32_LE.unpack_from(view, start)[0], _U32_LE.unpack_from(view, start + 4)[0]
    if magic & 0xFFFFFFF0 == 0x184D2A50:
        if size > end - start - 8 or not blocks_left:
            raise DecodeError("zstd data ends too early, or is made of too many frames")
        return start + 8 + size, -1, blocks_left - 1
    if magic != _ZSTD_MAGIC:
        raise DecodeError("not a zstd frame")
    flags = view[start + 4]
    single_segment = flags >> 5 & 1
    content_size_bytes = (single_segment, 2, 4, 8)[flags >> 6]
    position = start + 6 - single_segment + (0, 1, 2, 4)[flags & 3] + content_size_bytes
    size_max = 0
    last = 0
    while not last:
        if end - position < 3:
            raise DecodeError("zstd data ends too early")
        if not blocks_left:
            error = DecompressionLimitError if size_max > room else DecodeError
            raise error("zstd data of too many blocks")
        blocks_left -= 1
        header = view[position] | view[position + 1] << 8 | view[position + 2] << 16
        last, kind, size = header & 1, header >> 1 & 3, header >> 3
        size_max += _ZSTD_BLOCK_BYTES_MAX if kind == 2 else size
        position += 3 + (1 if kind == 1 else size)
    position += 4 if flags & 4 else 0
    if position > end:
        raise DecodeError("zstd data ends too early")
    return position, size_max, blocks_left


_COMPRESSORS: Final[dict[int, Callable[[Buffer, int | None], bytes]]] = {
    CompressionType.NONE: _compress_none,
    CompressionType.GZIP: _compress_gzip,
    CompressionType.SNAPPY: _compress_snappy,
    CompressionType.LZ4: _compress_lz4,
    CompressionType.ZSTD: _compress_zstd,
}
_DECOMPRESSORS: Final[dict[int, Callable[[Buffer, int], bytes]]] = {
    CompressionType.NONE: _decompress_none,
    CompressionType.GZIP: _decompress_gzip,
    CompressionType.SNAPPY: _decompress_snappy,
    CompressionType.LZ4: _decompress_lz4,
    CompressionType.ZSTD: _decompress_zstd,
}
