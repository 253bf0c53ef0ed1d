"""The results equal those that Python computes from random records, which Confluent's serializers have written."""

import json
import random
from collections import Counter
from decimal import Decimal

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

pytestmark = pytest.mark.extended

START_MS = 1_700_000_000_000
AVRO = {
    "type": "record",
    "name": "Order",
    "fields": [
        {"name": "big", "type": "long"},
        {"name": "qty", "type": "int"},
        {"name": "city", "type": "string"},
        {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 4}},
    ],
}


def protobuf_class():
    file = descriptor_pb2.FileDescriptorProto(name="order.proto", syntax="proto3")
    message = file.message_type.add(name="Order")
    for number, (name, kind) in enumerate({"big": "TYPE_INT64", "qty": "TYPE_INT32", "city": "TYPE_STRING"}.items(), 1):
        message.field.add(name=name, number=number, type=kind, label="LABEL_OPTIONAL")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))


def make_encoder(language, url, topic):
    context, registry = SerializationContext(topic, "value"), SchemaRegistryClient({"url": url})
    if language == "avro":
        avro = AvroSerializer(registry, json.dumps(AVRO))
        return lambda order: avro(order, context)
    if language == "protobuf":
        kind = protobuf_class()
        protobuf = ProtobufSerializer(kind, registry, {"use.deprecated.format": False})
        return lambda order: protobuf(kind(big=order["big"], qty=order["qty"], city=order["city"]), context)
    return lambda order: json.dumps({**order, "price": None}).encode()


def write_records(sql, topic, language, draw):
    encode, records, offsets = make_encoder(language, sql.registry_url, topic), [], Counter()
    with sql.producer(topic, 3) as producer:
        for index in range(600):
            key = draw.randrange(30)
            order = {
                "big": draw.choice([0, 9, 10, 2**53 + 1, 2**63 - 1, -(2**63), draw.getrandbits(62)]),
                "qty": draw.randrange(3),
                "city": draw.choice(["", "Köln", "Oslo", "O'Hare"]),
                "price": Decimal(draw.randrange(-(10**22), 10**22)).scaleb(-4),
            }
            order = None if draw.random() < 0.1 else order
            partition, time_ms = key % 3, START_MS + 1000 * (index + draw.randrange(-50, 50))
            producer.produce(topic, order and encode(order), f"k{key}", partition, timestamp=time_ms)
            records.append({"key": f"k{key}", "p": partition, "o": offsets[partition], "t": time_ms, "order": order})
            offsets[partition] += 1
    return records


def random_conditions(draw):
    low, partition, time_ms = draw.randrange(60, 150), draw.randrange(3), START_MS + 1000 * draw.randrange(300, 550)
    time = f"make_timestamptz({time_ms * 1000})"
    return {
        f"_partition = {partition}": lambda r: r["p"] == partition,
        f"_offset between {low} and {low + 25} and _partition in (0, 1)": lambda r: (
            low <= r["o"] <= low + 25 and r["p"] < 2
        ),
        f"{low}.5 > t._offset": lambda r: r["o"] <= low,
        f"_time >= {time} and _time < {time} + interval 1 minute": lambda r: time_ms <= r["t"] < time_ms + 60_000,
        "_offset > 100000": lambda r: False,
    }


@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 12))])
@pytest.mark.parametrize("language", ["json", "avro", "protobuf"])
def test_results_equal_pythons_with_and_without_pruning(sql, language, seed):
    draw, topic = random.Random(seed), f"{language}_{seed}"
    records = write_records(sql, topic, language, draw)
    price = "sum(price)" if language == "avro" else "null"
    for condition, matches in random_conditions(draw).items():
        groups = {}
        for record in filter(matches, records):
            if record["order"]:
                groups.setdefault(record["order"]["city"], []).append(record["order"])
        expected = [
            [
                city,
                sum(each["big"] for each in orders),
                max(each["big"] for each in orders),
                sorted(each["qty"] for each in orders),
                sum(each["price"] for each in orders) if language == "avro" else None,
            ]
            for city, orders in sorted(groups.items())
        ]
        for where, is_pruned in (condition, True), (f"({condition}) or _offset < 0", False):
            query = f"select city, sum(big), max(big), list(qty order by qty), {price} from {topic} t where {where}"
            assert sql.rows(f"{query} group by 1 having count(big) order by 1", parse_float=Decimal) == expected, where
            assert (sql.read < len(records), sql.errors) == (is_pruned, ""), where
        latest = [each for each in {each["key"]: each for each in records}.values() if each["order"] and matches(each)]
        found = sql.rows(f"select _key, big from latest.{topic} t where {condition} order by 1")
        assert found == sorted([each["key"], each["order"]["big"]] for each in latest), condition
