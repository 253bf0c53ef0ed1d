"""A JSON Schema with its references. Records that use such a schema hold JSON text in UTF-8."""

from __future__ import annotations

import json
from codecs import BOM_UTF8
from typing import Any, Self

from schemas import json_text, json_values
from schemas.errors import InvalidValueError, NotJsonError
from schemas.field_types import FieldType
from schemas.json_schema import compatibility
from schemas.json_schema.documents import Document
from schemas.json_schema.field_types import field_type
from schemas.json_schema.nodes import Linker
from schemas.json_schema.validation import validate
from schemas.limits import CONTAINER_PARTS, MAX_VALUE_PARTS, translate_limit_errors
from schemas.schema import Incompatibility, References, Schema, Sides, find_conflicting_file

_MAX_CONTAINERS = MAX_VALUE_PARTS // (1 + CONTAINER_PARTS)


class JsonSchema(Schema):
    schema_type = "JSON"
    _document: Document

    def __init__(self, text: str, references: References, stored: bool) -> None:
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

    def find_conflict(self) -> str | None:
        return find_conflicting_file(self._every_reference())

    def _normalized(self) -> str:
        return json_text.dump(json_text.with_sorted_keys(self._document.top.root))

    def _incompatibilities(self, writer: Self, sides: Sides, lenient: bool) -> list[Incompatibility]:
        return compatibility.incompatibilities(self._graph.root, writer._graph.root, sides, lenient)

    def value_type(self, message: str | None = None) -> FieldType:
        return field_type(self._graph.root)

    def encode_json(self, text: bytes, message: str | None = None, *, avro_json: bool = False) -> bytes:
        """Validates JSON text against the schema, and returns the text without needless whitespace. Numbers stay
        exactly as written.
        """
        with translate_limit_errors(InvalidValueError):
            _check_nesting(text)
            validate(self._graph, json_values.load(text))
            return json_values.compact(text)

    def decode_json(self, data: bytes, *, avro_json: bool = False) -> bytes:
        """Returns a record's JSON text, without needless whitespace.

        The text is not validated against the schema, so every stored record can be read. Confluent's deserializers do
        the same by default.
        """
        with translate_limit_errors(InvalidValueError):
            _check_nesting(data)
            return json_values.compact(bytes(data).removeprefix(BOM_UTF8))

    def _encode(self, value: Any, message: str | None, avro_json: bool) -> bytes:
        try:
            json.dumps(value, allow_nan=False, default=float)  # msgspec would write NaN as null.
        except (ValueError, TypeError) as error:
            raise NotJsonError(str(error)) from None
        return self.encode_json(json_values.dump(value))

    def _decode(self, data: bytes, avro_json: bool) -> Any:
        return json_values.load_plain(self.decode_json(data))


def _check_nesting(text: bytes) -> None:
    json_text.check_nesting(str(text, "latin-1"), "value", _MAX_CONTAINERS)
