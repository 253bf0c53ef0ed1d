"""Declares, encodes and decodes messages. The annotations of a message class are its schema:

    class HeartbeatResponse(Message):
        SPEC: ClassVar = response(key=12, versions="0-4", flexible="4+")

        throttle_time_ms: Annotated[int, Int32("1+", ignorable=True)] = 0
        error_code: Annotated[int, Int16("0+")] = 0

One class serves all versions of a message. Its fields are in wire order, and have Kafka's names (in snake_case) and
Kafka's defaults. So a caller passes only the fields that it cares about, by keyword. Structs inside a message are
classes nested in it, one level deep, under Kafka's names.

Nothing is compiled at import. The first use of a (class, version) resolves the annotations and builds a table for the C
extension (`protocol.tables`). Unusual and very large messages go through generated Python functions
(`protocol.encoder`, `protocol.decoder`). If the extension is missing, all messages do. Tables and functions are cached.

Decoding any bytes either returns a message or raises DecodeError. The size of the data limits how much memory the
decoder allocates. Encoding raises EncodeError if the caller passes a value that the version cannot carry. Kafka's
counterpart is its message generator (`org.apache.kafka.message`); KIP-482 brought flexible versions.
"""

from __future__ import annotations

import struct
from collections.abc import Generator, Iterator
from typing import TYPE_CHECKING, Any, Final

from protocol.codec_runtime import UNCOPIED_BYTES_MIN
from protocol.errors import DecodeError
from protocol.fields import (
    Array,
    Bool,
    Bytes,
    Field,
    Fixed,
    Float64,
    Int8,
    Int16,
    Int32,
    Int64,
    Records,
    String,
    Struct,
    Uint16,
    Uint32,
    Uuid128,
)
from protocol.message import (
    Decoder,
    DecoderInSteps,
    EncodeError,
    Encoder,
    EncoderInSteps,
    Message,
    MessageSpec,
    RecordBytes,
    UnsupportedVersionError,
    coordinator_key,
    coordinator_value,
    data,
    header,
    metadata,
    request,
    response,
)
from protocol.native import native
from protocol.wire import Buffer

if TYPE_CHECKING:
    from protocol.native._native import Table

__all__ = [
    "BYTES_AT_ONCE",
    "MESSAGE_BYTES_MAX",
    "TABLES",
    "Array",
    "Bool",
    "Buffer",
    "Bytes",
    "Decoder",
    "EncodeError",
    "Encoder",
    "Field",
    "Fixed",
    "Float64",
    "Int8",
    "Int16",
    "Int32",
    "Int64",
    "Message",
    "MessageSpec",
    "RecordBytes",
    "Records",
    "String",
    "Struct",
    "Uint16",
    "Uint32",
    "UnsupportedVersionError",
    "Uuid128",
    "coordinator_key",
    "coordinator_value",
    "data",
    "decode",
    "decode_in_steps",
    "decode_prefix",
    "decoder_of",
    "encode",
    "encode_in_steps",
    "encode_parts",
    "encoder_of",
    "header",
    "join_parts",
    "metadata",
    "request",
    "response",
    "table_of",
]


JOINED_AT_ONCE: Final = 1000
"""How many of an encoder's output buffers are joined between two yields to the event loop.

A long message may have hundreds of thousands of buffers.
"""
BYTES_AT_ONCE: Final = 64 * 1024
ELEMENTS_AT_ONCE: Final = 5000
"""The maximum number of array elements that the C extension decodes between two yields to the event loop.

`BYTES_AT_ONCE` is the corresponding limit for encoding. Either amount takes less than a millisecond.
"""
MESSAGE_BYTES_MAX: Final = 2**31 - 1

TABLES: Final[dict[type[Message], dict[int, Table]]] = {}
"""The C extension's codec tables that have been built so far, by message class and version."""
_encoders: Final[dict[tuple[type[Message], int], Encoder]] = {}
_decoders: Final[dict[tuple[type[Message], int], Decoder]] = {}
_encoders_in_steps: Final[dict[tuple[type[Message], int], EncoderInSteps]] = {}
_generated_decoders: Final[dict[tuple[type[Message], int], Decoder]] = {}
_decoders_in_steps: Final[dict[tuple[type[Message], int], DecoderInSteps]] = {}


def encoder_of(cls: type[Message], version: int) -> Encoder:
    encoder = _encoders.get((cls, version))
    if encoder is None:
        _check_version(cls, version)
        from protocol.encoder import compile_encoder

        encoder = _encoders[cls, version] = compile_encoder(cls, version)
    return encoder


def table_of(cls: type[Message], version: int) -> Table | None:
    """Returns the C extension's codec table for one version of a message. None without the C extension."""
    try:
        return TABLES[cls][version]
    except KeyError:
        if native is None:
            return None
    _check_version(cls, version)
    from protocol.tables import build_table

    return TABLES.setdefault(cls, {}).setdefault(version, build_table(cls, version))


def decoder_of(cls: type[Message], version: int) -> Decoder:
    decoder = _decoders.get((cls, version))
    if decoder is None:
        table = table_of(cls, version)
        decoder = _generated_decoder(cls, version) if table is None else _table_decoder(cls, version, table)
        _decoders[cls, version] = decoder
    return decoder


def _table_decoder(cls: type[Message], version: int, table: Table) -> Decoder:
    from protocol.compiler import elements_max_of, holds_records

    elements_max, decode_message = elements_max_of(cls), native.decode_message

    def function(data: Buffer, position: int) -> tuple[Any, int]:
        decoded = decode_message(table, data, position, elements_max)
        return decoded or _generated_decoder(cls, version).function(data, position)

    return Decoder(function, holds_records(cls))


def _generated_decoder(cls: type[Message], version: int) -> Decoder:
    decoder = _generated_decoders.get((cls, version))
    if decoder is None:
        _check_version(cls, version)
        from protocol.decoder import compile_decoder

        decoder = _generated_decoders[cls, version] = compile_decoder(cls, version)
    return decoder


def _check_version(cls: type[Message], version: int) -> None:
    if not cls.SPEC.versions.covers(version):
        raise UnsupportedVersionError(f"{cls.__name__} has no version {version}")


def encode(message: Message, version: int) -> bytes:
    table = table_of(type(message), version)
    encoded = None if table is None else native.encode_message(table, message, MESSAGE_BYTES_MAX)
    return b"".join(encode_parts(message, version)) if encoded is None else encoded


def encode_parts(message: Message, version: int) -> list[Buffer]:
    """Encodes a message as a list of consecutive buffers.

    If a field holds a large amount of record data, that data is not copied.
    """
    table = table_of(type(message), version)
    if table is not None and (encoded := native.encode_message(table, message, UNCOPIED_BYTES_MIN)) is not None:
        return [encoded]
    encoder = encoder_of(type(message), version)
    parts: list[Buffer] = []
    cuts: list[int] = []
    try:
        encoder(message, parts, cuts)
    except (struct.error, TypeError, AttributeError, UnicodeEncodeError) as error:
        raise EncodeError(f"{type(message).__name__} does not fit version {version}: {error}") from error
    return join_parts(parts, cuts)


def join_parts(parts: list[Buffer], cuts: list[int]) -> list[Buffer]:
    """Joins an encoder's output into as few buffers as possible.

    The parts whose indexes are in `cuts` stay separate, so that they are not copied.
    """
    if not cuts:
        return [b"".join(parts)]
    joined: list[Buffer] = []
    start = 0
    for cut in cuts:
        if cut > start:
            joined.append(b"".join(parts[start:cut]))
        joined.append(parts[cut])
        start = cut + 1
    if start < len(parts):
        joined.append(b"".join(parts[start:]))
    return joined


def decode[M: Message](cls: type[M], version: int, data: Buffer, position: int = 0, *, exact: bool = False) -> M:
    """Decodes the message at `position`.

    By default, trailing bytes are ignored, as Kafka does for requests and responses. With `exact`, they raise
    DecodeError, as Kafka does for metadata records.
    """
    message, end = decode_prefix(cls, version, data, position)
    if exact and end != len(data):
        raise DecodeError(f"{len(data) - end} bytes follow a {cls.__name__} of version {version}")
    return message


def decode_prefix[M: Message](cls: type[M], version: int, data: Buffer, position: int) -> tuple[M, int]:
    """Decodes the message that begins at `position`, and returns the message and the position of its end."""
    function, wants_view = decoder_of(cls, version)
    if wants_view:
        if type(data) is not memoryview:
            data = memoryview(data)
    elif type(data) is not bytes:
        data = bytes(data)
    try:
        decoded: tuple[M, int] = function(data, position)
    except struct.error, IndexError:
        raise DecodeError(f"the data ends inside a {cls.__name__} of version {version}") from None
    return decoded


def encode_in_steps(message: Message, version: int, parts: list[Buffer]) -> Iterator[None]:
    """Encodes a message into `parts`, in steps. For a large message, this generator yields after each list element."""
    cls = type(message)
    table = table_of(cls, version)
    if table is not None and (encoded := native.encode_message(table, message, BYTES_AT_ONCE)) is not None:
        parts.append(encoded)
        yield
        return
    encoder = _encoders_in_steps.get((cls, version))
    if encoder is None:
        _check_version(cls, version)
        from protocol.encoder import compile_encoder_in_steps

        encoder = _encoders_in_steps[cls, version] = compile_encoder_in_steps(cls, version)
    pieces: list[Buffer] = []
    for _ in encoder(message, pieces, []):
        if len(pieces) >= JOINED_AT_ONCE:
            parts.append(b"".join(pieces))
            pieces.clear()
        yield
    parts.append(b"".join(pieces))


def decode_in_steps[M: Message](
    cls: type[M], version: int, data: Buffer, position: int = 0
) -> Generator[None, None, M]:
    """Decodes the message at `position` in short steps, so that the caller can let the event loop run in between.

    This is a generator, and its return value is the message. For a large message, it yields after each array element.
    """
    message: M
    data = memoryview(data) if decoder_of(cls, version).wants_view else bytes(data)
    table = table_of(cls, version)
    if table is not None and (decoded := native.decode_message(table, data, position, ELEMENTS_AT_ONCE)):
        message, _ = decoded
        yield
        return message
    decoder = _decoders_in_steps.get((cls, version))
    if decoder is None:
        _check_version(cls, version)
        from protocol.decoder import compile_decoder_in_steps

        decoder = _decoders_in_steps[cls, version] = compile_decoder_in_steps(cls, version)
    try:
        message, _ = yield from decoder(data, position)
    except struct.error, IndexError:
        raise DecodeError(f"the data ends inside a {cls.__name__} of version {version}") from None
    return message
