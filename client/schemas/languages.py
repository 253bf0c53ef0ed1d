"""Finds the language of a schema from its text. Pure."""

from __future__ import annotations

import json
import re
from typing import Any, Final

from client.schemas.registry import AVRO, JSON, PROTOBUF
from schemas.json_text import without_comments

_OF_PROTOBUF: Final = re.compile(r"\s*(syntax|edition|package|import|option|message|enum)\b")
_TYPES: Final = {
    **dict.fromkeys(("record", "error", "enum", "fixed", "map", "int", "long", "float", "double", "bytes"), AVRO),
    **dict.fromkeys(("object", "integer", "number"), JSON),
}
_KEYWORDS: Final = {
    **dict.fromkeys(("fields", "logicalType", "avro.java.string"), AVRO),
    **dict.fromkeys(("$schema", "$id", "$ref", "$defs", "properties", "oneOf", "anyOf", "allOf", "title"), JSON),
    **dict.fromkeys(("enum", "const", "pattern", "format", "minLength", "maxLength", "minItems", "maxItems"), JSON),
}


def language_of(text: str) -> str | None:
    """Detects a schema's language from its text, and returns AVRO, JSON or PROTOBUF.

    Returns None if the text fits no language or more than one: for example, `{"type": "string"}` is both Avro and JSON
    Schema.
    """
    bare = without_comments(text)
    if _OF_PROTOBUF.match(bare):
        return PROTOBUF
    try:
        return _of_json(json.loads(bare))
    except ValueError, RecursionError:
        # The language's parser can locate the mistake.
        return next((language for word, language in _KEYWORDS.items() if f'"{word}"' in bare), None)


def _of_json(value: Any) -> str | None:
    if not isinstance(value, dict):
        return JSON if isinstance(value, bool) else AVRO if isinstance(value, str | list) else None
    kind = value.get("type")
    if isinstance(kind, str) and kind in _TYPES:
        return _TYPES[kind]
    found = next((language for word, language in _KEYWORDS.items() if word in value), None)
    return found or (_of_json(value["items"]) if "items" in value else None)
