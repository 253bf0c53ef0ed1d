"""Messages, output, memory, and local files."""

import csv
import gzip
import json

import pytest

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("select total from invoicez", "There is no topic invoicez; did you mean invoices?\n\nLINE 1: select total"),
        ("from latest.invoicez", "There is no topic invoicez; did you mean invoices?"),
        ("select totl from invoices", "There is no column totl; did you mean total?\n\nLINE 1: select totl"),
        ("select i.totl from invoices i", "did you mean total?"),
        ("select customer.cty from invoices", "There is no column cty; did you mean city?"),
        ("select custmer.city from invoices", "did you mean customer?"),
        ("select _ofset from invoices", "did you mean _offset?"),
        ("select zzz from invoices", "The names are _partition"),
        ("from raw.invoices", 'A topic name with a dot must be quoted: "raw.invoices"'),
        ("from main.invoices", 'A topic name with a dot must be quoted: "main.invoices"'),
        ("from old-invoices", 'A topic name with a dash must be quoted: "old-invoices"'),
        ('from "Twin", "twin"', "differ only in letter case"),
        ("select customer.city::int from invoices", "Could not convert string 'Oslo'"),
        ("from 'absent.csv'", "absent.csv"),
    ],
)
def test_errors_refer_to_the_query(sql, query, message):
    if sql.run('from "twin"')[0]:
        for topic in "invoices", "raw.invoices", "main.invoices", "Twin", "twin":
            sql.fill(topic, ['{"total": 1, "customer": {"city": "Oslo"}}'])
    assert sql.run(query)[0] == 1
    assert message in sql.errors and "query(?)" not in sql.errors and "pg_" not in sql.errors


def test_a_missing_column_of_an_empty_topic_names_the_cause(sql):
    sql.fill("unused", [])
    assert sql.run("select total from unused")[0] == 1
    assert "There is no column total. Topic unused has no records, so its fields are unknown" in sql.errors


def test_show_tables_lists_the_topics_and_describe_their_columns(sql):
    sql.fill("listed", ['{"n": 1}'])
    assert ["listed"] in sql.rows("show tables")
    for query in "describe listed", "show listed":
        assert sql.rows(query)[0][:2] == ["n", "BIGINT"]


def test_nan_and_infinity_are_valid_json(sql, tmp_path):
    query = """select 0 / 0 a, [1 / 0, -1 / 0] b, 'NaN,"Infinity' c, '{"x": nan}'::json as "inf" """
    expected = '{"a":"NaN","b":["Infinity","-Infinity"],"c":"NaN,\\"Infinity","inf":{"x":"NaN"}}\n'
    assert sql.run(query) == (0, expected)
    assert sql.run(query, "--into", tmp_path / "a.json") == (0, "")
    assert (tmp_path / "a.json").read_text() == expected


def test_large_records_stay_within_the_memory_limit(sql, tmp_path):
    sql.fill("large", (json.dumps({"id": n, "text": f"{n:04}" * 25_000}) for n in range(400)))
    found = sql.run("select sum(id) a, sum(len(text)) b from large", "--memory", "32MB")
    assert found == (0, '{"a":79800,"b":40000000}\n')
    assert sql.run("select text from large", "--memory", "32MB", "--into", tmp_path / "a.parquet") == (0, "")
    assert sql.run("select len(list(i)) from range(100_000_000) t(i)", "--memory", "32MB")[0] == 1
    assert "more memory than --memory allows" in sql.errors


@pytest.mark.parametrize(("encoding", "delimiter"), [("utf-8", ","), ("utf-16", ";"), ("utf-8-sig", "\t")])
def test_a_csv_file_keeps_its_cells_or_the_guess_is_reported(sql, tmp_path, encoding, delimiter):
    file = tmp_path / "users.csv"
    text = ",id,land,zip,born,day,version\n0,9,NO,007,01/02/1990,2026-01-31,1.10\n1,100,NO,12,03/04/1991,,1.9\n"
    file.write_text(text.replace(",", delimiter), encoding)
    found = sql.rows(f"select id, land, zip, born, day + 1 from '{file}' order by id")
    assert found == [[9, "NO", "007", "01/02/1990", "2026-02-01"], [100, "NO", "12", "03/04/1991", None]]
    assert sql.errors == ""
    assert sql.rows(f"select sum(version) from '{file}'") == [[3.0]]
    assert "1 value of version changed by conversion" in sql.errors and "`--type version=VARCHAR`" in sql.errors
    assert sql.run(f"select min(version) v from '{file}'", "--type", "version=VARCHAR") == (0, '{"v":"1.10"}\n')


def test_null_markers_get_a_warning_and_regional_dates_are_not_ordered_as_text(sql, tmp_path):
    file = tmp_path / "r.csv"
    file.write_text("n,born,seen\n9,31.01.1990,2026-01-31\n100,01.02.1991,2026-01-31T10:00\n" + "NA,NA,NA\n" * 9)
    assert sql.rows(f"select max(n), hour(max(seen)) from '{file}'") == [[100, 10]]
    assert "9 values of n with a text such as NA" in sql.errors
    assert sql.partial_rows(f"select min(born) from '{file}'") == [["01.02.1991"]]
    assert "born has dates such as" in sql.errors
    # Their order is right if the day comes first, and wrong if the month does, or the other way round.
    file.write_text("born\n01/02/1990\n02/01/1990\n")
    assert sql.rows(f"select min(born) from '{file}'") and "born has dates such as" in sql.errors
    file.write_text("born\n01/02/1990\n02/03/1990\n")
    assert sql.rows(f"select min(born) from '{file}'") and sql.errors == ""


def test_a_json_file_is_read_like_a_topic(sql, tmp_path):
    file = tmp_path / "a.json"
    values = [{"n": n, "day": "2026-01-31", "other": "01-02-2026"} for n in (9, 100, 5, "x")]
    file.write_text(json.dumps(values, indent=2), "utf-16")
    assert sql.partial_rows(f"select max(n), max(day) + 1, max(other) from '{file}'") == [
        [100, "2026-02-01", "01-02-2026"]
    ]
    assert "1 value of n with a type other than" in sql.errors


def test_each_guess_of_duckdb_is_reported(sql, tmp_path):
    (tmp_path / "a.csv").write_text("1,NO\n2,NO\n")
    for table in "'{}/*.csv'", "read_csv('{}/a.csv')":
        assert len(sql.rows(f"from {table.format(tmp_path)}")) == 2
        assert sql.errors.count("DuckDB guesses") == 1
    sql.rows(f"from read_csv('{tmp_path}/a.csv', all_varchar = true)")
    assert sql.errors == ""


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"\xef\xbb\xbfSales 2026;;\r\nid;name;total\r\n1;Ann;9\r\n2;Bob;100\r\n", "column 2 has data, but no name"),
        ("Sales\n2026\nid\tname\ttotal\n1\tAnn\t9\n2\tBob\t100\n".encode("utf-16"), "Line 1 has one column"),
        (b"1,Ann,9\n2,Bob,100\n", "should name the columns"),
        (b"id,name,total,note\n1,Ann,9\n2,Bob,100,x\n", "Line 2 has 3 cells"),
        (b"id,id,total\n1,1,9\n2,2,100\n", "two columns have the name"),
        (b'{"id": 1, "name": "Ann", "total": 9}\n{"id": 2, "name": "Bob", "total": 100}\n', "looks like JSON"),
    ],
    ids=["title", "two titles in UTF-16", "no header", "short row", "repeated name", "JSON"],
)
def test_a_rejected_csv_file_fails_with_its_cause_and_a_call_that_reads_it(sql, tmp_path, data, cause):
    file = tmp_path / "it's.csv"
    file.write_bytes(data)
    assert sql.run(f'select count(*) from "{file}"', "--allow-partial") == (1, "") and cause in sql.errors
    call = sql.errors.splitlines()[-1]
    assert sql.rows(f"select count(*), max(#3) from {call}") == [[2, 100]]


def test_a_csv_file_may_be_empty_or_compressed_but_must_be_unicode(sql, tmp_path):
    file = tmp_path / "a.csv"
    for data in b"", b"\n", b"id,name\n":
        file.write_bytes(data)
        assert (sql.rows(f"select count(*) from '{file}'"), sql.errors) == ([[0]], "")
    file.write_bytes("name\nZoë\n".encode("cp1252"))
    assert sql.run(f"from '{file}'") == (1, "") and "Line 2 is not UTF-8. Save the file as UTF-8" in sql.errors
    file.write_bytes(gzip.compress(b"name\nAnn\n"))
    assert sql.run(f"from '{file}'") == (1, "") and "is compressed with gzip" in sql.errors
    assert sql.rows(f"from '{file.rename(tmp_path / 'a.csv.gz')}'") == [["Ann"]]


def test_a_table_that_is_cut_off_fails(sql, monkeypatch):
    monkeypatch.setattr("commands.sql.output.TABLE_ROWS_MAX", 3)
    assert sql.run("from range(3)", "--table")[0] == 0
    assert sql.run("from range(4)", "--table")[0] == 1 and "Only the first 3 rows" in sql.errors
    assert sql.run("from range(4)", "--table", "--allow-partial")[0] == 0 and "Only the first 3 rows" in sql.errors


def test_formulas_are_escaped_unless_that_is_turned_off(sql, tmp_path):
    file = tmp_path / "a.csv"
    query = """select '=1+1' as "@a", -5 b, -1e30 c, e'x\\n=y,"z"' d, '+A1,"' e from range(2)"""
    row = ["=1+1", "-5", "-1e+30", 'x\n=y,"z"', '+A1,"']
    assert (sql.run(query, "--into", file, "--no-escape-formulas"), sql.errors) == ((0, ""), "")
    assert list(csv.reader(file.read_text().splitlines(True))) == [["@a", *"bcde"], row, row]
    assert sql.run(query, "--into", file)[0] == 0 and sql.errors.count("--no-escape-formulas") == 1
    assert sql.rows(f"""select "@a" from '{file}'""") == [["=1+1"]] * 2
    assert sql.rows(f"""select "'@a" from '{file}'""", "--no-escape-formulas") == [["'=1+1"]] * 2
    row[0], row[4] = "'=1+1", "'+A1,\""
    assert list(csv.reader(file.read_text().splitlines(True))) == [["'@a", *"bcde"], row, row]
    assert sql.run(query, "--escape-formulas")[0] == 1
