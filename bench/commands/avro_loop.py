"""Decodes a topic's Avro records as a data team's script would: `python -m bench.commands.avro_loop TOPIC SCHEMA`."""

from __future__ import annotations

import io
import os
import sys

import confluent_kafka
from fastavro import schemaless_reader
from fastavro.schema import load_schema

HEAD_BYTES = 5


def main(topic: str, schema_file: str) -> None:
    schema = load_schema(schema_file)
    servers = os.environ["BARNABAS_BOOTSTRAP_SERVER"]
    consumer = confluent_kafka.Consumer({"bootstrap.servers": servers, "group.id": "loop", "enable.auto.commit": False})
    partition = confluent_kafka.TopicPartition(topic, 0, confluent_kafka.OFFSET_BEGINNING)
    _, end = consumer.get_watermark_offsets(partition)
    consumer.assign([partition])
    count = 0
    record: object = None
    while count < end:
        for message in consumer.consume(min(1000, end - count), 1):
            record = schemaless_reader(io.BytesIO((message.value() or b"")[HEAD_BYTES:]), schema)
            count += 1
    consumer.close()
    sys.stdout.write(f"{count} records, the last is {record}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
