"""The types of columns: odd and mixed values, `--type`, and the types that schemas give."""

import json

import pytest

pytestmark = pytest.mark.extended


def fill(sql, topic, *values):
    sql.fill(topic, map(json.dumps, values))


def test_odd_values_at_any_depth_are_null_and_counted(sql):
    usual = [{"data": {"n": n, "tags": [n], "on": True, "name": "a"}} for n in (9, 100, 20)]
    fill(sql, "nested", *usual, {"data": "text"}, {"data": {"n": "many", "tags": [True, 7], "on": 1, "name": 5}})
    found = sql.partial_rows("select max(data.n), max(list_max(data.tags)), count(data.on), max(data.name) from nested")
    assert found == [[100, 100, 3, "a"]]
    assert sql.errors.count("1 value of data") == 5
    assert sql.partial_rows("select data is null from nested where _offset = 3") == [[True]]
    assert sql.partial_rows("select min(data.n) from nested") == [[9]] and "data.name" not in sql.errors


def test_numbers_in_strings_are_converted_and_a_loss_fails_the_query(sql):
    rows = [{"n": 10, "part": 1, "big": 1, "odd": 1}] * 9
    fill(sql, "totals", *rows, {"n": "10", "part": "0.5", "big": str(2**64 + 1), "odd": "007"})
    assert (sql.rows("select sum(n), sum(part), max(big) from totals"), sql.errors) == ([[100, 9.5, 2**64 + 1]], "")
    query = "select sum(odd) n from totals"
    assert sql.run(query) == (1, "") and "1 value of odd with a type other than number" in sql.errors
    assert sql.run(query, "--allow-partial") == (0, '{"n":9}\n') and "1 value of odd" in sql.errors
    assert sql.run(query, "--type", "odd=BIGINT") == (0, '{"n":16}\n')
    assert sql.run("describe totals")[0] == 0


def test_a_mixed_column_is_json_unless_it_is_given_a_type(sql):
    fill(sql, "mixed", *({"a": {"n": n}, "b": 1} for n in (9, "100", 20, "3.5", "none", 1, "x", "y")))
    assert (sql.rows("select sum(b) from mixed"), sql.errors) == ([[8]], "")
    assert (sql.rows("select a.n from mixed limit 9")[:2], sql.errors) == ([[9], ["100"]], "")
    assert sql.partial_rows("select max(a.n) from mixed") == [[9]] and "sort as text" in sql.errors
    assert sql.run("select sum(a.n) from mixed") == (1, "")
    assert "a.n has mixed types (5 strings, 3 numbers)" in sql.errors and "`--type a.n=DOUBLE`" in sql.errors
    assert sql.run("select max(a.n) n from mixed", "--type", "a.n=DOUBLE") == (0, '{"n":100.0}\n')
    assert (
        sql.errors
        == "barnabas: warning: mixed: 3 values of a.n cannot be converted to DOUBLE exactly: NULL or rounded\n"
    )
    assert sql.run("select min(a.n) n from mixed", "--type", "mixed.A.n=int") == (0, '{"n":1}\n')
    assert "4 values of a.n cannot be converted to INTEGER" in sql.errors
    for option, cause in ("bb=int", "no such field; did you mean b?"), ("b=integr", "expected a SQL type"):
        assert sql.run("from mixed", "--type", option)[0] == 1 and cause in sql.errors


def test_the_most_frequent_spelling_gets_the_column(sql):
    fill(sql, "logs", {"Level": "x", "a": {"N": 1}}, *({"level": "info", "a": {"n": n}} for n in (9, 100)))
    assert sql.partial_rows("select count(level), max(a.n) from logs") == [[2, 100]]
    assert '1 value with the field "Level"' in sql.errors and '1 value with the field "a.N"' in sql.errors


def test_a_wide_object_and_extreme_numbers_keep_numeric_order(sql):
    wide = {f"k{index}": index for index in range(600)}
    values = [
        {"m": {**wide, "n": n}, "id": 2**60 + n, "far": far} for n, far in ((9, 1e300), (100, 2**60 + 1), (5, 1e-300))
    ]
    fill(sql, "extreme", *values, {"id": 10**50})
    assert sql.partial_rows("select max(m.n), max(id), max(far) from extreme") == [[100, 2**60 + 100, 1e300]]
    assert "1 value of id cannot be converted to DECIMAL(38,0)" in sql.errors and "1 value of far" in sql.errors
    assert sql.partial_rows("select m from extreme order by m['n']") and "m.n has numbers that sort" in sql.errors


def test_json_schema_gives_times_and_maps_their_types(sql):
    properties = {name: {"type": "string", "format": name} for name in ("date", "time", "date-time")}
    properties |= {"m": {"type": "object", "additionalProperties": {"type": "integer"}}, "any": {}}
    properties |= {"unit": {"type": "string", "default": "kg"}}
    values = [
        {"date": "2026-01-31", "time": "10:00:00+02:00", "date-time": "2026-01-01T10:00:00+02:00", "m": {"a": 9}},
        {"date": "soon", "time": "09:00:00Z", "date-time": "2026-01-01t09:00:00z", "m": {"a": 100}, "any": 1},
    ]
    sql.fill_with_schemas("formats", "JSON", [(json.dumps({"type": "object", "properties": properties}), values)])
    query = """select max("date") + 1, arg_max(_offset, "time"), hour(max("date-time")), max(m.a), sum("any")"""
    assert sql.partial_rows(f"{query}, count(unit) from formats") == [["2026-02-01", 1, 9, 100, 1, 0]]
    assert "1 value of date cannot be converted to DATE" in sql.errors and "2 values without unit" in sql.errors


def test_avro_gives_maps_and_unions_of_numbers_their_types(sql):
    money = {"type": "bytes", "logicalType": "decimal", "precision": 60, "scale": 2}
    inner = {"type": "record", "name": "I", "fields": [{"name": "price", "type": money}]}
    types = {"m": {"type": "map", "values": inner}, "u": ["int", "long", "double"], "s": ["long", "string"]}
    schema = {"type": "record", "name": "R", "fields": [{"name": name, "type": each} for name, each in types.items()]}
    rows = [("9.00", {"long": 9}, 9), ("12345678901234567890.01", 100.5, 100), ("1.00", "-Infinity", "x")]
    values = [{"m": {"a": {"price": price}}, "u": u, "s": s} for price, u, s in rows]
    sql.fill_with_schemas("avro_types", "AVRO", [(json.dumps(schema), values)])
    found = sql.rows("select max(m.a.price)::text, max(u), min(u), list(u order by u)[2] from avro_types")
    assert (found, sql.errors) == ([["12345678901234567890.01", 100.5, "-Infinity", 9]], "")
    assert sql.partial_rows("select max(s) from avro_types") and "s has numbers that sort as text" in sql.errors


def test_the_records_of_a_topic_with_a_union_share_their_columns(sql):
    fields = [{"name": "n", "type": "long"}]
    union = [{"type": "record", "name": name, "fields": fields} for name in "AB"]
    union.append({"type": "record", "name": "C", "fields": [*fields, {"name": "c", "type": "int"}]})
    sql.fill_with_schemas("events", "AVRO", [(json.dumps(union), [{"A": {"n": 9}}, {"n": 100, "c": 1}])])
    assert (sql.rows("select sum(n) from events"), sql.errors) == ([[109]], "")


def test_protobuf_gives_times_maps_and_structs_their_types(sql):
    files = "google/protobuf/duration", "google/protobuf/struct", "confluent/type/decimal"
    imports = "".join(f'import "{each}.proto";' for each in files)
    schema = f"""syntax = "proto3"; {imports} message M {{ map<string, int64> m = 1; google.protobuf.Duration d = 2;
        google.protobuf.Struct s = 3; confluent.type.Decimal c = 4; M next = 5; }}"""
    values = [
        {"m": {"a": n}, "d": f"{n}s", "s": {"n": n}, "c": {"value": digits, "scale": 1}, "next": {"d": f"{n}s"}}
        for n, digits in ((9, "CQ=="), (100, "ZA=="))
    ]
    sql.fill_with_schemas("proto_types", "PROTOBUF", [(schema, values)])
    found = sql.rows("select max(m['a']), epoch(max(d)), max(s.n), max(c), epoch(max(next.d)) from proto_types")
    assert (found, sql.errors) == ([[100, 100, 100, 10, 100]], "")
    assert sql.rows("select s, c.scale from proto_types limit 1") == [[{"n": 9}, 1]]


def test_old_records_are_read_with_the_newest_version_even_if_no_record_has_it(sql):
    def schema(*fields):
        return json.dumps({"type": "record", "name": "R", "fields": list(fields)})

    def state(*symbols):
        return {"name": "state", "type": {"type": "enum", "name": "E", "symbols": symbols, "default": "OTHER"}}

    first = schema({"name": "a", "type": "long"}, state("OTHER", "OLD"), {"name": "gone", "type": "int"})
    instant = {"type": "long", "logicalType": "timestamp-millis"}
    added = {"name": "unit", "type": "string", "default": "kg"}
    second = schema({"name": "b", "aliases": ["a"], "type": instant}, state("OTHER"), added)
    sql.fill_with_schemas("evolved", "AVRO", [(first, [{"a": 1500, "state": "OLD", "gone": 7}]), (second, [])])
    found = sql.rows("select epoch(b), a, state, unit, gone, _value->>'state' from evolved")
    assert (found, sql.errors) == ([[1.5, 1500, "OTHER", "kg", 7, "OLD"]], "")
