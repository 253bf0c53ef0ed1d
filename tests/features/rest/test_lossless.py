"""Values of other libraries survive the commands, the console and the REST proxy, also with contexts and headers."""

import json
import re
import struct
import time
from html import unescape

import msgspec
import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.rpc.error_details_pb2 import LocalizedMessage

from client.addresses import parse_addresses
from client.client import Client
from client.produce import partition_for_key, write_record
from client.schemas.registry import Definition, Reference, Registry
from client.schemas.wire import framed
from client.settings import Settings
from gateway.console.serving import console_of
from gateway.console.views.records import record_at
from gateway.rest.formats import SCHEMA_TYPES, content_type_of
from protocol.ids import TopicPartition
from protocol.records.record import Record
from tests.features.console.forms import filled, send
from tests.features.rest.test_schemas import rows, run, saved
from tests.support import written_values
from tests.support.asgi import ask
from tests.unit.schemas.support import record

pytestmark = pytest.mark.long

FORMATS = {schema_type: name for name, schema_type in SCHEMA_TYPES.items()}


@pytest.fixture(scope="module")
def console(proxy):
    return console_of(parse_addresses(proxy.bootstrap), Settings(), registry_url=proxy.registry_url)


@pytest.fixture
def client(proxy):
    with Client(parse_addresses(proxy.bootstrap)) as connected:
        yield connected


def write(client, topic, value, key=None, headers=(), partition=0):
    write_record(
        client, TopicPartition(topic, partition), Record(0, time.time_ns() // 1_000_000, key, value, list(headers))
    )


def stored(client, topic, offset, partition=0):
    return record_at(client, TopicPartition(topic, partition), offset)


def send_again(console, topic, like, **changes):
    address = f"/topics/{topic}/produce?like={like}"
    answer = send(console, address, **(filled(console, address) | changes))
    assert answer.status == 303, answer.text
    return answer.headers["location"].partition("/records/")[2]


def output(done):
    assert (done.code, done.errors) == (0, ""), done
    return done.out


@pytest.mark.parametrize(
    "written",
    [written_values.avro(1, 8, 30), written_values.protobuf(1, 8, 20), written_values.json_schema(1, 8)],
    ids=lambda each: each.schema_type,
)
def test_values_survive_each_front_end(proxy, console, client, unique, written):
    topic, count, format = proxy.topic(unique("t")), len(written.payloads), FORMATS[written.schema_type]
    schema_id = Registry(proxy.registry_url).register(f"{topic}-value", Definition(written.text, written.schema_type))
    values = [framed(schema_id, each) for each in written.payloads]
    for value in values:
        write(client, topic, value)
    lines = output(run(proxy, f"consume {topic} -e --decode -f json"))
    downloaded = ask(console, f"/topics/{topic}/download").text
    assert [json.loads(each)["value"][0] for each in (lines + downloaded).split("\n")[:-1]] == ["{"] * 2 * count
    consumer = proxy.consumer(unique("g"), topic, format=format)
    consumer.records(count)
    consumer.tell("positions/beginning", {"partitions": [{"topic": topic, "partition": 0}]})
    polled = consumer.ask("GET", "records?timeout=30000").body
    consumer.delete()

    output(run(proxy, f"produce {topic} -f json --encode", lines + downloaded))
    for offset in range(count):
        text = filled(console, f"/topics/{topic}/produce?like=0-{offset}")["value"]
        send_again(console, topic, f"0-{offset}", value=f" {text}")  # The space makes the console encode it.
    records = msgspec.json.encode(msgspec.json.decode(polled, type=list[_Polled]))
    body = b'{"value_schema_id": %d, "records": %b}' % (schema_id, records)
    assert proxy.ask("POST", f"/topics/{topic}", body, content_type_of(format)).status == 200
    assert [stored(client, topic, offset).value for offset in range(5 * count)] == values * 5


class _Polled(msgspec.Struct):
    value: msgspec.Raw


def test_a_record_sent_again_keeps_its_untouched_parts_and_its_partition(proxy, console, client, unique):
    topic = proxy.topic(unique("t"), 2)
    schema_id = Registry(proxy.registry_url).register(f"{topic}-key", Definition("{}", "JSON"))
    key, headers = framed(schema_id, b'{ "id" : 1 }'), [("\udcff", b"\0")]
    other = 1 - partition_for_key(key, 2)
    write(client, topic, b"old", key, headers, other)
    assert send_again(console, topic, f"{other}-0", value="new") == f"{other}/1"
    again = stored(client, topic, 1, other)
    assert (again.key, again.value, again.headers) == (key, b"new", headers)
    changes = {"key": "k", "key-form": "text", "force": "on"}
    assert send_again(console, topic, f"{other}-0", **changes).startswith(f"{partition_for_key(b'k', 2)}/")


def test_ids_and_references_count_in_the_context_of_the_subject(proxy, console, client, unique):
    topic, context, registry = proxy.topic(unique("t")), f":.{unique('c')}:", Registry(proxy.registry_url)
    registry.register("total", Definition(json.dumps(record("Total", age="int"))))
    registry.register(unique("other"), Definition('"string"'))
    registry.register(f"{context}total", Definition(json.dumps(record("Total", cents="int"))))
    order = Definition(json.dumps(record("Order", total="Total")), references=(Reference("Total", "total", 1),))
    schema_id, value = registry.register(f"{context}{topic}-value", order), {"total": {"cents": 12}}
    output(run(proxy, f"produce {topic} --subject {context}{topic}-value", json.dumps(value)))
    assert proxy.produce(topic, "avro", {"value": value}, value_schema_id=schema_id).status == 200
    assert proxy.stream(topic, {"value": {"data": value}})[0]["error_code"] == 200
    send_again(console, topic, "0-0", value=json.dumps(value))
    assert {stored(client, topic, offset).value for offset in range(4)} == {framed(schema_id, b"\x18")}
    assert [each["value"] for each in rows(run(proxy, f"consume {topic} -e --decode"))] == [value] * 4
    assert proxy.consumer(unique("g"), topic, format="avro").values(4) == [value] * 4
    assert "Order" in ask(console, schema_link(console, topic)).text


def schema_link(console, topic):
    page = ask(console, f"/topics/{topic}/records/0/0").text
    links = re.findall(r'href="(/schema\?id=[^"]*)"', page)
    assert links, page
    return unescape(links[0])


def test_a_schema_in_a_header_is_read_and_stays_there(proxy, console, client, unique):
    topic = proxy.topic(unique("t"))
    of_writer, registry = (SchemaRegistryClient({"url": proxy.registry_url}) for _ in range(2))
    serialize = ProtobufSerializer(LocalizedMessage, of_writer, {"schema.id.serializer": header_schema_id_serializer})
    context = SerializationContext(topic, MessageField.VALUE, [])
    write(client, topic, serialize(LocalizedMessage(locale="de"), context), headers=context.headers)
    assert proxy.consumer(unique("g"), topic, format="protobuf").values(1) == [{"locale": "de", "message": ""}]
    output(run(proxy, f"produce {topic} -f json --encode", output(run(proxy, f"consume {topic} -e --decode -f json"))))
    send_again(console, topic, "0-0", value='{"locale": "fr"}')
    records, read = (
        [stored(client, topic, offset) for offset in range(3)],
        ProtobufDeserializer(LocalizedMessage, {}, registry),
    )
    contexts = [SerializationContext(topic, MessageField.VALUE, each.headers) for each in records]
    assert [read(each.value, at).locale for each, at in zip(records, contexts, strict=True)] == ["de", "de", "fr"]
    assert "LocalizedMessage" in ask(console, schema_link(console, topic)).text


def test_consume_takes_formats_and_names_the_cause_of_an_undecoded_record(proxy, client, unique):
    topic = proxy.topic(unique("t"))
    schema_id = Registry(proxy.registry_url).register(f"{topic}-value", Definition(json.dumps(record(a="string"))))
    write(client, topic, framed(schema_id, b"\x02\xff"), struct.pack(">q", 42), [("n", struct.pack(">d", 0.5))])
    write(client, topic, framed(2**30, b""), b"short")
    done = run(proxy, f"consume {topic} -e --decode --key-format int64 --header-format n=double --allow-partial")
    assert [(each["key"], each["headers"]) for each in rows(done)] == [
        (42, [{"key": "n", "value": "0.5"}]),
        ("short", []),
    ]
    assert f"key at offset 1 of {topic}-0 is not int64: a number of 64 bits has 8 bytes, and this has 5" in done.errors
    assert "The field 'a' has a string that is not UTF-8" in done.errors
    assert f"the registry has no schema {2**30}" in done.errors


def test_csv_goes_in_with_a_schema_and_its_imports_and_comes_out(proxy, unique, tmp_path):
    topic, money = proxy.topic(unique("t")), f"{unique('m')}.proto"
    saved(tmp_path, money, 'syntax = "proto3"; import "google/type/date.proto"; message Money { int64 cents = 1; }')
    sale = f'syntax = "proto3"; import "{money}"; message Sale {{ string item = 1; Money price = 2; }}'
    file = saved(tmp_path, "sale.proto", sale)
    missing = run(proxy, f"schema register {topic}-value {file} -I {tmp_path / 'none'}")
    assert f"imports '{money}', which is not in" in missing.errors
    assert f"under {money}" in run(proxy, f"schema register {topic}-value {file} -I {tmp_path}").errors
    (tmp_path / "bad.csv").write_text("item;price.cents\npen;1\nink;x\n")
    assert (
        "Line 3, column 'price.cents'"
        in run(proxy, f"produce {topic} -f csv --encode --file {tmp_path}/bad.csv").errors
    )
    (tmp_path / "sales.csv").write_text("id;item;price.cents\r\n7;Füller;9007199254740993\r\n", "utf-16")
    output(run(proxy, f"produce {topic} -f csv --encode --key-column id --file {tmp_path}/sales.csv"))
    expected = 'kafka_key,item,price\n7,Füller,"{""cents"":""9007199254740993""}"\n'
    assert output(run(proxy, f"consume {topic} -e -f csv")) == expected
