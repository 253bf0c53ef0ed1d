"""A query fails if it would order numbers as text, and only then."""

import gzip
import json
import re

import duckdb
import pytest

pytestmark = pytest.mark.extended


@pytest.fixture
def strings(sql):
    if sql.run("select 1 from strings")[0]:
        with sql.producer("strings") as producer:
            for n, zip_, city, odd in ("9", "01234", "Oslo", "1,5"), ("100", "99999", "Rome", "10,5"):
                value = {"n": n, "zip": zip_, "city": city, "odd": odd, "ten": str(len(n) * 10), "i": int(n)}
                producer.produce("strings", json.dumps({**value, "a": {"n": n, "tags": [n]}, "b": {"n": int(n)}}), n)
    return sql


@pytest.mark.parametrize(
    "query",
    [
        "select max(n) from strings",
        "select n as m from strings order by m",
        "select 1, n from strings order by 2",
        "from strings order by 1",
        "from strings order by all",
        "summarize strings",
        "select 1 from strings where n > '8' and n < '100'",
        "select 1 from strings where ten between '5' and '50'",
        "select city from strings where n < ten",
        "select arg_max(city, a.n), 1 from strings",
        "select max(tag) from (select unnest(a.tags) as tag from strings)",
        "with c(m) as (select n from strings) select m, rank() over (order by m) from c",
        "select list(city order by n) from strings",
        "select n from strings union select zip from strings where false order by n",
        "select city from latest.strings order by _key",
        "select unquote(_key) as id from strings order by 1",
        "select max(_value->>'i') from strings",
    ],
)
def test_numbers_are_not_ordered_as_text(strings, query):
    assert strings.run(query) == (1, "")
    assert "numbers that sort as text" in strings.errors and "--allow-partial" in strings.errors


@pytest.mark.parametrize(
    "query",
    [
        "select max(n::int), max(n::text), max(zip), max(ten), max(city), max(b.n), max(len(n)) from strings",
        "select n::int as n from strings order by n",
        "select max(n) from (select n::int as n from strings)",
        "select city, sum(n::double) as n from strings group by 1 having sum(n::double) > 1 order by n",
        "select arg_max(n, i), max((_value->>'i')::int) from strings",
        "select max(i) over (partition by n) from strings",
        "select n from strings where n = '9' order by n",
        "select max(n) from strings where city = 'Oslo'",
        "select 1 from strings where ten >= '10' and zip < '2'",
        "from strings order by 3",
        "select count(*) from strings where n > '9' and n < '100'",
        "from strings order by _offset, n",
        "from strings order by _time, _offset, _key",
    ],
)
def test_other_orders_pass_in_silence(strings, query):
    assert strings.rows(query) and strings.errors == ""


def test_a_chosen_type_is_used_and_unclear_numbers_get_a_warning(strings):
    assert strings.run("select max(n) n from strings", "--type", "n=INT") == (0, '{"n":100}\n')
    assert strings.run("select max(n) n from strings", "--type", "n=VARCHAR") == (0, '{"n":"9"}\n')
    assert strings.rows("select max(odd) from strings") and "odd has numbers that sort as text" in strings.errors


def test_a_text_column_of_a_parquet_file_is_checked_too(strings, tmp_path):
    file = tmp_path / "a.parquet"
    assert strings.run("select n, i from strings", "--into", file) == (0, "")
    assert strings.partial_rows(f"select max(n) from '{file}'") == [["9"]]
    assert strings.rows(f"select max(i) from '{file}'") == [[100]]


@pytest.fixture
def files(sql, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    rows = [("a", "9", "x"), ("b", "100", "x"), ("c", "25", "y")]
    lines = [json.dumps({"id": id_, "total": total, "g": g, "m": {"x": total}}) for id_, total, g in rows]
    (tmp_path / "t.jsonl").write_text("\n".join(lines))
    (tmp_path / "t.jsonl.gz").write_bytes(gzip.compress("\n".join(lines).encode()))
    duckdb.execute("copy (from 't.jsonl') to 'p.parquet'")
    return sql


@pytest.mark.parametrize(
    "query",
    [
        "pivot (select g, total from 't.jsonl') on g in ('x', 'y') using max(total)",
        "select id from 't.jsonl' order by (total, id) desc limit 1",
        "select max(total) from read_parquet('p.parquet')",
        "select max(total) from 'p*.parquet'",
        "select max(m.x) from 'p.parquet'",
        "select g, max(total) as most from 'p.parquet' group by all order by most",
        "select distinct total from 'p.parquet' order by total",
        "select list_sort(list(total)) from 'p.parquet'",
        "select greatest(total, '50') from 'p.parquet'",
        "select median(total) from 'p.parquet' where id != 'c'",
        "select percentile_disc(0.1) within group (order by total) from 'p.parquet'",
    ],
)
def test_the_order_of_a_file_is_checked(files, query):
    assert files.run(query) == (1, "") and "sort as text" in files.errors


@pytest.mark.parametrize(
    "query",
    [
        "select max(columns('total')) from 't.jsonl'",
        "select max(columns(*)) from 't.jsonl'",
        "select max(x) from (select m.* from 't.jsonl')",
        "select max(x) from (select unnest(m) from 't.jsonl')",
        "select max(value) from (unpivot (select id, total from 't.jsonl') on total)",
        "select max(v) from (select * rename (total as v) from 't.jsonl')",
        "select max(v) from (from 't.jsonl') t(i, v, g)",
        "select max(id) from 't.jsonl' t(total, id)",
        "select max(replace(total, ',', '')) from 't.jsonl'",
        "select max(total) from 't.jsonl.gz'",
        "select max(total), random() from 't.jsonl'",
        "select max(columns('total')), random() from 't.jsonl'",
        "select a.id, b.id from 't.jsonl' a join 't.jsonl' b on a.g = b.g and a.total < b.total",
    ],
)
def test_an_order_that_cannot_be_shown_to_be_wrong_is_not_silent(files, query):
    assert files.run(query)[0] == 0 and "sort as text" in files.errors


@pytest.mark.parametrize(
    "query",
    [
        "select max(total) from 'p.parquet' where g = 'y'",
        "from 't.jsonl' order by id, total",
        "from 't.jsonl' order by all",
        "select id, max(total) from 't.jsonl' group by id",
        "select row_number() over (partition by id order by total) from 't.jsonl'",
        "select min(total), max(total) from 't.jsonl' join (select 'y' as g) using (g)",
        "select count(*) from 't.jsonl' a join 't.jsonl' b on a.g = b.g and a.total < b.total",
        "select max(columns('id|g')), max(replace(id, 'a', 'b')), max(replace(total, ',', '')::text) from 't.jsonl'",
        "select g, count(*) from 't.jsonl' group by 1 order by 2",
        "from 't.jsonl', range(3000) order by id, total",
        "select range, row_number() over (partition by id order by total) from 't.jsonl', range(3000)",
        "select range, row_number() over (order by id, total) from 't.jsonl', range(3000)",
    ],
)
def test_an_order_that_does_not_change_the_result_passes_in_silence(files, query):
    assert files.rows(query) and files.errors == ""


@pytest.mark.parametrize(("cells", "most"), [("9,5 100,25 25,1", 100.25), ("25.00 1,100.00 30.00", 1100)])
def test_the_advice_for_numbers_with_commas_works(sql, tmp_path, cells, most):
    file = tmp_path / "a.csv"
    file.write_text("id;amount\n" + "".join(f"1;{each}\n" for each in cells.split()))
    assert sql.rows(f"select max(amount) from '{file}'")
    advice = re.search("Convert it with (.*?::DOUBLE)", sql.errors)[1]
    assert sql.rows(f"select max({advice}) from '{file}'") == [[most]]


@pytest.mark.parametrize("name", ["t.jsonl.gz", "p*.parquet", "t*.jsonl"])
def test_compressed_files_and_patterns_need_no_broker(files, monkeypatch, name):
    monkeypatch.setattr("commands.sql.query.client_of", None)
    assert files.rows(f"select count(*) from '{name}'") == [[3]]
