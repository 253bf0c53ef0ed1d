"""Splits a connection's bytes into frames, with minimal copying and memory.

A frame is a big-endian int32 size followed by that many bytes. Reads go into a scratch buffer that all connections
share. Its content is valid for one callback only, so complete frames are copied out.

If a read ends in the middle of a frame, that frame gets its own buffer, and later reads go directly into it. This
buffer grows as data arrives, so a peer that announces 100 MB and sends nothing costs almost nothing. When memory is
short, the caller can forbid allocating space for bytes that have not arrived yet. Reads then go into the scratch buffer
again, and are appended to the frame from there.

A negative or excessive size is a DecodeError, reported after the preceding frames. Counterpart: NetworkReceive.
"""

from __future__ import annotations

import struct
import sys

from protocol.errors import DecodeError

GROWTH_BYTES_MIN = 64 * 1024
SPARING_BYTES = 4096
FORESEEN = 4
FORESEEN_BYTES_MAX = 4 << 20
SIZE_PREFIX_BYTES = 4

_API_KEY_BYTES = 2
_SIZE = struct.Struct(">i")

_TLS_HANDSHAKE = b"\x16\x03"
_HTTP_METHODS = b"GET ", b"HEAD", b"POST", b"PUT "
_TLS_ALERT = b"\x15\x03"
_HTTP_RESPONSE = b"HTTP"


def _other_protocol(size: int) -> str | None:
    """Detects a peer that speaks TLS or HTTP instead of the Kafka protocol. Such a mismatch means that one side uses
    the wrong port.

    `size` is the peer's first four bytes, read as a frame size. Returns an error message, or None if these bytes look
    like neither TLS nor HTTP.
    """
    first = _SIZE.pack(size)
    if first.startswith(_TLS_HANDSHAKE):
        return "it asks for TLS, which this listener does not speak"
    if first.startswith(_TLS_ALERT):
        return "it speaks TLS, and was asked in plain text"
    if first == _HTTP_RESPONSE:
        return "it speaks HTTP"
    return "it speaks HTTP, and this is a port for Kafka's clients" if first in _HTTP_METHODS else None


class Receiver:
    __slots__ = (
        "_filled",
        "_foreseen_bytes_max",
        "_frame",
        "_previous_size",
        "_rest",
        "_scratch",
        "_size",
        "allocated_bytes",
        "failure",
        "has_partial",
        "has_room",
        "max_bytes",
    )

    def __init__(self, scratch: memoryview, max_bytes: int, foreseen_bytes_max: int = FORESEEN_BYTES_MAX) -> None:
        """A frame of up to `foreseen_bytes_max` is allocated at once, if the previous one was about as large."""
        self._scratch = scratch
        self._foreseen_bytes_max = foreseen_bytes_max
        self.max_bytes = max_bytes
        """The maximum size of subsequent frames."""
        self._rest = b""
        """The part of the next frame's four-byte size prefix that has arrived, while the prefix is incomplete."""
        self._frame: bytearray | None = None
        self._filled = 0
        self._size = 0
        self._previous_size = 0
        """The size of the most recent frame that needed more than one read from the socket."""
        self.failure: DecodeError | None = None
        self.has_partial = False
        """Whether a frame or its size prefix is incomplete."""
        self.allocated_bytes = 0
        """The size of the incomplete frame's buffer."""
        self.has_room = False
        """Whether the incomplete frame's buffer has unused space."""

    @property
    def partial_bytes(self) -> int:
        """How many bytes of the incomplete frame have arrived."""
        return self._filled if self._frame is not None else len(self._rest)

    @property
    def missing_bytes(self) -> int:
        return 0 if self._frame is None else self._size - self._filled

    @property
    def announced_bytes(self) -> int:
        """The full size of the incomplete frame, according to its size prefix. The result is 0 until the frame's first
        field, the API key, has arrived."""
        return self._size if self._frame is not None and self._filled >= _API_KEY_BYTES else 0

    @property
    def api_key(self) -> int:
        assert self._frame is not None
        return int.from_bytes(self._frame[:_API_KEY_BYTES], "big")

    def buffer(self, spare_bytes_max: int = sys.maxsize, *, sparing: bool = False) -> memoryview:
        """Returns the buffer for the next read from the socket.

        This is either the incomplete frame's own buffer, or the scratch buffer that all connections share. Because the
        buffer may be shared, call `received` before any other connection reads.

        `spare_bytes_max` limits how much the frame's own buffer may grow for this read.

        Set `sparing` while request memory is full. The method then returns only a small part of the scratch buffer,
        because every byte that is read may have to stay in memory.
        """
        frame = self._frame
        if frame is not None:
            if not self.has_room:
                grown = self._grow(frame, spare_bytes_max)
                if grown is None:
                    return self._scratch[: min(self.missing_bytes, SPARING_BYTES) if sparing else self.missing_bytes]
                frame = self._frame = grown
                self.allocated_bytes, self.has_room = len(frame), True
            return memoryview(frame)[self._filled :]
        rest = self._rest
        if rest:
            self._scratch[: len(rest)] = rest
            return self._scratch[len(rest) : SPARING_BYTES] if sparing else self._scratch[len(rest) :]
        return self._scratch[:SPARING_BYTES] if sparing else self._scratch

    def _grow(self, frame: bytearray, spare_bytes_max: int) -> bytearray | None:
        missing_bytes = self._size - self._filled
        foreseen_bytes = min(FORESEEN * self._previous_size, self._foreseen_bytes_max)
        if self._size <= foreseen_bytes and missing_bytes <= spare_bytes_max:
            # A fast producer sends one such frame after another. Growing each in steps would copy it, and make
            # malloc return its pages to the kernel and fault them in again.
            whole = bytearray(self._size)
            whole[: len(frame)] = frame
            return whole
        growth = min(max(len(frame), GROWTH_BYTES_MIN), missing_bytes)
        if growth > spare_bytes_max:
            return None
        frame.extend(bytes(growth))
        return frame

    def trim(self) -> int:
        """Shrinks the incomplete frame's buffer to the bytes that have arrived. Returns the number of bytes freed."""
        if self._frame is None or not self.has_room:
            return 0
        # A copy, because the transport may still have a view of the buffer.
        self._frame = self._frame[: self._filled]
        freed_bytes, self.allocated_bytes, self.has_room = self.allocated_bytes - self._filled, self._filled, False
        return freed_bytes

    def clear(self) -> None:
        """Drops the incomplete frame."""
        self._frame, self._rest, self.allocated_bytes = None, b"", 0
        self.has_partial = self.has_room = False

    def only_frame(self, count: int) -> memoryview | None:
        """Returns a view of the frame if the `count` bytes just read are exactly one frame, which is the common case.
        The view is valid only until the next read on any connection.

        If the result is None, call `received`. Do not call this method while a frame is incomplete.
        """
        scratch = self._scratch
        if count < 4 or count > self.max_bytes or _SIZE.unpack_from(scratch)[0] != count - 4:
            return None
        return scratch[4:count]

    def received(self, count: int) -> list[bytes | bytearray]:
        """Consumes `count` bytes of `buffer()`, and returns the complete frames without their size prefixes."""
        frame = self._frame
        if frame is None:
            end = count + len(self._rest)
            self._rest = b""
            return self._split(end)
        self._filled = filled = self._filled + count
        if filled < self.allocated_bytes:
            return []
        if not self.has_room:
            frame += self._scratch[:count]
        self.has_room = False
        if filled < self._size:
            self.allocated_bytes = filled
            return []
        self._frame, self._previous_size, self.allocated_bytes = None, self._size, 0
        self.has_partial = False
        return [frame]

    def _split(self, end: int) -> list[bytes | bytearray]:
        scratch = self._scratch
        frames: list[bytes | bytearray] = []
        position = 0
        while position + 4 <= end:
            (size,) = _SIZE.unpack_from(scratch, position)
            if size < 0 or size > self.max_bytes:
                self.failure = DecodeError(
                    _other_protocol(size) or f"a request of {size} bytes, the limit is {self.max_bytes}"
                )
                self.has_partial = False
                return frames
            start = position + 4
            position = start + size
            if position > end:
                self._begin(size, scratch[start:end])
                return frames
            frames.append(bytes(scratch[start:position]))
        self._rest = bytes(scratch[position:end])
        self.has_partial = position < end
        return frames

    def _begin(self, size: int, first: memoryview) -> None:
        self._size = size
        self._filled = len(first)
        enough = max(SPARING_BYTES, len(first))
        # Once a quarter of the frame has arrived, allocate all of it to avoid copies from growing.
        frame = bytearray(size if size <= FORESEEN * enough else enough)
        memoryview(frame)[: self._filled] = first  # A bytearray would copy the view once more.
        self._frame, self.allocated_bytes = frame, len(frame)
        self.has_partial, self.has_room = True, self._filled < len(frame)
