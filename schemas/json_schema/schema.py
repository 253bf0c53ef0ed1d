"""A JSON Schema with its references. Its values are JSON texts in UTF-8."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Self

import msgspec

from schemas import json_text
from schemas.errors import InvalidValueError
from schemas.json_schema import compatibility
from schemas.json_schema.documents import Document
from schemas.json_schema.nodes import Linker
from schemas.json_schema.validation import validate
from schemas.limits import CONTAINER_PARTS, MAX_VALUE_PARTS
from schemas.schema import Incompatibility, Schema, Sides

_MAX_CONTAINERS = MAX_VALUE_PARTS // (1 + CONTAINER_PARTS)


class JsonSchema(Schema):
    schema_type = "JSON"
    _document: Document

    def __init__(self, text: str, references: Mapping[str, Schema], stored: bool) -> None:
        super().__init__(references)
        root = json_text.load(text, json_text.java_decimal, non_finite=True)
        self.text = json_text.dump(root)
        self._document = Document(root)
        others = {name: other._document for name, other in self.all_references().items()}
        self._graph = Linker(self._document, others, stored).link()
        self.imports = self._graph.imports
        title = root.get("title") if isinstance(root, dict) else None
        self.name = title if isinstance(title, str) else None
        properties = root.get("properties") if isinstance(root, dict) else None
        self.field_names = tuple(properties) if isinstance(properties, dict) else ()

    def _normalized(self) -> str:
        return json_text.dump(json_text.with_sorted_keys(self._document.top.root))

    def _incompatibilities(self, writer: Self, sides: Sides, lenient: bool) -> list[Incompatibility]:
        return compatibility.incompatibilities(self._graph.root, writer._graph.root, sides, lenient)

    def _encode(self, value: Any, message: str | None, avro_json: bool) -> bytes:
        try:
            text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
            data = text.encode()
        except (ValueError, TypeError) as error:
            raise InvalidValueError(f"The value is not JSON: {error}.") from None
        json_text.check_nesting(text, "value", _MAX_CONTAINERS)
        validate(self._graph, value)
        return data

    def _decode(self, data: bytes, avro_json: bool) -> Any:
        """Like Confluent's deserializers by default, it does not validate, so every stored record can be read."""
        try:
            text = data.decode("utf-8-sig")
            json_text.check_nesting(text, "value", _MAX_CONTAINERS)
            return msgspec.json.decode(text)
        except (UnicodeDecodeError, msgspec.DecodeError) as error:
            raise InvalidValueError(f"The value is not JSON: {error}.") from None
