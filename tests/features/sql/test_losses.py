"""A query fails if it reads a value that its column lacks, and only then."""

import json

import pytest

from tests.support.ports import free_ports

pytestmark = pytest.mark.extended

GOOD = '{"id": 1, "n": 10}'


def test_a_value_that_is_no_object_is_a_loss_if_fields_are_read(sql):
    odd = [b'{"n": 10, "city": "Malm\xf6"}', json.dumps(GOOD), '{"n": 10,}']
    sql.fill("unparsed", [GOOD, None, "", "null", *odd])
    assert sql.partial_rows("select sum(n) from unparsed") == [[10]] and "3 values with no JSON object" in sql.errors
    assert sql.partial_rows("select sum(n) from unparsed where id = 1") == [[10]]
    for query in "select sum(n) from unparsed where _offset + 0 < 4", "select count(_value) + 4 from (from unparsed)":
        assert (sql.rows(query), sql.errors) == ([[10]], "")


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
    schema = {"type": "record", "name": "I", "fields": [{"name": "total", "type": "int"}]}
    sql.fill_with_schemas("unreached", "AVRO", [(json.dumps(schema), [{"total": 1}])])
    sql.fill("schemaless", ["text", b"\0\0\0\x7f\x7fx"])
    assert len(sql.rows("from schemaless")) == 2 and sql.command("consume", "schemaless", "-e", "--decode")[0] == 0
    sql.registry_url = f"http://127.0.0.1:{free_ports(1)[0]}"
    assert sql.run("from unreached", "--into", tmp_path / "a.csv") == (1, "") and "1 value not decoded" in sql.errors
    assert sql.rows("select count(*) from unreached") == [[1]] and "1 value not decoded" in sql.errors
    assert sql.command("consume", "unreached", "-e", "--decode") == (1, "") and "Connection refused" in sql.errors
    assert sql.command("consume", "schemaless", "-n", "1", "--decode", "-f", "%v") == (0, "text")


def test_a_few_numbers_among_strings_become_text(sql):
    sql.fill("versions", [*['{"v": "1.1"}', '{"v": "1.10"}'] * 5, '{"v": 2}'])
    sql.fill("ids", [*['{"id": "1"}'] * 5, json.dumps({"id": 10**30 + 1})])
    assert sql.rows("select id from ids where id like '100%'") == [[str(10**30 + 1)]]
    found = sql.rows("select v, count(*) from versions where v like '%' group by 1 order by 1")
    assert found == [["1.1", 5], ["1.10", 5], ["2", 1]]
    sql.fill("halves", ['{"v": "1"}', '{"v": 1}'] * 10)
    for topic in "versions", "halves":
        assert sql.run(f"select sum(v) from {topic}") == (1, "")
    assert sql.rows("select sum(v::decimal) from versions") == [[13]]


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
        assert sql.run(query.format("corrected")) == (1, "") and "would lose values" in sql.errors
    else:
        assert (sql.rows(query.format("corrected")), sql.errors) == ([[expected]], "")


@pytest.mark.parametrize("name", ["a.b", " Two\nlines", "zz"])
def test_a_loss_is_found_in_any_column_of_a_wide_file(sql, tmp_path, name):
    file, wide = tmp_path / "a.jsonl", {f"field{index}": 1 for index in range(100)}
    file.write_text("\n".join(json.dumps({**wide, name: each}) for each in (1, 2, 3, "x")))
    assert len(sql.partial_rows(f"from '{file}'")) == 4
    assert sql.rows(f"select sum(field0) from (from '{file}')") == [[4]]
