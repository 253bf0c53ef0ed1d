"""A query fails if it reads a value that its column lacks, and only then."""

import json

import pytest

from client.schemas.wire import framed
from tests.support.node import running_node
from tests.support.ports import free_ports

pytestmark = pytest.mark.extended

GOOD = '{"id": 1, "n": 10}'
INVOICE = json.dumps({"type": "record", "name": "I", "fields": [{"name": "total", "type": "int"}]})
LONG = (1_790_000_000_000).to_bytes(8)  # It looks like a schema id.


def test_a_value_that_is_no_object_is_a_loss_if_fields_are_read(sql):
    odd = [b'{"n": 10, "city": "Malm\xf6"}', json.dumps(GOOD), '{"n": 10,}']
    sql.fill("unparsed", [GOOD, None, "", "null", *odd, "{}", "{}"])
    assert sql.partial_rows("select sum(n) from unparsed") == [[10]] and "3 values with no JSON object" in sql.errors
    assert sql.partial_rows("select sum(n) from unparsed where id = 1") == [[10]]
    for query in "select sum(n) from unparsed where _offset + 0 < 4", "select count(_value) + 2 from (from unparsed)":
        assert (sql.rows(query), sql.errors) == ([[10]], "")


def test_text_is_no_loss_in_a_topic_of_text(sql):
    sql.fill("lines", ["a", GOOD, "b"])
    assert sql.rows("select n, _value from lines") == [[None, "a"], [10, GOOD], [None, "b"]]
    assert "2 values with no JSON object" in sql.errors
    assert (sql.rows("select max(_value) from lines"), sql.errors) == ([[GOOD]], "")
    sql.fill("undecoded", [framed(99999, b""), GOOD, framed(99999, b"")])
    assert sql.partial_rows("select sum(n) from undecoded") == [[10]]


def test_invalid_objects_are_a_loss_even_if_most_values_are(sql):
    sql.fill("mostly_invalid", ['{"n": 10,}', json.dumps(GOOD), "{'n': 10}", "text", GOOD])
    assert sql.partial_rows("select sum(n) from mostly_invalid") == [[10]] and "3 values with invalid" in sql.errors


def test_a_star_fails_if_fields_have_no_column(sql):
    sql.fill("widest", [json.dumps({f"f{index}": index for index in range(502)})])
    assert sql.run("from widest") == (1, "") and "beyond the first 500" in sql.errors
    assert (sql.rows("select f501 from (from widest)"), sql.errors) == ([[501]], "")


@pytest.mark.parametrize(
    ("suffix", "text", "type_", "exact"),
    [
        ("json", '{"a": 1.5, "x": 12345678901234567.89}', "DECIMAL(38,2)", "12345678901234567.89"),
        ("json", '{"a": 1.5, "x": -0.1234567890123456789}', "DECIMAL(38,19)", "-0.1234567890123456789"),
        ("json", '{"a": 1.5, "s": "\\"1", "x": 99999999999999.99}', "DECIMAL(38,2)", "99999999999999.99"),
        ("csv", "a,x\n1.5,99999999999999.99", "DECIMAL(38,20)", "99999999999999.99000000000000000000"),
        ("csv", "a,x\n1.5,0.1234567890123456789", "VARCHAR", "0.1234567890123456789"),
        ("csv", "a,x\n1.5,2026-01-31T10:00:00.123456789+01", "TIMESTAMPTZ_NS", "2026-01-31 09:00:00.123456789+00"),
    ],
)
def test_a_value_is_rounded_only_on_request(sql, tmp_path, suffix, text, type_, exact):
    file = tmp_path / f"a.{suffix}"
    file.write_text(text)
    query = f"select x::text as x from '{file}'"
    assert sql.partial_rows(query) != [[exact]] and "rounded" in sql.errors
    assert sql.run(query, "--type", f"x={type_}") == (0, f'{{"x":"{exact}"}}\n')
    assert (sql.rows(f"select a from '{file}'"), sql.errors) == ([[1.5]], "")


def test_what_a_double_holds_is_not_taken_for_rounded(sql):
    numbers = [
        "0.30000000000000004",
        "0.10000000000000001",
        "0.00012345678901234567",
        "1.5000000000000000000",
        "1e300",
        "1.000000000000000056e-01",
        "99999999999999.98",
        "1.9999999999999998E23",
    ]
    sql.fill("doubles", [f'{{"x": {each}, "s": "0.1234567890123456789"}}' for each in numbers])
    assert (sql.rows("select x from doubles"), sql.errors) == ([[float(each)] for each in numbers], "")


def test_doubles_in_a_csv_file_are_not_rounded_and_the_advice_keeps_numbers(sql, tmp_path):
    file = tmp_path / "a.csv"
    file.write_text("lat,long\n1.000000000000000056e-01,33.333333333333333333\n")
    assert sql.rows(f"select avg(lat) from '{file}'") == [[0.1]]
    assert sql.run(f"select avg(long) from '{file}'")[0] == 1 and "--type 'long=DECIMAL(38,20)'" in sql.errors
    assert sql.rows(f"select avg(long) from '{file}'", "--type", "long=DECIMAL(38,20)")


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ("select sum(v) from {} where t > '2026-01-01'", 0),
        ("select date_trunc('hour', t), t::date, sum(v) from {} group by 1, 2", 0),
        ("select sum(v) from {} where t > '2026-01-01 10:00:00.123456Z'", 1),
        ("select t from {} where t > '2026-01-01'", 1),
        ("from {} where t > '2026-01-01'", 1),
    ],
)
def test_nanoseconds_count_only_if_the_query_can_notice_them(sql, tmp_path, query, code):
    file = tmp_path / "a.jsonl"
    file.write_text('{"t": "2026-01-01T10:00:00.123456789Z", "v": 1}')
    assert sql.run(query.format(f"'{file}'"))[0] == code
    assert ("rounded" in sql.errors) == bool(code)


def test_a_nested_value_that_is_no_object_is_a_loss(sql):
    sql.fill("twice", [*['{"p": {"n": 100}}'] * 9, json.dumps({"p": '{"n": 100}'})])
    assert sql.partial_rows("select sum(p.n) from twice") == [[900]]


def test_a_limit_counts_if_it_only_lists_the_first_rows(sql):
    sql.fill("first", [GOOD] * 4 + ["text"] + [GOOD] * 4)
    assert (len(sql.rows("from first limit 3 offset 1")), sql.errors) == (3, "")
    for rest in "limit 3 offset 2", "offset 3", "order by n limit 1", "where n > 10 limit 1", "limit 4 percent":
        assert sql.run(f"from first {rest}") == (1, ""), rest
    assert sql.run("select sum(n) from first limit 1") == (1, "")


def test_nan_and_infinity_are_read(sql):
    sql.fill("python", [GOOD, json.dumps({"n": 10, "x": float("nan"), "NaN": [float("-inf")], "s": '" NaN'})])
    found = sql.rows("""select sum(n), max(x), max("NaN"[1]), max(s) from python""")
    assert (found, sql.errors) == ([[20, "NaN", "-Infinity", '" NaN']], "")


def test_an_unreachable_registry_fails_what_needs_it(sql, tmp_path):
    sql.fill_with_schemas("unreached", "AVRO", [(INVOICE, [{"total": 1}])])
    sql.fill("schemaless", ["text", b"\0\0\0\x7f\x7fx"])
    assert len(sql.rows("from schemaless")) == 2 and sql.command("consume", "schemaless", "-e", "--decode")[0] == 0
    sql.registry_url = f"http://127.0.0.1:{free_ports(1)[0]}"
    assert sql.run("from unreached", "--into", tmp_path / "a.csv") == (1, "") and "1 value not decoded" in sql.errors
    assert sql.rows("select count(*) from unreached") == [[1]] and "1 value not decoded" in sql.errors
    assert sql.command("consume", "unreached", "-e", "--decode") == (1, "") and "Connection refused" in sql.errors
    assert sql.command("consume", "schemaless", "-n", "1", "--decode", "-f", "%v") == (0, "text")


def test_failed_lookups_count_only_in_the_rows_that_are_read(sql):
    with sql.producer("lookups") as producer:
        for key, value in ("a", "text"), ("b", LONG), (LONG, None):
            producer.produce("lookups", value, key)
    sql.registry_url = f"http://127.0.0.1:{free_ports(1)[0]}"
    for rest in "limit 1", "where _offset % 3 = 0":
        assert sql.rows(f"select _key, _value from lookups {rest}") == [["a", "text"]]
    assert len(sql.rows("select _key from lookups limit 2")) == 2
    for query in "select _value from lookups limit 2", "select _key from lookups":
        assert sql.run(query) == (1, "") and "Registry is unavailable" in sql.errors


def test_an_unnamed_registry_is_missed_only_if_the_cluster_stores_schemas(sql, tmp_path, monkeypatch):
    port, closed = free_ports(2)
    monkeypatch.setattr("commands.schemas.locator.usual_url", lambda _: f"http://127.0.0.1:{closed}")
    with running_node(tmp_path, {"gateway.registry.port": str(port)}) as node:
        sql.bootstrap, sql.registry_url = node.bootstrap, None
        with sql.producer("longs") as producer:
            producer.produce("longs", LONG, LONG)
        commands = ("sql", "from longs"), ("consume", "longs", "-e", "--decode")
        for words in commands:
            assert sql.command(*words)[0] == 0 and "not decoded" in sql.errors
        sql.registry_url = f"http://127.0.0.1:{port}"
        sql.fill_with_schemas("invoices", "AVRO", [(INVOICE, [{"total": 1}])])
        sql.registry_url = None
        assert [sql.command(*words) for words in commands] == [(1, "")] * 2
        monkeypatch.setattr("commands.schemas.locator.usual_url", lambda _: f"http://127.0.0.1:{port}")
        assert [sql.command(*words)[0] for words in commands] == [0, 0]


def test_a_named_registry_that_knows_no_value_is_the_wrong_one(sql):
    sql.fill("strange", [framed(99999, b"a"), None, framed(99998, b"b")])
    assert len(sql.partial_rows("from strange")) == 3 and "knows none" in sql.errors
    assert sql.rows("select count(*) from strange") == [[3]]
    assert sql.command("consume", "strange", "-e", "--decode")[0] == 1 and "knows none" in sql.errors
    for options in ["--table"], ["--decode", "-f", "%k"]:
        assert sql.command("consume", "strange", "-e", *options)[0] == 0
    sql.fill("partly", [framed(99999, b"a"), "text"])
    assert len(sql.rows("from partly")) == 2 and sql.command("consume", "partly", "-e", "--decode")[0] == 0


def test_a_number_among_strings_is_lost_and_nan_is_null(sql):
    sql.fill("versions", [*['{"v": "1.1"}', '{"v": "1.10"}'] * 5, '{"v": 2}'])
    assert sql.partial_rows("select v, count(*) from versions group by 1 order by 1") == [
        ["1.1", 5],
        ["1.10", 5],
        [None, 1],
    ]
    assert sql.rows("select max(v) from versions", "--type", "v=VARCHAR") == [["2"]]
    sql.fill("halves", ['{"v": "1"}', '{"v": 1}'] * 10)
    assert sql.run("select sum(v) from halves") == (1, "")
    sql.fill("missing", ['{"v": "bob"}', '{"v": "NaN"}', *['{"v": NaN}'] * 3])
    assert (sql.rows("select count(v), max(v) from missing"), sql.errors) == ([[2, "bob"]], "")


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("select sum(n) from latest.{}", 100),
        ("select sum(n) from {} where _key = 'k1'", 10),
        ("select sum(n) from {} t where t.id = 1 and n > 0", 100),
        ("with x as (select * from {}) select sum(id) from x", 12),
        ("select sum(c.a) from (from {})", 11),
        ("select sum(a.id * b.n) from {0} a join latest.{0} b using (_offset)", 100),
        ("select sum(n) from {}", None),
        ("select sum(n) from {} where _key = 'k5'", None),
        ("select sum(id) from {} where n > 0", None),
        ("select sum(n) from {} where id = 1 or n > 0", None),
        ("select sum(n) from {} where id in (select 2)", None),
        ("select sum(n) from {} where random() < 0.01", None),
        ("select max(c) from (from {})", None),
        ("select count(*) from (select distinct * from {})", None),
        ("select sum(n) from {0} where id = 1 union all select sum(n) from {0}", None),
        ("select sum(a.n) from {0} a join latest.{0} b using (_key) where b.id = 1", None),
        ("summarize {}", None),
    ],
)
def test_only_the_rows_and_columns_that_are_read_count(sql, query, expected):
    if sql.run("select 1 from corrected")[0]:
        with sql.producer("corrected") as producer:
            producer.produce("corrected", '{"id": 2, "n": "n/a", "c": {"a": 1, "b": true}}', "k5")
            for key in range(10):
                producer.produce("corrected", '{"id": 1, "n": 10, "c": {"a": 1, "b": 1}}', f"k{key}")
    if expected is None:
        assert sql.run(query.format("corrected")) == (1, "") and "with a type other than number" in sql.errors
    else:
        assert (sql.rows(query.format("corrected")), sql.errors) == ([[expected]], "")


@pytest.mark.parametrize("name", ["a.b", " Two\nlines", "zz"])
def test_a_loss_is_found_in_any_column_of_a_wide_file(sql, tmp_path, name):
    file, wide = tmp_path / "a.jsonl", {f"field{index}": 1 for index in range(100)}
    file.write_text("\n".join(json.dumps({**wide, name: each}) for each in (1, 2, 3, "x")))
    assert len(sql.partial_rows(f"from '{file}'")) == 4
    assert sql.rows(f"select sum(field0) from (from '{file}')") == [[4]]
