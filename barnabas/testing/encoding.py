"""Encodes a test process's requests to its node, and decodes the responses. The format is length-prefixed JSON, with
bytes in Base64.

A request is `[NAME, FIELDS]`. A response is `{"result": ...}` or `{"failure": MESSAGE}`. The node reads and writes the
same format with msgspec. This module avoids msgspec, which may not be installed for the test process.
"""

from __future__ import annotations

import dataclasses
import functools
import json
from base64 import b64encode
from binascii import a2b_base64
from collections.abc import Callable
from types import NoneType, UnionType
from typing import Any, Final, get_args, get_origin, get_type_hints

from .errors import BrokerError
from .messages import Request

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

LENGTH_BYTES: Final = 4
TOKEN: Final = b"\0"
"""The byte that the test process sends whenever it passes a socket descriptor to the node.

The node sends this byte back once the descriptor has arrived.
"""


def frame(data: bytes) -> bytes:
    return len(data).to_bytes(LENGTH_BYTES, "big") + data


def encode_request(request: Request) -> bytes:
    """Encodes a request as length-prefixed JSON."""
    fields = {field.name: getattr(request, field.name) for field in dataclasses.fields(request)}
    return frame(json.dumps([type(request).__name__, fields], default=lambda data: b64encode(data).decode()).encode())


def decode_response(data: bytes | bytearray, expected: Any) -> Any:
    """Decodes a node's response, and returns the `result` field, converted to the type `expected`. Raises BrokerError
    if the response reports a failure.
    """
    response = json.loads(data)
    if "failure" in response:
        raise BrokerError(response["failure"])
    return _converter(expected)(response["result"])


@functools.cache
def _converter(hint: Any) -> Callable[[Any], Any]:
    """Returns a function that converts decoded JSON to the type `hint`.

    It restores the types that JSON lacks: bytes, tuples, integer keys and dataclasses.
    """
    origin, arguments = get_origin(hint), get_args(hint)
    if hint is bytes:
        return a2b_base64
    if origin is UnionType:
        [present] = [_converter(argument) for argument in arguments if argument is not NoneType]
        return lambda value: None if value is None else present(value)
    if origin is list:
        item = _converter(arguments[0])
        return lambda values: list(map(item, values))
    if origin is tuple:
        items = [_converter(argument) for argument in arguments]
        return lambda values: tuple(convert(value) for convert, value in zip(items, values, strict=True))
    if origin is dict:
        key_type, item = arguments[0], _converter(arguments[1])
        return lambda values: {key_type(key): item(value) for key, value in values.items()}
    if isinstance(hint, type) and dataclasses.is_dataclass(hint):
        fields = [(name, _converter(field_type)) for name, field_type in get_type_hints(hint).items()]
        return lambda values: hint(*[convert(values[name]) for name, convert in fields])
    return lambda value: value
