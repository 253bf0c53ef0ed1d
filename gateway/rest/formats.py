"""The REST proxy's embedded formats, such as `binary` or `avro`, which say how a key or value appears in JSON.

This module does no I/O, except for schema registry lookups.
"""

from __future__ import annotations

import base64
import binascii
import re
from decimal import Decimal
from functools import lru_cache
from typing import Final

import msgspec

from client.schemas.errors import SerializationError
from client.schemas.registry import AVRO, JSON, PROTOBUF
from client.schemas.serde import value_of
from gateway.http.media import media_type, parse_accept

BINARY: Final = "binary"
PLAIN_JSON: Final = "json"
SCHEMA_TYPES: Final = {"avro": AVRO, "jsonschema": JSON, "protobuf": PROTOBUF}
"""Maps each embedded format that uses a schema to the Schema Registry's name for that schema type."""
FORMATS: Final = (BINARY, PLAIN_JSON, *SCHEMA_TYPES)
V2: Final = "application/vnd.kafka.v2+json"
NULL: Final = msgspec.Raw(b"null")
_EMBEDDED: Final = re.compile(r"application/vnd\.kafka\.(?!v\d)(\w+)(?:\.v[12])?\+json", re.IGNORECASE)
_WITHOUT_FORMAT: Final = re.compile(r"application/(?:vnd\.kafka(?:\.v[12])?\+json|json|octet-stream)")


def content_type_of(format: str) -> str:
    return f"application/vnd.kafka.{format}.v2+json"


def formats_in(header: str) -> list[str]:
    """Returns the embedded formats, such as `json` or `avro`, that an `Accept` or `Content-Type` header names."""
    return [each.lower() for each in _EMBEDDED.findall(header)]


@lru_cache(64)
def format_of(content_type: str) -> str | None:
    """Returns the embedded format, such as `json` or `avro`, that a Content-Type names, or None.

    A media type that does not name a format means `binary`, as in Confluent's proxy.
    """
    if _WITHOUT_FORMAT.fullmatch(media_type(content_type)):
        return BINARY
    return next((each for each in formats_in(content_type) if each in FORMATS), None)


@lru_cache(64)
def takes_json(accept: str) -> bool:
    ranges = (each.partition("/") for each in parse_accept(accept))
    return any(kind in ("application", "*") and rest.rpartition("+")[2] in ("json", "*") for kind, _, rest in ranges)


def from_base64(data: msgspec.Raw) -> bytes:
    """Decodes a base64 JSON string, allowing the line breaks that the `base64` command writes.

    Raises SerializationError.
    """
    text = value_of(bytes(data))
    if not isinstance(text, str):
        raise SerializationError("it must be a string in base64")
    try:
        return base64.b64decode("".join(text.split()), validate=True)
    except (binascii.Error, ValueError) as error:
        raise SerializationError(f"it is not base64: {error}") from None


def compact(data: bytes | msgspec.Raw) -> bytes:
    """Returns JSON without whitespace, keeping numbers as written. Raises SerializationError."""
    try:
        return msgspec.json.format(bytes(data).decode(), indent=-1).encode()
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise SerializationError(f"it is not JSON in UTF-8: {error}") from None


def normalize(data: msgspec.Raw) -> bytes:
    """Returns compact JSON in which equal strings and equal decimal numbers are written identically.

    The fields of a JSON object keep their order, as they do in Confluent's proxy and in clients' JSON serializers.
    Raises SerializationError.
    """
    try:
        return msgspec.json.encode(_NORMALIZING.decode(data))
    except ArithmeticError:
        raise SerializationError("it cannot be normalized: the exponent of a number is out of range") from None
    except (ValueError, RecursionError, msgspec.DecodeError) as error:
        raise SerializationError(f"it cannot be normalized: {error}") from None


def _normalize_fraction(text: str) -> msgspec.Raw:
    """Formats a non-integer JSON number in the style of Java's `Double.toString`, but without rounding any digits."""
    number = Decimal(text)
    digits = "".join(map(str, number.as_tuple().digits)).rstrip("0") or "0"
    sign, exponent = "-" * number.is_signed(), number.adjusted() if number else 0
    if not -3 <= exponent < 7:
        return msgspec.Raw(f"{sign}{digits[0]}.{digits[1:] or 0}E{exponent}")
    point = max(exponent, 0) + 1
    digits = ("0" * -exponent + digits).ljust(point + 1, "0")
    return msgspec.Raw(f"{sign}{digits[:point]}.{digits[point:]}")


_NORMALIZING: Final = msgspec.json.Decoder(float_hook=_normalize_fraction)
