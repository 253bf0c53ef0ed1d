import json
import os
import pty
import re
import signal
import subprocess
import sys
from datetime import UTC, date, datetime
from decimal import Decimal

import duckdb
import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import SerializationContext

from tests.support.librdkafka import read_all
from tests.support.node import ROOT
from tests.support.waiting import DEADLINE_S


def test_types_come_from_all_values(sql):
    early = '{"sum": 1, "mixed": 1, "wide": 1, "lossy": 0.5, "list": []}'
    last = '{"sum": 0.4, "mixed": "a", "wide": 18446744073709551617, "lossy": 9007199254740993, "list": [{"a": true}]}'
    sql.fill("types", [*[early] * 3000, last])
    assert sql.rows("select sum(sum), max(wide), count(list[1].a) from types") == [[3000.4, 2**64 + 1, 1]]
    assert sql.errors == ""
    assert sql.partial_rows("select mixed, lossy from types where _offset > 2999", parse_float=Decimal) == [
        [None, 2**53 + 1]
    ]
    assert sql.errors.startswith("barnabas: warning: types: 1 value of mixed with a type other than number: NULL in")


def test_values_and_fields_that_do_not_fit_are_counted(sql):
    odd = [b"plain", b"[1]", b'{"n": ', b'{"x": "\xff"}', b"", b"\0\0\0\x7f\x7fx"]
    sql.fill("odd", [b'{"n": 1, "id": 1, "ID": 2, "_time": 3}', b' {"n": 2, "a\\"b": 1}', None, *odd])
    assert sql.partial_rows("select count(*), sum(n), count(_value), sum(id) from (from odd)") == [[9, 3, 8, 1]]
    assert "odd: 5 values with no JSON object" in sql.errors
    assert "odd: 1 value not decoded" in sql.errors
    assert [f'1 value with the field "{name}"' in sql.errors for name in ("id", "ID", "_time")] == [False, True, False]
    assert sql.partial_rows("select * exclude (id) from odd limit 1") and 'the field "_time"' in sql.errors
    assert sql.rows("select _time from odd") and 'the field "_time"' in sql.errors


def test_logical_types_and_a_schema_that_changed(sql):
    registry, context = SchemaRegistryClient({"url": sql.registry_url}), SerializationContext("logical", "value")
    fields = [
        {"name": "day", "type": {"type": "int", "logicalType": "date"}},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    ]
    added = {"name": "next", "type": ["null", "R"], "default": None}
    old, new = (
        AvroSerializer(registry, json.dumps({"type": "record", "name": "R", "fields": each}))
        for each in (fields, [*fields, added])
    )
    value = {"day": date(2024, 2, 29), "at": datetime(2024, 2, 29, 23, 30, tzinfo=UTC)}
    sql.fill("logical", [old(value, context), new({**value, "next": value, "at": 2**62}, context)])
    found = sql.partial_rows("""select day + 1, hour("at"), next->>'day' from logical order by _offset""")
    assert found == [["2024-03-01", 23, None], ["2024-03-01", None, "2024-02-29"]]
    assert "1 value of at cannot be converted to TIMESTAMPTZ" in sql.errors


def test_only_committed_records_are_read(sql):
    with sql.producer("shop.payments", **{"transactional.id": "payer"}) as producer:
        producer.init_transactions(DEADLINE_S)
        for number, end in enumerate((producer.abort_transaction, producer.commit_transaction, producer.flush)):
            producer.begin_transaction()
            producer.produce("shop.payments", json.dumps({"n": number}))
            producer.flush(DEADLINE_S)
            end(60)
        for bound in "", "where _offset <= 3", "limit 1":
            assert (sql.rows(f'select n from "shop.payments" {bound}'), sql.errors) == ([[1]], "")
        producer.abort_transaction(DEADLINE_S)


@pytest.mark.extended
def test_the_newest_of_a_key_in_two_partitions_is_the_latest(sql):
    with sql.producer("moved", 2) as producer:
        for partition, time_ms in (1, 1000), (1, 2000), (0, 3000):
            producer.produce("moved", str(time_ms), "key", partition, timestamp=time_ms)
    assert sql.rows("select _value from latest.moved") == [["3000"]]
    assert sql.rows("select _value from latest.moved where _partition = 1") == []


@pytest.mark.extended
def test_only_a_plain_limit_ends_the_read(sql):
    sql.fill("many", [json.dumps({"n": n, **({"late": 1} if n == 900 else {})}) for n in range(5000)])
    for query, expected, ends_early in [
        ("select n from many limit 2 offset 1", [[1], [2]], True),
        ("select n from many where late = 1 limit 1", [[900]], True),
        ("select count(*) from many limit 1", [[5000]], False),
        ("select json_array_length(json_group_array(n)) from many limit 1", [[5000]], False),
        ("select unnest(max(n, 2)) from many limit 2", [[4999], [4998]], False),
        ("select n from many order by n desc limit 1", [[4999]], False),
        ("select count(*) over () from many limit 1", [[5000]], False),
        ("select n from many where n > 4998 limit 2", [[4999]], False),
    ]:
        assert (sql.rows(query), sql.read < 5000) == (expected, ends_early), query


@pytest.mark.parametrize("suffix", ["parquet", "CSV", "json"])
def test_files_keep_every_digit(sql, tmp_path, suffix):
    file = tmp_path / f"it's.{suffix}"
    query = f"select sum(n) as total from (values ({2**62 + 1}), (2)) v(n);"
    assert sql.run(query, "--into", file) == (0, "")
    assert sql.run("select error('failed')", "--into", file)[0] == 1
    assert list(tmp_path.iterdir()) == [file]
    assert duckdb.execute(f"from read_{suffix.lower()}(?)", [str(file)]).fetchall() == [(2**62 + 3,)]


def test_the_documented_queries(sql, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "regions.csv").write_text("city,region\nOslo,north\nRome,south\n")
    (tmp_path / "users.csv").write_text("id,name\n1,Ann\n2,Bob\n1,Anna\n")
    page = (ROOT / "docs/develop/sql.md").read_text()
    sql.fill("users", [])
    pipeline = re.search(r"^barnabas sql .*\| barnabas produce.*", page, re.M)[0].replace(
        "barnabas", '"$0" -m barnabas'
    )
    environment = {**os.environ, "BARNABAS_BOOTSTRAP_SERVER": sql.bootstrap, "PYTHONPATH": str(ROOT)}
    subprocess.run(["sh", "-c", pipeline, sys.executable], env=environment, check=True, capture_output=True)
    assert len(read_all(sql.bootstrap, "users")) == 3
    now_ms = int(datetime.now(UTC).timestamp()) // 60 * 60_000
    serialize_key = AvroSerializer(SchemaRegistryClient({"url": sql.registry_url}), '"string"')
    with sql.producer("orders") as producer:
        for index, (key, city, total) in enumerate([("1", "Oslo", 5), ("2", "Rome", 7), ("1", "Oslo", 1)]):
            order = {"customer": {"city": city}, "total": total, "items": [{"sku": city[0], "qty": total}]}
            headers = {"trace": "abc"} if index == 1 else {}
            key = serialize_key(key, SerializationContext("orders", "key"))  # The keys of `users` are plain.
            producer.produce("orders", json.dumps(order), key, headers=headers, timestamp=now_ms + index)
    queries = page.partition("```sql")[2].partition("```")[0].strip().split(";\n")
    newest, cities, revenue, partitions, *others = map(sql.rows, queries)
    assert ([row[1] for row in newest], revenue[0][1], partitions[0][:2]) == (['"1"', '"2"', '"1"'], 13, [0, 3])
    assert [cities, *others] == [
        [["Oslo", 2], ["Rome", 1]],
        [['"1"', 2]],
        [[0, 1]],
        [["R", 7], ["O", 6]],
        [["1", "Anna"], ["2", "Bob"]],
        [["Anna", 6], ["Bob", 7]],
        [["north", 2], ["south", 1]],
    ]


def test_a_table_shows_text_as_text(sql):
    sql.fill("Escapes", ['{"text": "\\u001b[31m", "n": 1.5}'])
    code, out = sql.run("select text, n, _time from escapes", "--table")
    assert code == 0 and "\x1b" not in out and "[31m" in out and "1.5" in out


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("install httpfs", "must be one SELECT"),
        ("select 1; select 2", "must be one SELECT"),
        ("selec 1", "syntax error"),
        ("from no_such_topic", "no_such_topic"),
        ("from 'http://127.0.0.1:1/a.csv'", "httpfs"),
    ],
)
def test_mistakes_are_named_and_no_extension_is_loaded(sql, query, message):
    assert sql.run(query)[0] == 1
    assert message in sql.errors


def test_without_the_extra_it_says_how_to_install_it(sql, monkeypatch):
    monkeypatch.setitem(sys.modules, "duckdb", None)
    assert sql.run("select 1")[0] == 1
    assert re.search(r"barnabas\[sql\].* install .*'duckdb>=", sql.errors)


def test_progress_is_shown_and_ctrl_c_leaves_nothing(sql, tmp_path):
    sql.fill("slow", ["{}"])
    query = "select sum(hash(i)) from slow, range(10_000_000_000_000) t(i)"
    command = [sys.executable, "-m", "barnabas", "sql", query, "-b", sql.bootstrap, "--into", tmp_path / "a.csv"]
    ours, theirs = pty.openpty()
    environment = {**os.environ, "TMPDIR": str(tmp_path), "TERM": "xterm"}
    with subprocess.Popen(command, cwd=ROOT, stderr=theirs, env=environment) as process:
        os.close(theirs)
        shown = b""
        while b"\x1b[?25h" not in shown:  # The bar ends by showing the cursor.
            shown += os.read(ours, 4096)
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.5)
        process.send_signal(signal.SIGINT)
        try:
            assert process.wait(DEADLINE_S) == 130
        finally:
            process.kill()
    os.close(ours)
    assert b"Reading slow" in shown and list(tmp_path.iterdir()) == []
