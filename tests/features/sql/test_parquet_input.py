"""`produce` loads a Parquet file, and its rows come back equal."""

import base64
import json
import os
import random
import re
from decimal import Decimal

import duckdb
import pytest

from tests.support.librdkafka import create_topic

pytestmark = pytest.mark.extended

NOON = 1_769_860_800_000


def logical(carrier, name, **more):
    return {"type": carrier, "logicalType": name, **more}


# For each SQL type: its Avro type, and values as SQL text, each with its JSON in a topic without a schema.
SCALARS = {
    "BOOLEAN": ("boolean", {"true": True, "false": False}),
    "SMALLINT": ("int", {"0": 0, "-32768": -32768}),
    "BIGINT": ("long", {str(each): each for each in (2**63 - 1, -(2**63), 2**53 + 1)}),
    "FLOAT": ("float", {"0.1": Decimal("0.1"), "-3e30": Decimal("-3e30")}),
    "DOUBLE": (
        "double",
        {"0.30000000000000004": Decimal("0.30000000000000004"), "5e-324": Decimal("5e-324"), "-inf": "-Infinity"},
    ),
    "DECIMAL(2,2)": (
        logical("bytes", "decimal", precision=2, scale=2),
        {each: Decimal(each) for each in ("0.50", "-0.05", "0")},
    ),
    "DECIMAL(38,10)": (
        logical("bytes", "decimal", precision=38, scale=10),
        {each: Decimal(each) for each in ("19.99", "-1234567890123456789012345678.0123456789")},
    ),
    "VARCHAR": ("string", {each: each for each in ("", 'a"\\,\n\x01', "Zoë 😀", "007", "null")}),
    "DATE": (logical("int", "date"), {each: each for each in ("2026-01-31", "0001-01-01", "9999-12-31")}),
    "TIME": (logical("long", "time-micros"), {each: each for each in ("00:00:00", "23:59:59.999999")}),
    "TIMESTAMP": (
        logical("long", "local-timestamp-micros"),
        {each: each for each in ("2026-10-25T02:30:00", "1969-12-31T23:59:59.999999")},
    ),
    "TIMESTAMPTZ": (
        logical("long", "timestamp-micros"),
        {
            "2026-01-31 13:00:00.000001+01": "2026-01-31T12:00:00.000001Z",
            "1900-01-01 00:00:00Z": "1900-01-01T00:00:00Z",
        },
    ),
}


class RandomType:
    def __init__(self, rng, name, depth=0):
        self._rng, self._name = rng, name
        self.kind = rng.choice(["list", "map", "struct", *[None] * 3]) if depth < 3 else None
        count = rng.randint(1, 3) if self.kind == "struct" else int(self.kind is not None)
        self._members = {f"m{n}": RandomType(rng, f"{name}_{n}", depth + 1) for n in range(count)}
        first = self._members.get("m0")
        if self.kind == "list":
            self.sql, avro = f"{first.sql}[]", {"type": "array", "items": first.avro}
        elif self.kind == "map":
            self.sql, avro = f"MAP(VARCHAR, {first.sql})", {"type": "map", "values": first.avro}
        elif self.kind == "struct":
            self.sql = f"STRUCT({', '.join(f'{key} {each.sql}' for key, each in self._members.items())})"
            avro = avro_record(name, self._members)
        else:
            self.sql = rng.choice(list(SCALARS))
            avro = SCALARS[self.sql][0]
        self.avro = ["null", avro]

    def draw(self):
        """Returns a value as SQL, and as parsed JSON."""
        rng = self._rng
        if rng.random() < 0.15:
            return f"null::{self.sql}", None
        if self.kind is None:
            text, value = rng.choice(list(SCALARS[self.sql][1].items()))
            return f"'{text}'::{self.sql}", value
        if self.kind == "struct":
            drawn = {key: each.draw() for key, each in self._members.items()}
        else:
            drawn = {key: self._members["m0"].draw() for key in rng.sample(["a", 'b"', "é"], rng.randrange(3))}
        if self.kind == "list":
            return f"[{', '.join(text for text, _ in drawn.values())}]::{self.sql}", [
                each for _, each in drawn.values()
            ]
        pairs = ", ".join(f"'{key}': {text}" for key, (text, _) in drawn.items())
        prefix = "map " if self.kind == "map" else ""
        return f"({prefix}{{{pairs}}})::{self.sql}", {key: value for key, (_, value) in drawn.items()}


def avro_record(name, members):
    return {
        "type": "record",
        "name": name,
        "fields": [{"name": key, "type": each.avro} for key, each in members.items()],
    }


def save(file, query):
    with duckdb.connect() as db:
        db.execute(f"copy ({query}) to '{file}' (format parquet)")
    return file


def load(sql, topic, file, *options):
    create_topic(sql.bootstrap, topic, 1)
    assert sql.command("produce", topic, "--file", file, *options)[0] == 0, sql.errors


def consume(sql, topic, template, *options):
    code, out = sql.command("consume", topic, "-e", "-f", template + r"\n", *options)
    assert code == 0, sql.errors
    return out.splitlines()


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 20))])
def test_random_tables_come_back_equal(sql, tmp_path, seed):
    rng = random.Random(seed)
    types = {f"c{n}": RandomType(rng, f"T{n}") for n in range(12)}
    rows = [{name: each.draw() for name, each in types.items()} for _ in range(12)]
    tuples = ", ".join(f"({', '.join(text for text, _ in row.values())})" for row in rows)
    file = save(tmp_path / "table.parquet", f"from (values {tuples}) t({', '.join(types)})")

    load(sql, f"plain{seed}", file)
    found = [json.loads(each, parse_float=Decimal) for each in consume(sql, f"plain{seed}", "%v")]
    assert found == [{name: value for name, (_, value) in row.items()} for row in rows]

    (tmp_path / "row.avsc").write_text(json.dumps(avro_record("Row", types)))
    load(sql, f"typed{seed}", file, "--schema", tmp_path / "row.avsc")
    columns = ", ".join(f"{name}::{each.sql} as {name}" for name, each in types.items())
    assert sql.run(f"select {columns} from typed{seed} order by _offset", "--into", tmp_path / "back.parquet")[0] == 0
    with duckdb.connect() as db:
        texts = [db.sql(f"select t::text from '{each}' t").fetchall() for each in (file, tmp_path / "back.parquet")]
    assert texts[0] == texts[1]


def test_keys_and_times_come_from_columns_and_the_name_does_not_matter(sql, tmp_path):
    rows = r"""select i as id, 'u' || i as name, '\x00\xFF'::blob as data,
        '2026-01-31 13:00:00.123456789'::timestamp_ns as wall, '2026-01-31 12:00:00.9999Z'::timestamptz as instant,
        '2026-01-31 12:00:00.123456789Z'::timestamptz_ns as fine, 1769860800 + i as seconds from range(2) r(i)"""
    file = save(tmp_path / "part", rows).rename(tmp_path / "part[1]*")
    cases = [
        ("--key-column id --time-column instant", f"1 {NOON + 999}"),
        ("--key-column name --time-column seconds", f"u1 {NOON + 1000}"),
        ("--time-column fine", f" {NOON + 123}"),
        ("--time-column wall --time-zone Europe/Paris", f" {NOON + 123}"),
        ("--time-column wall --time-zone UTC", f" {NOON + 3_600_123}"),
    ]
    for number, (options, expected) in enumerate(cases):
        load(sql, f"columns{number}", file, "--ignore-column", "seconds", *options.split())
        assert consume(sql, f"columns{number}", "%k %T")[1] == expected
    assert json.loads(consume(sql, "columns0", "%v")[0]) == {
        "id": 0,
        "name": "u0",
        "data": "AP8=",
        "wall": "2026-01-31T13:00:00.123456789",
        "instant": "2026-01-31T12:00:00.9999Z",
        "fine": "2026-01-31T12:00:00.123456789Z",
    }


def test_values_take_the_form_that_their_schema_needs(sql, tmp_path):
    rows = r"""select 7 as id, '\x00\xFF'::blob as data, 19.90 as "Unit Price", '2026-01-31 13:00'::timestamp as sold,
        'Oslo' as "address.city", null::int as count"""
    file = save(tmp_path / "sale.parquet", rows)
    address = {"type": "record", "name": "Address", "fields": [{"name": "city", "type": "string"}]}
    types = {"data": "bytes", "unit_price": "string", "sold": logical("long", "timestamp-millis"), "address": address}
    fields = [
        *({"name": name, "type": each} for name, each in types.items()),
        {"name": "count", "type": "int", "default": 1},
    ]
    (tmp_path / "sale.avsc").write_text(json.dumps({"type": "record", "name": "Sale", "fields": fields}))
    (tmp_path / "key.avsc").write_text('"long"')
    (tmp_path / "sale.proto").write_text("""syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Sale { bytes data = 1; string unit_price = 2; google.protobuf.Timestamp sold = 3; Address address = 4;
        int32 count = 5; } message Address { string city = 1; }""")
    options = ("--key-column", "id", "--key-schema", tmp_path / "key.avsc", "--time-zone", "Europe/Paris")
    same = {"unit_price": "19.90", "address": {"city": "Oslo"}}
    for suffix, expected in (
        ("avsc", {"data": "\0\xff", "sold": "2026-01-31T12:00:00.000Z", "count": 1}),
        ("proto", {"data": base64.b64encode(b"\0\xff").decode(), "sold": "2026-01-31T12:00:00Z", "count": 0}),
    ):
        load(sql, f"sale_{suffix}", file, "--schema", tmp_path / f"sale.{suffix}", *options)
        [line] = consume(sql, f"sale_{suffix}", "[%k,%v]", "--decode")
        assert json.loads(line) == [7, same | expected]
    assert sql.command("produce", "sale_avsc", "--file", file, "--encode", "--ignore-column", "id")[0] == 1
    assert "Row 1: '2026-01-31T13:00:00' has no time zone" in sql.errors


def test_a_file_that_cannot_be_loaded_writes_nothing_and_names_the_cause(sql, tmp_path):
    rows = "select if(i < 5, now(), null) as \"at\", '2026-01-31'::timestamp as wall, i / 1 as id from range(9) r(i)"
    file, cut = save(tmp_path / "gap.parquet", rows), tmp_path / "cut.parquet"
    cut.write_bytes(file.read_bytes()[:-9])
    create_topic(sql.bootstrap, "refused", 1)
    for path, options, cause in (
        (file, "--time-column at", "Row 6, column 'at': '' is empty"),
        (file, "--time-column wall", "has no time zone"),
        (file, "--key-column wal", "no column 'wal'; did you mean wall"),
        (file, "--key-column id", "the key 7 would become 7.0"),
        (cut, "", "cut.parquet cannot be read as Parquet"),
    ):
        assert sql.command("produce", "refused", "--file", path, *options.split())[0] == 1
        assert cause in sql.errors
    assert consume(sql, "refused", "%o") == []


def test_a_topic_that_would_replace_the_times_is_refused(sql, tmp_path):
    create_topic(sql.bootstrap, "appended", 1, {"message.timestamp.type": "LogAppendTime"})
    file = save(tmp_path / "one.parquet", "select now() as created")
    assert sql.command("produce", "appended", "--file", file, "--time-column", "created")[0] == 1
    assert "LogAppendTime" in sql.errors


def test_rows_of_several_row_groups_keep_their_order(sql, tmp_path):
    with duckdb.connect() as db:
        db.execute(f"copy (from range(9000) r(id)) to '{tmp_path}/many.parquet' (row_group_size 2048)")
    load(sql, "many_rows", tmp_path / "many.parquet")
    assert sql.rows("select count(*) from many_rows where id = _offset") == [[9000]]


def test_a_load_shows_its_progress_on_a_terminal(sql, tmp_path, monkeypatch):
    file = save(tmp_path / "shown.parquet", "from range(2000) r(id)")
    monkeypatch.setattr("commands.terminal.progress.is_watched", lambda: True)
    monkeypatch.setattr("commands.terminal.progress._LONG_S", 0)
    monkeypatch.setenv("TTY_COMPATIBLE", "1")
    monkeypatch.setenv("TERM", "xterm")
    load(sql, "shown_file", file)
    assert "producing" in sql.errors and "100%" in sql.errors

    reading, writing = os.pipe()
    os.write(writing, b"a\nb\n")
    os.close(writing)
    load(sql, "shown_pipe", f"/dev/fd/{reading}")
    os.close(reading)
    assert re.search(r"producing .*[12] records", sql.errors)
