"""Avro, JSON Schema and Protobuf, as Confluent's Schema Registry treats them.

Start with `schema.py`. `parse` returns a `Schema`, which has a canonical text, checks compatibility with other schemas,
and encodes and decodes values. `levels.py` checks a new schema against earlier ones. The package is pure: it opens no
file and no connection. The code and libraries for a schema language are imported when the first schema in that language
is parsed.

Each language's folder has its compatibility rules in `compatibility.py`, and `limits.py` has the size limits for all
languages. `avro/encoder.py`, `decoder.py` and `unions.py` convert between Avro values and JSON. `protobuf/from_json.py`
and `to_json.py` do the same for Protobuf. The commands, the console and the REST proxy call these modules through
`client/schemas/serde.py`, or `client/schemas/decoder.py` where a schema is optional. `tests/features/values` compares
the results with stock clients.

A schema's canonical text must stay identical to Confluent's, because registries that share a topic compare that text.
In a few cases, Confluent's text is one that clients cannot load, for example for a proto3 enum with negative constants.
The registry still stores that text, and corrects it only in responses (`protobuf/enum_order.py`).

`SCHEMA_EXAMPLES=5000` makes the tests in `tests/unit/schemas` generate that many random schemas.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from schemas.errors import (
    InvalidSchemaError,
    InvalidValueError,
    MissingReferenceError,
    NotJsonError,
    describe_conflict,
    shown,
)
from schemas.limits import check_size, translate_limit_errors
from schemas.schema import Incompatibility, References, Schema

__all__ = [
    "SCHEMA_TYPES",
    "Incompatibility",
    "InvalidSchemaError",
    "InvalidValueError",
    "MissingReferenceError",
    "NotJsonError",
    "Schema",
    "parse",
]

SCHEMA_TYPES = ("AVRO", "JSON", "PROTOBUF")


def parse(
    schema_type: str, text: str, references: Mapping[str, Schema] | References = (), *, stored: bool = False
) -> Schema:
    """Parses a schema, or raises InvalidSchemaError.

    `references` has the direct references by name, and each referenced schema carries its own references. Set `stored`
    if a registry has already accepted the schema. Parsing then tolerates faults that older registries allowed. Examples
    are an Avro default with the wrong type, and a name that is defined twice.
    """
    if schema_type not in SCHEMA_TYPES:
        raise InvalidSchemaError(f"The schema type {shown(schema_type)} is none of {', '.join(SCHEMA_TYPES)}.")
    references = list(references.items() if isinstance(references, Mapping) else references)
    for name, reference in references:
        if reference.schema_type != schema_type:
            raise InvalidSchemaError(f"The reference {shown(name)} is {reference.schema_type}, not {schema_type}.")
    with translate_limit_errors(InvalidSchemaError):
        check_size(len(text), "schema")
        schema = _schema_class(schema_type)(text.removeprefix("\ufeff"), references, stored)
        check_size(len(schema.text), "canonical form of the schema")
        if references and not stored and (conflict := schema.find_conflict()) is not None:
            raise InvalidSchemaError(describe_conflict(conflict))
    return schema


def _schema_class(schema_type: str) -> Callable[[str, References, bool], Schema]:
    if schema_type == "AVRO":
        from schemas.avro.schema import AvroSchema

        return AvroSchema
    if schema_type == "JSON":
        from schemas.json_schema.schema import JsonSchema

        return JsonSchema
    from schemas.protobuf.schema import ProtobufSchema

    return ProtobufSchema
