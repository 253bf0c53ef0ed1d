"""Writes the files that the commands read."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import duckdb

from admin.columns import FetchedRecords
from admin.json_lines import json_lines
from protocol.ids import TopicPartition
from protocol.records.record import Header

FIELDS: Final = {"id": "long", "city": "string", "total": "double", "note": "string"}
NOTE: Final = "an ordinary order of ordinary things"


def _write(file: Path, lines: Iterable[str]) -> None:
    with file.open("w") as output:
        output.writelines(f"{line}\n" for line in lines)


def write_records(folder: Path, count: int) -> None:
    rows = [f"{n},city{n % 97},{n % 1000 / 4},{NOTE}" for n in range(count)]
    values = ['{{"id": {}, "city": "{}", "total": {}, "note": "{}"}}'.format(*row.split(",")) for row in rows]
    _write(folder / "table.csv", [",".join(FIELDS), *rows])
    with duckdb.connect() as db:
        db.read_csv(str(folder / "table.csv")).write_parquet(str(folder / "table.parquet"))
    _write(folder / "lines", values)
    _write(folder / "tenth", values[: count // 10])
    _write(folder / "keyed", (f"key{n}:{value}" for n, value in enumerate(values)))
    exported = '{{"topic":"orders","partition":0,"offset":{},"key":null,"value":{},"headers":[]}}'
    _write(folder / "exported", map(exported.format, range(count), map(json.dumps, values), strict=False))
    fields = [{"name": name, "type": kind} for name, kind in FIELDS.items()]
    _write(folder / "order.avsc", [json.dumps({"type": "record", "name": "Order", "fields": fields})])


def write_letters(folder: Path, count: int) -> None:
    """Writes records for three partitions, and a dead letter of Spring's for each. Every second one has timed out."""
    now_ms = round(time.time() * 1000)
    with (folder / "originals").open("wb") as originals, (folder / "letters").open("wb") as letters:
        for number in range(count):
            offset, partition = divmod(number, 3)
            key, value = b"key%d" % number, json.dumps({"id": number, "note": NOTE}).encode()
            headers: list[Header] = [
                ("kafka_dlt-original-topic", b"orders"),
                ("kafka_dlt-original-partition", partition.to_bytes(4)),
                ("kafka_dlt-original-offset", offset.to_bytes(8)),
                ("kafka_dlt-original-timestamp", now_ms.to_bytes(8)),
                ("kafka_dlt-exception-cause-fqcn", b"shop.Timeout" if number % 2 else b"shop.Invalid"),
                ("kafka_dlt-exception-stacktrace", b"at shop.Billing.charge(Billing.java:42)\n" * 25),
            ]
            place = TopicPartition("orders", partition)
            originals.write(json_lines(FetchedRecords(place, offset, [(offset, now_ms, key, value, [])])))
            letters.write(json_lines(FetchedRecords(place, offset, [(offset, now_ms, key, value, headers)])))


def write_topics(folder: Path, count: int) -> None:
    """Each topic gets one record, and a group that has read it."""
    _write(folder / "names", (f"db{n}" for n in range(count)))
    _write(folder / "records", (json.dumps({"topic": f"db{n}", "value": f"value{n}"}) for n in range(count)))
    _write(folder / "offsets.csv", (f"app{n},db{n},0,1" for n in range(count)))
