"""`barnabas cluster differences`: prints the records that differ between a partition's replicas, with one row for each
variant of a record.
"""

from __future__ import annotations

import argparse
import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from admin import formats
from admin.json_lines import json_data
from admin.replica_sides import ENDING_ADVICE, Reports, describe_brokers, describe_ending, find_ending, group_reports
from client.client import Client
from client.errors import ClientError
from client.replica_differences import ReportedDifferences, describe_differences, read_replica
from commands.arguments import client_of, output_format, usage_error
from commands.client.attempts import Attempts
from commands.client.partitions import partitions_in
from commands.terminal.rows import Column, Row, cell_text, note, show, warn
from common.exits import FAILED, OK
from common.times import time_text
from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch
from protocol.records.control import decode_control_key
from protocol.records.record import Record


def _format_data(value: object) -> str:
    return cell_text(value if isinstance(value, str) else json.dumps(value, ensure_ascii=False) if value else None)


_COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("offset", is_number=True),
    Column("brokers"),
    Column("time", drop_order=3),
    Column("key", text=_format_data, min_width=10, drop_order=4),
    Column(
        "value",
        of_row=lambda row: f"({row['marker']} marker)" if row["marker"] else _format_data(row["value"]),
        min_width=16,
    ),
    Column("headers", text=_format_data, min_width=10, drop_order=2),
    Column("producer_id", "producer", is_number=True, drop_order=1),
)


def run(options: argparse.Namespace) -> int:
    if options.num < 1:
        usage_error(options, "--num must be at least 1")
    attempts = Attempts()
    rows: list[Row] = []
    with client_of(options) as client:
        reported = describe_differences(client)
        reports = select_reports(client, reported, options.names)
        ending = select_ending(client, reported, options.names)
        for name, (report, *_) in reports.items():
            of_partition: list[Row] = []
            for side in sorted(report.sides):
                try:
                    of_partition += _read_side(client, name, report.offset, side, options.num)
                except ClientError as error:
                    attempts.fail(f"{name} on {describe_brokers(side)}", error)
            rows += sorted(of_partition, key=lambda row: int(str(row["offset"])))
    for name, offset in ending.items():
        warn(f"{describe_ending(name, offset)}; {ENDING_ADVICE}")
    if reports:
        show(rows, _COLUMNS, output_format(options))
    elif not ending:
        note("No difference is known. `barnabas cluster scrub` compares all replicas now.", output_format(options))
    return FAILED if reports or ending or reported.silent else OK


def select_reports(client: Client, reported: ReportedDifferences, names: Sequence[str]) -> Reports:
    """Returns the differences between replicas that brokers have reported for the partitions in `names`.

    An empty `names` selects all partitions. Warns about brokers that did not respond, or that cannot compare replicas.
    """
    if reported.silent:
        warn(f"further differences may be known only to {describe_brokers(reported.silent)}, without a response")
    if reported.apache_kafka:
        warn(f"replicas are not compared on {describe_brokers(reported.apache_kafka)} (Apache Kafka)")
    reports = group_reports(reported.rows)
    return {each: reports[each] for each in partitions_in(client, names) if each in reports} if names else reports


def select_ending(client: Client, reported: ReportedDifferences, names: Sequence[str]) -> dict[TopicPartition, int]:
    ending = find_ending(reported.rows)
    return {each: ending[each] for each in partitions_in(client, names) if each in ending} if names else ending


def _read_side(client: Client, name: TopicPartition, offset: int, side: Sequence[int], count: int) -> Iterator[Row]:
    *others, last = side
    records: list[tuple[RecordBatch, Record]] = []
    for broker in others:
        with suppress(ClientError):
            records = records or read_replica(client, broker, name, offset, count)
    records = records or read_replica(client, last, name, offset, count)
    if not records:
        raise ClientError(f"offset {offset} cannot currently be read there")
    return (_build_row(name, side, batch, record) for batch, record in records)


def _build_row(name: TopicPartition, side: Sequence[int], batch: RecordBatch, record: Record) -> Row:
    key, value = _to_json(record.key), _to_json(record.value)
    marker = None
    with suppress(formats.FormatError, DecodeError):  # The bytes themselves are shown then.
        if batch.is_control:
            marker = decode_control_key(record.key).name.lower()
        elif (kind := formats.default_for(name.topic)) is not None:
            key, value = formats.decode(kind, record.key), formats.decode(kind, record.value, key=record.key)
    return {
        "topic": name.topic,
        "partition": name.partition,
        "offset": record.offset,
        "brokers": list(side),
        "timestamp": record.timestamp,
        "time": time_text(record.timestamp),
        "key": key,
        "value": value,
        "headers": [{"key": header, "value": _to_json(data)} for header, data in record.headers],
        "marker": marker,
        "producer_id": batch.producer_id if batch.producer_id >= 0 else None,
        "sequence": record.sequence if record.sequence >= 0 else None,
    }


def _to_json(data: bytes | None) -> object:
    return json.loads(json_data(None if data is None else bytes(data)))
