"""The formats in which `consume` and the console can show a key, a value or a header. Pure.

Numbers are big-endian and UUIDs are text, as Kafka's serializers write them. Records with a schema id are decoded by
`client/schemas`.

A windowed key of Kafka Streams consists of an ordinary key and a window. A format name can describe both parts:
`time-window:int64` means a time window with an int64 key.
"""

from __future__ import annotations

import base64
import math
import re
import struct
import uuid
from collections.abc import Callable
from functools import partial
from typing import Any, Final, NamedTuple

from client.errors import ClientError
from common.times import time_text
from protocol.errors import DecodeError

_UUID_TEXT: Final = re.compile(rb"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}")


class FormatError(ClientError):
    """A format's name is unknown, or data cannot be decoded in the chosen format."""


class Format(NamedTuple):
    title: str
    """The format's name as shown in a menu."""
    decode: Callable[..., Any]
    is_windowed: bool = False
    """Whether this format is for windowed keys. If so, `decode` also takes the name of the inner key's format."""
    needs_key: bool = False
    """Whether `decode` also takes the record's key, which determines the layout of the value."""


def decode(name: str, data: bytes | None, *, key: bytes | None = None) -> Any:
    """Returns the JSON value of `data` in the format `name`. Null stays null. Raises FormatError.

    If `data` is a record's value, pass the record's undecoded key as `key`. The formats of internal topics need the key
    to decode the value.
    """
    found, inner = _look_up(name)
    if data is None:
        return None
    if found.is_windowed:
        return found.decode(data, inner or "text")
    return found.decode(data, key) if found.needs_key else found.decode(data)


def check_name(name: str) -> str:
    """Validates a format's name, and returns it. Raises FormatError if there is no such format."""
    _look_up(name)
    return name


def default_for(topic: str) -> str | None:
    """Returns the format for the keys and values of an internal topic. None for any other topic."""
    return _INTERNAL_TOPICS.get(topic)


def _look_up(name: str) -> tuple[Format, str]:
    outer, colon, inner = name.partition(":")
    if outer not in FORMATS:
        raise FormatError(f"{outer!r} is not a format: there are {', '.join(FORMATS)}")
    if colon and not FORMATS[outer].is_windowed:
        raise FormatError(f"{name!r} is not a format: only a windowed key has a second format inside it")
    if colon:
        _look_up(inner)
    return FORMATS[outer], inner


def _text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        raise FormatError(f"it is not UTF-8 from byte {error.start} on") from None


def _number(layout: str, data: bytes) -> int | float | str:
    from schemas.json_text import name_of_non_finite, shortest_float

    size = struct.calcsize(layout)
    if len(data) != size:
        raise FormatError(f"a number of {size * 8} bits has {size} bytes, and this has {len(data):,}")
    number: int | float = struct.unpack(layout, data)[0]
    if not math.isfinite(number):
        return name_of_non_finite(number)
    return shortest_float(number) if layout == ">f" else number


def _uuid(data: bytes) -> str:
    if _UUID_TEXT.fullmatch(data):
        return data.decode()
    if len(data) != 16:
        raise FormatError(f"a UUID is 16 bytes, or 36 hexadecimal digits and hyphens, and these {len(data):,} are not")
    return str(uuid.UUID(bytes=data))


def _windowed(layout: str, names: tuple[str, ...], data: bytes, inner: str) -> dict[str, Any]:
    size = struct.calcsize(layout)
    if len(data) < size:
        raise FormatError(f"a windowed key ends in {size} bytes for its window, and this has only {len(data)}")
    fields = dict(zip(names, struct.unpack(layout, data[-size:]), strict=True))
    try:
        value = {"key": decode(inner, data[:-size])}
    except FormatError as error:
        raise FormatError(f"the key before the window is not {inner}: {error}") from None
    for name in ("start", "end"):
        if name in fields:
            value[name] = time_text(fields[name]) or fields[name]
    return value | {name: number for name, number in fields.items() if name not in value}


def _protobuf(data: bytes) -> dict[str, Any]:
    from schemas import InvalidValueError
    from schemas.protobuf.schemaless import decode_fields

    try:
        return decode_fields(data)
    except InvalidValueError as error:
        raise FormatError(f"it is not Protobuf: {error}") from None


def _coordinator_record(types_name: str, data: bytes, key: bytes | None) -> dict[str, Any]:
    # These modules take long to import, and few callers need them.
    from admin.message_json import coordinator_value_as_dict, message_as_dict
    from protocol.coordinator import serde

    types: serde.RecordTypes = getattr(serde, types_name)
    try:
        if key is None:
            message = types.decode_key(data)
            return {"type": type(message).__name__.removesuffix("Key"), **message_as_dict(message, 0)}
        _, value, version = types.decode(key, data)
    except DecodeError as error:
        raise FormatError(f"it is not a record of a coordinator: {error}") from None
    assert value is not None
    return {"version": version, **coordinator_value_as_dict(value, version)}


FORMATS: Final = {
    "text": Format("Text", _text),
    "hex": Format("Hexadecimal", lambda data: data.hex()),
    "base64": Format("Base64", lambda data: base64.b64encode(data).decode()),
    "int16": Format("Integer, 16 bits", partial(_number, ">h")),
    "int32": Format("Integer, 32 bits", partial(_number, ">i")),
    "int64": Format("Integer, 64 bits", partial(_number, ">q")),
    "float": Format("Float", partial(_number, ">f")),
    "double": Format("Double", partial(_number, ">d")),
    "uuid": Format("UUID", _uuid),
    "time-window": Format("Streams: time window", partial(_windowed, ">q", ("start",)), is_windowed=True),
    "session-window": Format("Streams: session window", partial(_windowed, ">qq", ("end", "start")), is_windowed=True),
    "window-changelog": Format(
        "Streams: changelog of a window store", partial(_windowed, ">qi", ("start", "sequence")), is_windowed=True
    ),
    "protobuf": Format("Protobuf without a schema", _protobuf),
    "consumer-offsets": Format("__consumer_offsets", partial(_coordinator_record, "GROUP_RECORDS"), needs_key=True),
    "transaction-state": Format(
        "__transaction_state", partial(_coordinator_record, "TRANSACTION_RECORDS"), needs_key=True
    ),
    "share-group-state": Format("__share_group_state", partial(_coordinator_record, "SHARE_RECORDS"), needs_key=True),
}
_INTERNAL_TOPICS: Final = {each.title: name for name, each in FORMATS.items() if each.needs_key}
