"""Converts the Python values that serializers accept to JSON, which the node then encodes with a schema."""

from __future__ import annotations

import json
from datetime import date, time
from decimal import Decimal
from uuid import UUID

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.


def to_json(value: object) -> str:
    """Converts a value to JSON text, or raises TypeError. Unlike `json.dumps`, this writes a Decimal as a number with
    all its digits.
    """
    match value:
        case Decimal():
            return str(value)
        case date() | time():
            return json.dumps(value.isoformat())
        case UUID():
            return json.dumps(str(value))
        case dict():
            names = (json.dumps(each if isinstance(each, str) else json.dumps(each)) for each in value)
            members = (f"{name}:{to_json(item)}" for name, item in zip(names, value.values(), strict=True))
            return f"{{{','.join(members)}}}"
        case list() | tuple():
            return f"[{','.join(map(to_json, value))}]"
        case bytes() | bytearray():
            raise TypeError('encode takes bytes as text: `data.decode("latin-1")` for Avro, and Base64 for Protobuf')
    return json.dumps(value)
