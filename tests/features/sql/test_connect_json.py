"""The payload of Kafka Connect's JSON has converted columns."""

import pytest

from tests.support.connect_json import CONVERTED, PAYLOAD, ROW, envelope

pytestmark = pytest.mark.extended


def test_fields_are_further_columns_and_the_envelope_stays(sql):
    value = envelope(ROW, PAYLOAD)
    sql.fill("connect_rows", [value, None, envelope(ROW, None)])
    query = """select id, price::text, day + 1, year(created), typeof(created), typeof(price), rates[1]::text,
        payload.price, payload.day, schema.type, _value from connect_rows where _offset = 0"""
    converted = [7, "19.99", "1990-01-03", 2026, "TIMESTAMP WITH TIME ZONE", "DECIMAL(38,2)", "-0.01"]
    assert sql.rows(query) == [[*converted, "B88=", 7306, "struct", value.decode()]]
    assert sql.rows("select count(*), count(price) from connect_rows") == [[3, 1]]
    [[schema, payload, *fields]] = sql.rows("select columns('^[^_]') from connect_rows limit 1")
    assert (payload["price"], schema["type"], len(fields)) == ("B88=", "struct", len(CONVERTED))


def test_a_converted_column_does_not_take_the_place_of_an_alias(sql):
    sql.fill("connect_aliases", [envelope(ROW, PAYLOAD | {"id": number}) for number in (100, 200, 300)])
    assert sql.rows("select payload.id // 100 as id from connect_aliases where id > 2") == [[3]]
    assert sql.rows("select payload.id > 100 as id, count(*) from connect_aliases group by id order by 1") == [
        [False, 1],
        [True, 2],
    ]
    assert sql.rows("select sum(price)::text as price from connect_aliases") == [["59.97"]]
    assert sql.rows("select count(*) as id, sum(id) from connect_aliases") == [[3, 600]]


def test_a_converted_column_does_not_take_the_place_of_another_tables(sql):
    sql.fill("connect_orders", [envelope(ROW, PAYLOAD)])
    sql.fill("connect_users", [b'{"id": 7}', b'{"id": 8}'])
    assert sql.rows("select id from connect_users where exists (from connect_orders where payload.id = id)") == [[7]]
    join = "connect_orders o join connect_users u on payload.id = u.id"
    assert sql.rows(f"select id, o.price::text from {join}") == [[7, "19.99"]]


def test_a_debezium_change_has_typed_rows(sql):
    change = {"type": "struct", "fields": [ROW | {"field": "before"}, ROW | {"field": "after"}]}
    sql.fill("connect_changes", [envelope(change, {"before": None, "after": PAYLOAD})] * 2)
    assert sql.rows("select sum(after.price)::text, count(before) from connect_changes") == [["39.98", 0]]


def test_a_value_that_contradicts_its_schema_fails_the_query_that_reads_it(sql):
    sql.fill("connect_broken", [*[envelope(ROW, PAYLOAD)] * 9, envelope(ROW, PAYLOAD | {"price": "no number"})])
    assert sql.run("select sum(price) from connect_broken") == (1, "")
    assert sql.rows("select sum(id) from connect_broken") == [[70]]
    assert sql.rows("select count(day) from connect_broken where day = '1990-01-02'") == [[10]]
