"""Drawn schemas: compatible pairs can be read, prints are stable, values come back. Other libraries are the judges."""

from __future__ import annotations

import base64
import io
import json
from contextlib import suppress
from random import Random
from typing import Any

import fastavro
import jsonschema
from google.protobuf import descriptor_pool, json_format, message_factory
from hypothesis import given
from hypothesis import strategies as st

from schemas import InvalidSchemaError, InvalidValueError, Schema, parse
from tests.unit.schemas import random_schemas
from tests.unit.schemas.support import avro, drawn, json_schema, proto

randoms = st.randoms(use_true_random=False, note_method_calls=False)


def any_schema(random: Random) -> tuple[Schema, Any]:
    """A schema of any language, with a value that may fit it."""
    language = random.choice(["AVRO", "JSON", "PROTOBUF"])
    if language == "AVRO":
        draw = random_schemas.AvroDraw(random)
        return avro(node := draw.schema()), draw.value(node, {})
    if language == "JSON":
        return json_schema(node := random_schemas.draw_json_schema(random)), random_schemas.draw_json_value(
            random, node
        )
    file = random_schemas.draw_proto(random)
    return proto(file.text()), file.value(random)


@drawn
@given(randoms)
def test_a_print_is_its_own_print_and_goes_with_its_schema(random: Random) -> None:
    schema, _ = any_schema(random)
    again, normal = (parse(schema.schema_type, text) for text in (schema.text, schema.normalized()))
    assert again.text == schema.text
    assert again.normalized() == normal.normalized() == normal.text
    assert normal.incompatibilities(schema) == schema.incompatibilities(normal) == []


@drawn
@given(randoms)
def test_a_damaged_text_or_value_is_refused_and_breaks_nothing(random: Random) -> None:
    def damaged(data: bytes, noise: bytes) -> bytes:
        start = random.randint(0, len(data))
        return (
            data[:start] + bytes(random.choices(noise, k=random.randint(0, 2))) + data[start + random.randint(0, 3) :]
        )

    schema, value = any_schema(random)
    with suppress(InvalidSchemaError):
        other = parse(schema.schema_type, damaged(schema.text.encode(), b'{}[]",;=.0a ').decode(errors="replace"))
        assert parse(other.schema_type, other.text).text == other.text
        other.incompatibilities(schema)
        with suppress(InvalidValueError):
            other.encode(value)
    with suppress(InvalidValueError):
        json.dumps(schema.decode(damaged(schema.encode(value), bytes(range(256)))), allow_nan=False)


@drawn
@given(randoms)
def test_avro_values_come_back_and_have_the_bytes_of_fastavro(random: Random) -> None:
    draw = random_schemas.AvroDraw(random)
    node = draw.schema()
    schema, value = avro(node), draw.value(node, {})
    data = schema.encode(value, avro_json=True)
    assert schema.decode(data, avro_json=True) == value
    plain = schema.decode(data)
    assert schema.encode(plain) == data
    stream = io.BytesIO(data)
    theirs = fastavro.schemaless_reader(stream, json.loads(schema.text))
    assert stream.tell() == len(data)
    assert as_json(theirs) == as_json(value)


def as_json(value: Any) -> Any:
    """Removes the names of branches, which no field or key of a drawn value has."""
    if isinstance(value, dict) and len(value) == 1 and len(name := next(iter(value))) > 1 and name != "next":
        return as_json(value[name])
    if isinstance(value, dict):
        return {key: as_json(each) for key, each in value.items()}
    if isinstance(value, list):
        return [as_json(each) for each in value]
    return (
        value.decode("latin-1") if isinstance(value, bytes) else f"{value:.6g}" if isinstance(value, float) else value
    )


@drawn
@given(randoms)
def test_fastavro_reads_with_a_compatible_schema(random: Random) -> None:
    """The exception: bytes that are not UTF-8 cannot be read as a string. The drawn bytes are ASCII."""
    draw = random_schemas.AvroDraw(random)
    first = draw.schema()
    second = draw.changed(first)
    for read, written in ((first, second), (second, first)):
        if not avro(read).incompatibilities(avro(written)):
            for _ in range(3):
                data = avro(written).encode(draw.value(written, {}), avro_json=True)
                stream = io.BytesIO(data)
                fastavro.schemaless_reader(stream, json.loads(avro(written).text), json.loads(avro(read).text))
                assert stream.tell() == len(data)


def accepts(schema: Schema, value: Any) -> bool:
    try:
        return bool(schema.decode(schema.encode(value)) == value)
    except InvalidValueError:
        return False


@drawn
@given(randoms)
def test_json_values_have_the_verdicts_of_jsonschema(random: Random) -> None:
    node = random_schemas.draw_json_schema(random)
    schema, judge = json_schema(node), jsonschema.Draft7Validator(node)
    for value in (random_schemas.draw_json_value(random, node) for _ in range(10)):
        assert accepts(schema, value) == judge.is_valid(value), value


@drawn
@given(randoms)
def test_a_compatible_json_schema_accepts_the_writers_values(random: Random) -> None:
    """The exceptions are not drawn; test_json_compatibility.py has a test for each of them."""
    first = random_schemas.draw_json_schema(random, sound=True)
    second = random_schemas.changed_json_schema(random, first, sound=True)
    for read, written in ((first, second), (second, first)):
        if not json_schema(read).incompatibilities(json_schema(written)):
            reader, writer = jsonschema.Draft7Validator(read), jsonschema.Draft7Validator(written)
            for value in (random_schemas.draw_json_value(random, written) for _ in range(10)):
                assert reader.is_valid(value) or not writer.is_valid(value), value


def message_of(schema: Schema) -> Any:
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(base64.b64decode(schema.formatted("serialized")))
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(schema.name))()


@drawn
@given(randoms)
def test_protobuf_values_come_back_with_the_text_and_with_the_descriptor(random: Random) -> None:
    file = random_schemas.draw_proto(random)
    schema, value = proto(file.text()), file.value(random)
    from_descriptor = parse("PROTOBUF", schema.formatted("serialized"))
    assert from_descriptor.normalized() == schema.normalized()
    data = schema.encode(value)
    assert data == b"\0" + json_format.ParseDict(value, message_of(schema)).SerializeToString(deterministic=True)
    assert schema.encode(from_descriptor.decode(data)) == data


@drawn
@given(randoms)
def test_protobuf_reads_with_a_compatible_schema_and_loses_no_field(random: Random) -> None:
    """The exception: a reader does not see a repeated number in a field without a label."""
    first = random_schemas.draw_proto(random)
    second = random_schemas.changed_proto(random, first)
    for read, written in ((first, second), (second, first)):
        reader, writer = proto(read.text()), proto(written.text())
        if not reader.incompatibilities(writer):
            value = written.value(random)
            message = message_of(reader)
            message.ParseFromString(writer.encode(value)[1:])
            sent = {n for n, field in written.fields["M"].items() if field.name in value and n in read.fields["M"]}
            excepted = {n for n in sent if written.fields["M"][n].place == "repeated" != read.fields["M"][n].place}
            assert {field.number for field, _ in message.ListFields()} >= sent - excepted
