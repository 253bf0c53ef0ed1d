"""The rows of the table: kinds of keys and values, with their stock serializers."""

import json
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import UUID

from confluent_kafka.schema_registry import Schema, SchemaReference, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format

from tests.features.values.tools import PARTS


class Datum(NamedTuple):
    schema: Any
    native: Any
    """As the application has it."""
    json: Any
    """As the manual says that the tools show it."""
    for_proxy: Any

    @property
    def text(self):
        return json.dumps(self.json, separators=(",", ":"), ensure_ascii=False)


def datum(schema, native, shown=None, for_proxy=None):
    return Datum(schema, native, shown or native, for_proxy or shown or native)


class Format(NamedTuple):
    language: str
    data: list[Datum]
    """The last one has the latest schema."""
    reference: tuple[str, Any] | None = None
    has_id_in_header: bool = False

    @property
    def is_plain(self):
        return self.language == "json"

    @property
    def header_names(self):
        return [f"__{part}_schema_id" for part in PARTS if self.has_id_in_header]

    def serialize(self, registry, topic, datum):
        """Registers the schemas, and returns the arguments of `Producer.produce`."""
        if self.is_plain:
            return dict.fromkeys(PARTS, datum.text.encode())
        headers = []
        parts = {
            part: self._serializer(registry, datum)(datum.native, SerializationContext(topic, part, headers))
            for part in PARTS
        }
        return {**parts, "headers": headers}

    def deserialize(self, registry, message, part, datum):
        data = getattr(message, part)()
        if self.is_plain:
            return json.loads(data)
        if self.language == "protobuf":
            deserializer = ProtobufDeserializer(datum.schema)
        elif self.language == "avro":
            deserializer = AvroDeserializer(registry)
        else:
            deserializer = JSONDeserializer(None, schema_registry_client=registry)
        return deserializer(data, SerializationContext(message.topic(), part, message.headers()))

    def _serializer(self, registry, datum):
        settings = {"schema.id.serializer": header_schema_id_serializer} if self.has_id_in_header else {}
        if self.language == "protobuf":
            return ProtobufSerializer(datum.schema, registry, conf=settings)
        kind, references = "AVRO" if self.language == "avro" else "JSON", []
        if self.reference:
            name, referred = self.reference
            registry.register_schema(name, Schema(json.dumps(referred), kind))
            references = [SchemaReference(name, name, 1)]
        schema = Schema(json.dumps(datum.schema), kind, references)
        if kind == "AVRO":
            return AvroSerializer(registry, schema, conf=settings)
        return JSONSerializer(schema, registry, conf=settings)


def record(name, *further, **types):
    fields = [{"name": field, "type": kind} for field, kind in types.items()]
    return {"type": "record", "name": name, "fields": [*fields, *further]}


def closed_object(**properties):
    return {"type": "object", "properties": properties, "additionalProperties": False}


def message(body, shown):
    """`body` describes the message Event, which may use Money of another file."""
    pool = descriptor_pool.DescriptorPool()
    dependency = 'dependency: "money.proto"' * ("Money" in body)
    for text in (
        'name: "money.proto" message_type {name: "Money" field {name: "cents" number: 1 type: TYPE_SINT32}}',
        f'name: "event.proto" {dependency} message_type {{name: "Event" {body}}}',
    ):
        text = text.replace("number:", "label: LABEL_OPTIONAL number:")
        pool.Add(text_format.Parse(f'syntax: "proto3" {text}', descriptor_pb2.FileDescriptorProto()))
    kind = message_factory.GetMessageClass(pool.FindMessageTypeByName("Event"))
    return datum(kind, json_format.ParseDict(shown, kind()), shown)


LARGE = 2**53 + 1
ID = "0b0e3c5e-7d3a-4f0e-9c55-2f6d1f6f7a01"
EVENTS = [record("Opened", by="string"), record("Paid", cents=["null", "long"])]
LOGICAL = record(
    "Payment",
    total={"type": "bytes", "logicalType": "decimal", "precision": 22, "scale": 2},
    at={"type": "long", "logicalType": "timestamp-millis"},
    day={"type": "int", "logicalType": "date"},
    id={"type": "string", "logicalType": "uuid"},
)
PAYMENT = datum(
    LOGICAL,
    {
        "total": Decimal("12345678901234567890.10"),
        "at": datetime(1970, 1, 2, tzinfo=UTC),
        "day": date(1970, 1, 3),
        "id": UUID(ID),
    },
    {"total": "12345678901234567890.10", "at": "1970-01-02T00:00:00.000Z", "day": "1970-01-03", "id": ID},
    {"total": (1234567890123456789010).to_bytes(9).decode("latin-1"), "at": 86_400_000, "day": 2, "id": ID},
)
CITY = 'field {name: "city" number: 1 type: TYPE_STRING}'
COUNT = 'field {name: "count" number: 2 type: TYPE_INT64}'
ONE_OF = 'oneof_decl {name: "kind"} ' + f"{CITY} {COUNT}".replace("}", " oneof_index: 0}")
MONEY = 'field {name: "total" number: 1 type: TYPE_MESSAGE type_name: ".Money"}'
STRING, INTEGER = {"type": "string"}, {"type": "integer"}
EITHER = {"oneOf": [closed_object(by=STRING), closed_object(cents=INTEGER)]}
TOTAL = {"total": {"cents": -5}}

FORMATS = {
    "plain": Format("json", [datum(None, "Malmö"), datum(None, {"count": LARGE})]),
    "avro-string": Format("avro", [datum({"type": "string"}, "12"), datum({"type": "string"}, 'Mal"mö')]),
    "avro-long": Format("avro", [datum({"type": "long"}, LARGE)]),
    "avro-logical-types": Format("avro", [PAYMENT]),
    "avro-union": Format(
        "avro",
        [
            datum(EVENTS, {"by": "a"}, for_proxy={"Opened": {"by": "a"}}),
            datum(EVENTS, {"cents": 3}, for_proxy={"Paid": {"cents": {"long": 3}}}),
        ],
    ),
    "avro-reference": Format(
        "avro", [datum(record("Order", total="Money"), TOTAL)], ("Money", record("Money", cents="int"))
    ),
    "avro-versions": Format(
        "avro",
        [
            datum(record("Visit", city="string"), {"city": "a"}),
            datum(record("Visit", {"name": "n", "type": "int", "default": 1}, city="string"), {"city": "b", "n": 2}),
        ],
    ),
    "protobuf-union": Format("protobuf", [message(ONE_OF, {"city": "Malmö"}), message(ONE_OF, {"count": str(LARGE)})]),
    "protobuf-reference": Format("protobuf", [message(MONEY, TOTAL)]),
    "protobuf-versions": Format(
        "protobuf", [message(CITY, {"city": "a"}), message(CITY + COUNT, {"city": "b", "count": str(LARGE)})]
    ),
    "json-string": Format("jsonschema", [datum(STRING, "Malmö")]),
    "json-union": Format("jsonschema", [datum(EITHER, {"by": "a"}), datum(EITHER, {"cents": LARGE})]),
    "json-reference": Format(
        "jsonschema",
        [datum(closed_object(total={"$ref": "money.json"}), TOTAL)],
        ("money.json", closed_object(cents=INTEGER)),
    ),
    "json-versions": Format(
        "jsonschema",
        [
            datum(closed_object(city=STRING), {"city": "a"}),
            datum(closed_object(city=STRING, n=INTEGER), {"city": "b", "n": 2}),
        ],
    ),
}
FORMATS |= {
    f"{name}-header": FORMATS[name]._replace(has_id_in_header=True)
    for name in ("avro-string", "protobuf-reference", "json-versions")
}
