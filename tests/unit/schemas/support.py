"""Helpers of the tests of schemas."""

from __future__ import annotations

import json
import os
from typing import Any

from hypothesis import HealthCheck, settings

from schemas import Schema, parse

# SCHEMA_EXAMPLES=5000 generates that many examples, and different ones each time.
_EXAMPLES = int(os.environ.get("SCHEMA_EXAMPLES", 0))
example_settings = settings(
    max_examples=_EXAMPLES or 60, derandomize=not _EXAMPLES, database=None, suppress_health_check=list(HealthCheck)
)


def avro(node: Any, **references: Schema) -> Schema:
    return parse("AVRO", json.dumps(node), references)


def json_schema(node: Any, references: dict[str, Schema] | None = None) -> Schema:
    return parse("JSON", json.dumps(node), references or {})


def proto(body: str, references: dict[str, Schema] | None = None) -> Schema:
    """The syntax is proto3, unless the text names one."""
    return parse("PROTOBUF", body if body.startswith("syntax") else f'syntax = "proto3"; {body}', references or {})


def record(name: str = "R", /, **fields: Any) -> dict[str, Any]:
    """A field is a type, or a tuple of a type and further attributes."""
    pairs = {key: each if isinstance(each, tuple) else (each, {}) for key, each in fields.items()}
    return {
        "type": "record",
        "name": name,
        "fields": [{"name": k, "type": t, **more} for k, (t, more) in pairs.items()],
    }


def error_types(reader: Schema, writer: Schema, lenient: bool = False) -> list[str]:
    return [each.error_type for each in reader.incompatibilities(writer, lenient=lenient)]
