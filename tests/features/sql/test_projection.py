"""A query decodes only the fields that it uses, and gets the same result as if it decoded all."""

import json

import pytest

from client.schemas.serde import Serde
from commands.sql.topics import PROJECT_AFTER

pytestmark = pytest.mark.extended

COUNT = 2 * PROJECT_AFTER
CITY = {"type": "record", "name": "Customer", "fields": [{"name": "city", "type": ["null", "string"]}]}
COMMON = [
    {"name": "customer", "type": CITY},
    {"name": "created", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "score", "type": "double"},
]
OLD = [{"name": "sum", "type": "int"}, *COMMON]
NEW = [
    {"name": "total", "type": "double", "aliases": ["sum"]},
    *COMMON,
    {"name": "note", "type": "string", "default": "-"},
]
QUERIES = [
    "select count(*) from projected",
    "select _offset from projected order by 1",
    "select total, note from projected order by _offset",
    "select sum from projected order by _offset",
    "select customer.city, created, score from projected order by _offset",
    "select _value, score from projected order by _offset",
    "select * exclude (_time) from projected order by _offset",
]


def test_results_equal_those_of_decoding_everything(sql, monkeypatch):
    def version(fields, name):
        common = [
            {
                "customer": {"city": f"c{n}" if n % 3 else None},
                "created": n,
                "score": n / 7 if n != COUNT - 1 else "NaN",
            }
            for n in range(COUNT)
        ]
        schema = json.dumps({"type": "record", "name": "Order", "fields": fields})
        return schema, [each | {name: n} for n, each in enumerate(common)]

    sql.fill_with_schemas("projected", "AVRO", [version(OLD, "sum"), version(NEW, "total")])
    decoded, decode = [], Serde.decode_or_explain
    monkeypatch.setattr(Serde, "decode_or_explain", lambda *arguments: decoded.append(1) or decode(*arguments))
    results = []
    for query in QUERIES:
        decoded.clear()
        results.append((sql.rows(query), sql.errors))
        assert len(decoded) <= 2 * (PROJECT_AFTER + 1), query
    monkeypatch.setattr("commands.sql.topics.find_projection", lambda *_: None)
    assert [(sql.rows(query), sql.errors) for query in QUERIES] == results


def test_an_empty_topic_has_the_columns_of_its_schema(sql):
    sql.fill_with_schemas(
        "no_orders_yet", "AVRO", [(json.dumps({"type": "record", "name": "Order", "fields": NEW}), [])]
    )
    assert sql.rows("select sum(total), count(customer.city) from no_orders_yet") == [[None, 0]]


def test_a_query_with_only_its_own_tables_needs_no_broker(sql, tmp_path, monkeypatch):
    (tmp_path / "ids.csv").write_text("id\n1\n2\n")
    sql.fill("shadowed", ['{"id": 5}'])
    assert sql.rows("with shadowed as (select id + 1 as id from shadowed) from shadowed") == [[6]]
    assert sql.rows("select id from shadowed where id in (with shadowed as (select 5) from shadowed)") == [[5]]
    monkeypatch.delattr("commands.sql.query.client_of")
    assert sql.rows(f"with a as (from '{tmp_path}/ids.csv'), b as (from A) select sum(id) from b") == [[3]]
    counting = "with recursive n(i) as (select 1 union all select i + 1 from n where i < 3) select max(i) from n"
    assert sql.rows(counting) == [[3]]
