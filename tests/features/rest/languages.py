"""One order in the three languages, with confluent-kafka's serializers for it."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any, NamedTuple

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.serialization import MessageField, SerializationContext

ORDER = {"name": "Änne", "total": 12}
FIELDS = [{"name": "name", "type": ["null", "string"]}, {"name": "total", "type": "int"}]
AVRO = json.dumps({"type": "record", "name": "Order", "namespace": "shop", "fields": FIELDS})
JSON = json.dumps(
    {"title": "Order", "type": "object", "properties": {"name": {"type": "string"}, "total": {"type": "integer"}}}
)
PROTOBUF = 'syntax = "proto3";\npackage shop;\n\nmessage Order {\n  string name = 1;\n  int32 total = 2;\n}\n'


class Serializers(NamedTuple):
    write: Callable[[Any], bytes]
    read: Callable[[bytes], Any]


class Language(NamedTuple):
    format: str
    text: str
    over_rest: dict[str, Any] = ORDER

    def serializers(self, registry_url: str, topic: str) -> Serializers:
        client, context = SchemaRegistryClient({"url": registry_url}), SerializationContext(topic, MessageField.VALUE)
        write, read = {"avro": _avro, "jsonschema": _json, "protobuf": _protobuf}[self.format](client)
        return Serializers(lambda value: write(value, context), lambda data: read(data, context))


LANGUAGES = (
    Language("avro", AVRO, {"name": {"string": "Änne"}, "total": 12}),
    Language("jsonschema", JSON),
    Language("protobuf", PROTOBUF),
)


def _avro(client: SchemaRegistryClient) -> tuple[Any, Any]:
    from confluent_kafka.schema_registry import avro

    return avro.AvroSerializer(client, AVRO), avro.AvroDeserializer(client)


def _json(client: SchemaRegistryClient) -> tuple[Any, Any]:
    from confluent_kafka.schema_registry import json_schema

    return json_schema.JSONSerializer(JSON, client), json_schema.JSONDeserializer(JSON, schema_registry_client=client)


def _protobuf(client: SchemaRegistryClient) -> tuple[Any, Any]:
    from confluent_kafka.schema_registry import protobuf
    from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

    file = descriptor_pb2.FileDescriptorProto(name="order.proto", package="shop", syntax="proto3")
    message, field = file.message_type.add(name="Order"), descriptor_pb2.FieldDescriptorProto
    message.field.add(name="name", number=1, type=field.TYPE_STRING, label=field.LABEL_OPTIONAL)
    message.field.add(name="total", number=2, type=field.TYPE_INT32, label=field.LABEL_OPTIONAL)
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(file.SerializeToString())
    order = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))
    settings = {"use.deprecated.format": False}
    write, read = protobuf.ProtobufSerializer(order, client, settings), protobuf.ProtobufDeserializer(order, settings)
    return (
        lambda value, context: write(order(**value), context),
        lambda data, context: json_format.MessageToDict(read(data, context)),
    )
