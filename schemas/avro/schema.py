"""An Avro schema with its references."""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property
from typing import Any, Self

from schemas import json_text
from schemas.avro import compatibility
from schemas.avro.compiler import compile_reader
from schemas.avro.conflicts import Conflicts
from schemas.avro.decoder import Decoder
from schemas.avro.encoder import Encoder, Form
from schemas.avro.field_types import field_type
from schemas.avro.parser import Parser, check_same
from schemas.avro.printer import print_schema
from schemas.avro.types import Type
from schemas.field_types import FieldType
from schemas.schema import FieldReader, Incompatibility, References, Schema, Sides


class AvroSchema(Schema):
    schema_type = "AVRO"
    _root: Type
    _defined: dict[str, Type]

    def __init__(self, text: str, references: References, stored: bool) -> None:
        super().__init__(references)
        others = self.all_references().values()
        referenced: dict[str, Type] = {}
        for other in others:
            for name, named in other._defined.items():
                check_same(referenced.setdefault(name, named), named)
        parser = Parser(referenced, stored)
        self._root = parser.parse(json_text.load(json_text.without_comments(text), json_text.java_double))
        self._defined = parser.defined
        # As in Confluent's registry, the canonical form names the outermost type of a reference, and repeats its inner
        # types.
        self._known = [other._root.name for other in others if other._root.name]
        self.imports = tuple(parser.imports)
        self.name = self._root.name or None
        self.field_names = tuple(self._root.fields)
        self.text = print_schema(self._root, self._known)
        self._encoders = {False: Encoder(Form.PLAIN), True: Encoder(Form.AVRO_JSON)}
        self._decoders = {False: Decoder(self._encoders[False]), True: Decoder(None)}

    def value_type(self, message: str | None = None) -> FieldType:
        return field_type(self._root)

    def field_reader(self, names: Collection[str]) -> FieldReader | None:
        return None if self._conflicts.names else compile_reader(self._root, set(names), self._encoders[False])

    def find_conflict(self) -> str | None:
        return next(iter(self._conflicts.names), None)

    @cached_property
    def _conflicts(self) -> Conflicts:
        schemas = dict.fromkeys([self, *(each for _, each in self._every_reference())])
        return Conflicts(self._root, (named for each in schemas for named in each._defined.values()))

    def _normalized(self) -> str:
        return print_schema(self._root, self._known, normalize=True)

    def _formatted(self, format: str) -> str:
        return print_schema(self._root) if format == "resolved" else self.text

    def _incompatibilities(self, writer: Self, sides: Sides, lenient: bool) -> list[Incompatibility]:
        return compatibility.incompatibilities(self._root, writer._root, sides)

    def _encode(self, value: Any, message: str | None, avro_json: bool) -> bytes:
        data = self._encoders[avro_json].encode(self._root, value)
        if self._conflicts.names:
            self._conflicts.check_written(data)
        return data

    def _decode(self, data: bytes, avro_json: bool) -> Any:
        if self._conflicts.names:
            self._conflicts.check_read(data)
        return self._decoders[avro_json].decode(self._root, data)
