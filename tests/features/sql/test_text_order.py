"""A query fails if it would order numbers as text, and only then."""

import json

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
        "select 1 from strings where n > '9' and n < '100'",
        "select 1 from strings where ten between '5' and '50'",
        "select 1 from strings where n < ten",
        "select arg_max(city, a.n), 1 from strings",
        "select max(tag) from (select unnest(a.tags) as tag from strings)",
        "with c(m) as (select n from strings) select rank() over (order by m) from c",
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
