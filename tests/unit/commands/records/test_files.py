"""CSV and JSON files in the forms in which people, Windows and spreadsheets save them."""

import bz2
import gzip
import io
import json
import lzma
import re
from typing import Any

import pytest

from admin.columns import FetchedRecords
from client.errors import ClientError
from commands.client.main import build_parser
from commands.client.produce import _read_records
from commands.records.csv_output import CsvPrinter
from commands.records.scanner import MemorySource
from protocol.ids import TopicPartition
from tests.unit.schemas.support import avro, json_schema, proto, record

CLEAN = 'id,name,price,day,paid\n1,"Zoë ""Z"", Ltd",1234.50,2026-02-01,true\n2,"two\nlines",0.99,2026-01-31,false\n'
ROWS = [
    {"id": 1, "name": 'Zoë "Z", Ltd', "price": "1234.50", "day": "2026-02-01", "paid": True},
    {"id": 2, "name": "two\nlines", "price": "0.99", "day": "2026-01-31", "paid": False},
]
MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 2}
DATE, INSTANT = {"type": "int", "logicalType": "date"}, {"type": "long", "logicalType": "timestamp-millis"}
SALE = avro(record(id="long", name="string", price=MONEY, day=DATE, paid="boolean"))
PRODUCE, CONSUME = build_parser("produce"), build_parser("consume")


class Input(MemorySource):
    signal = None

    def peek(self, size):
        return self._text[self._at : self._at + min(size, 5)]

    def peek_line(self, size):
        return self.buffered()[:size]


class Encoder:
    key = None

    def __init__(self, schema):
        self.value = schema


def read(data, *words, schema=None):
    options = PRODUCE.parse_args(["t", *words])
    data = data.encode() if isinstance(data, str) else data
    arguments: list[Any] = [Input(data), schema and Encoder(schema)]
    return list(_read_records(options, *arguments))


def values(data, *words, schema=None):
    found = [each.value for each in read(data, *words, schema=schema)]
    return [schema.decode(schema.encode_json(each)) if schema else json.loads(each) for each in found]


def delimited(delimiter):
    return re.sub(r",(?! )", delimiter, CLEAN)


LAYOUTS = {
    "clean": CLEAN,
    "semicolons": delimited(";"),
    "tabs": delimited("\t"),
    "bars": delimited("|"),
    "spaces": delimited(", "),
    "Excel's sep": "sep=;\r\n" + delimited(";"),
    "CRLF": CLEAN.replace("\n", "\r\n"),
    "CR": CLEAN.replace("\n", "\r"),
    "no last line end": CLEAN.rstrip(),
    "empty rows": "\n,,,,\n" + CLEAN.replace("true\n", "true\n\n,,,,\n  \n") + ",,,,\n\x1a",
    "empty columns": re.sub(r"(paid|true|false)\n", r"\1,,\n", CLEAN),
    "joined files": CLEAN.replace("true\n", "true\n\ufeffid,name,price,day,paid\n"),
    **{name: CLEAN.encode(name) for name in ("utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32")},
}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_each_layout_of_csv_gives_the_result_of_the_clean_file(layout):
    assert values(LAYOUTS[layout], "-f", "csv", schema=SALE) == ROWS
    texts = [{name: str(cell).lower() if name == "paid" else str(cell) for name, cell in row.items()} for row in ROWS]
    assert values(LAYOUTS[layout], "-f", "csv") == texts


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (delimited(";").replace("1234.50", "1.234,50").replace("0.99", "0,99"), ""),
        (CLEAN.replace("1234.50", '"1,234.5"'), ""),
        (CLEAN.replace("1234.50", "1\u202f234.50"), ""),
        (CLEAN.replace("2026-02-01", "01/02/2026").replace("2026-01-31", "31/01/2026"), ""),
        (CLEAN.replace("2026-02-01", "2/1/2026").replace("2026-01-31", "1/31/2026 12:00 AM"), ""),
        (CLEAN.replace("2026-02-01", "1.2.2026"), ""),
        (CLEAN.replace("2026-02-01", "02/01/2026"), "--date-order mdy"),
        (CLEAN.replace("true", "TRUE").replace("false", "no").replace("\n1,", "\n1.0,"), ""),
        (CLEAN.replace("id,name", " ID ,Name"), ""),
        (CLEAN.encode("cp1252"), "--charset windows-1252"),
        (re.sub(r"(paid|true|false)\n", r"\1,note\n", CLEAN), "--ignore-column note"),
        ("Sales of 2026\n\n" + CLEAN, "--skip-lines 1"),
        (CLEAN.partition("\n")[2], "--columns id,name,price,day,paid"),
    ],
)
def test_regional_forms_follow_the_other_cells_or_an_option(text, words):
    assert values(text, "-f", "csv", *words.split(), schema=SALE) == ROWS


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (CLEAN.encode("cp1252"), "Line 2 is not UTF-8: name the encoding"),
        (gzip.compress(CLEAN.encode()), "compressed"),
        ("Sales\n" + CLEAN, "Line 2 has 5 cells, and the header has 1"),
        ("Sales,,,,\n" + CLEAN, "column 2 has data, but no name"),
        ("Sales\n" + delimited(";"), "Line 1 has one column, but later ones have ';'"),
        ("Sales\n2026\n" + delimited(";"), "Line 1 has one column, but later ones have ';'"),
        (CLEAN.partition("\n")[2], "Line 1 should name the columns, but has '1'"),
        (CLEAN.replace("1234.50", "1234,50"), "Line 2 has 6 cells"),
        (CLEAN.replace(",false", ""), "Line 3 has 4 cells"),
        (CLEAN.replace('lines"', "lines"), "inside a quote that begins in line 3"),
        (CLEAN.replace("name", "id"), "two columns have the name 'id'"),
        ("a,b;c\n1,2;3\n", "the delimiter may be ',' or ';'"),
        ('{"a":1,"b":2}\n', "looks like JSON"),
    ],
)
def test_a_layout_in_doubt_is_refused(text, cause):
    with pytest.raises(ClientError, match=re.escape(cause)):
        read(text, "-f", "csv")


def cells(type_, *texts, words=""):
    rows = "".join(f"{text};x\n" for text in texts)
    schema = avro(record(a=type_, b="string"))
    return [each["a"] for each in values(f"a;b\n{rows}", "-f", "csv", *words.split(), schema=schema)]


@pytest.mark.parametrize(
    ("type_", "texts", "cause"),
    [
        ("double", ["1,234"], "Line 2, column 'a': '1,234' may be 1234 or 1.234: give `--decimal-mark"),
        ("long", ["1.000"], "may be 1.000 or 1000"),
        ("double", ["1,5", "1.5"], "Line 3, column 'a': '1.5' is not written like the other cells"),
        ("long", ["1,23457E+15"], "a spreadsheet may have rounded it"),
        (MONEY, ["$5"], "is not a number"),
        (MONEY, [""], "is empty, and the field has no default"),
        (DATE, ["01/02/2026"], "may be 2026-02-01 or 2026-01-02: give `--date-order"),
        (DATE, ["46053"], "is not a date"),
        (DATE, ["31/01/26"], "is not a date"),
        (DATE, ["2026-01-31 09:00"], "has a time"),
        (INSTANT, ["2026-01-31 09:00"], "has no time zone"),
        (INSTANT, ["1769860800"], "unclear unit"),
    ],
)
def test_an_ambiguous_cell_is_refused_with_its_line_and_the_remedy(type_, texts, cause):
    with pytest.raises(ClientError, match=re.escape(cause)):
        cells(type_, *texts)


def test_cells_get_the_types_of_the_schema():
    assert cells("double", "1,234", "2,5", "-inf") == [1.234, 2.5, "-Infinity"]
    assert cells("long", "1.234", "9223372036854775807", words="--decimal-mark ,") == [1234, 2**63 - 1]
    assert cells(MONEY, "123456789012345678901234567890.10") == ["123456789012345678901234567890.10"]
    assert cells(["null", "int"], "", "007") == [None, 7]
    assert cells(("int", {"default": 5}), "") == [5]
    assert cells("string", " 007 ", "") == [" 007 ", ""]
    assert cells({"type": "array", "items": "int"}, "[1, 2]") == [[1, 2]]
    noon = ["2026-01-31T12:00:00.000Z"] * 3
    assert cells(INSTANT, "31.1.2026 13:00", "2026-01-31T07:00-05", "1769860800000", words="--time-zone CET") == noon
    with pytest.raises(ClientError, match="occurs twice or never"):
        cells(INSTANT, "2026-10-25 02:30", words="--time-zone CET")


def test_protobuf_and_json_schema_give_types_too():
    text = "id,ok,home.zip\n9007199254740993,yes,01234\n1,no,\n"
    schema = proto("message M { int64 id = 1; bool ok = 2; H home = 3; } message H { string zip = 1; }")
    first = {"ok": True, "home": {"zip": "01234"}}
    assert values(text, "-f", "csv", schema=schema) == [{"id": "9007199254740993", **first}, {"id": "1", "ok": False}]
    home = {"properties": {"zip": {"type": "string"}}}
    fields = {"id": {"type": "integer"}, "ok": {"type": "boolean"}, "home": {"$ref": "#/$defs/H"}}
    schema = json_schema({"properties": fields, "$defs": {"H": home}})
    assert values(text, "-f", "csv", schema=schema) == [{"id": 9007199254740993, **first}, {"id": 1, "ok": False}]


def test_the_key_column_stays_in_the_value_unless_the_schema_lacks_it():
    [found] = read("id,n\n007,1\n", "-f", "csv", "--key-column", "id")
    assert (found.key, found.value) == (b"007", b'{"id":"007","n":"1"}')
    [found] = read("id,n\n007,1\n", "-f", "csv", "--key-column", "id", schema=avro(record(n="int")))
    assert (found.key, found.value) == (b"007", b'{"n":1}')
    with pytest.raises(ClientError, match="The schema has no field for column 'id'"):
        read("id,n\n007,1\n", "-f", "csv", schema=avro(record(n="int")))


def test_a_decimal_comma_without_a_schema_stays_text_and_gets_a_warning(capsys):
    assert values("a;b\n1,5;x\n2,5;y\n", "-f", "csv")[0] == {"a": "1,5", "b": "x"}
    assert capsys.readouterr().err.count("Column 'a' has '1,5', which is written as that text") == 1


LINES = '{"id":7,"n":1.10,"s":"é ]},"}\n{"id":"b","n":12345678901234567890.5,"s":[{}]}\n'
ARRAY = f"[{','.join(LINES.splitlines())}]"
INDENTED = LINES.replace('{"id"', '{\n  "id"').replace(',"n":', ',\n  "n": ')


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be"])
@pytest.mark.parametrize(
    "text",
    [
        LINES,
        "\r\n" + LINES.replace("\n", "\r\n\r\n"),
        LINES.replace("\n", "\r"),
        LINES.replace("é", "\\u00e9").rstrip(),
        ARRAY,
        INDENTED,
        "[\n" + INDENTED.replace("}\n{", "},\n{") + "]\n",
    ],
)
def test_each_layout_of_json_gives_the_same_records(text, encoding):
    found = read(text.encode(encoding), "-f", "jsonl", "--key-column", "id")
    assert [(each.key, each.value) for each in found] == list(
        zip([b"7", b"b"], LINES.encode().splitlines(), strict=True)
    )


def test_an_array_is_recognized_wherever_its_lines_cannot_be_values():
    schema, indented = avro(record(a="int")), '[\n{"a": 1},\n{"a": 2}\n]\n'
    assert values(indented, schema=schema) == values('[{"a": 1}, {"a": 2}]', schema=schema) == [{"a": 1}, {"a": 2}]
    assert values(indented, "--file", "a.json") == values(indented, "-f", "json") == [{"a": 1}, {"a": 2}]
    assert values('[{"value": "1"}, {"value": "2"}]', "-f", "json") == [1, 2]
    assert values("[1]\n[2]\n", "-f", "jsonl") == values("[1]\n[2]\n") == [[1], [2]]
    assert [each.value for each in read("[\nINFO]\n")] == [b"[", b"INFO]"]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (ARRAY[:-1], "ends inside its array"),
        (INDENTED[:-3], "ends inside the value of line 4"),
        ("[1 2]", "expected , or ], but found '2'"),
        ("[\n1] 2", "expected the end"),
        (LINES + "{'a': 1}\n", "Line 3: The value is not JSON"),
        (LINES.encode("cp1252"), "--charset"),
    ],
)
def test_broken_json_is_refused(text, cause):
    with pytest.raises(ClientError, match=re.escape(cause)):
        read(text, "-f", "jsonl")


@pytest.mark.parametrize("name", ["avro", "tsv", "\\n"])
def test_produce_refuses_a_format_without_fields_and_consume_keeps_it(name, capsys):
    assert CONSUME.parse_args(["t", "-f", name]).format
    with pytest.raises(SystemExit):
        PRODUCE.parse_args(["t", "-f", name])
    assert "there is no such format" in capsys.readouterr().err


def batch(*pairs):
    return FetchedRecords(TopicPartition("t", 0), 0, [(at, 0, *pair, []) for at, pair in enumerate(pairs)])


def test_csv_output_is_read_back():
    pairs = [(b"k;1", b'{"a":" x\\r\\n\\"y\\", z","b":"1"}'), (None, b"plain, text"), (b"gone", None)]
    text = CsvPrinter((), ",", is_safe=False)(batch(*pairs))
    assert text.startswith(b"kafka_key,a,b,kafka_value\n")
    assert [(each.key, each.value) for each in read(text, "-f", "csv", "-Z")] == pairs


def test_csv_output_keeps_digits_and_hides_no_field():
    print_records = CsvPrinter((), ",", is_safe=False)
    assert print_records(batch((None, b'{"n": 1.10, "o": {"p": [1, 2]}}'))) == b'n,o\n1.10,"{""p"":[1,2]}"\n'
    with pytest.raises(ClientError, match=r"offset 0 of t-0 needs a column .* `--columns n,o,new`"):
        print_records(batch((None, b'{"new": 1}')))
    chosen = CsvPrinter(["kafka_offset", "o.p"], ";", is_safe=False)
    assert (chosen.heading, chosen(batch((b"\xff", b'{"o": {"p": 2}, "n": 1}')))) == ("kafka_offset;o.p", b"0;2\n")


def test_csv_output_of_a_read_that_ends_has_the_columns_of_all_records():
    print_records, output = CsvPrinter((), ",", is_safe=False, is_deferred=True), io.BytesIO()
    assert print_records(batch((None, b'{"a": 1}'))) + print_records(batch((b"k", b'{"b": "x\\ny"}'))) == b""
    print_records.finish(output)
    assert output.getvalue() == b'kafka_key,a,b\n,1,\nk,,"x\ny"\n'


@pytest.mark.parametrize(
    ("text", "words", "expected"),
    [
        (",id\n0,a\n", ["--ignore-column", ""], {"id": "a"}),
        ('"","id"\n"1","a"\n', ["--has-header", "--columns", "row,id"], {"row": "1", "id": "a"}),
        ('"id"\n"1","a"\n', ["--has-header", "--columns", "row,id"], {"row": "1", "id": "a"}),
        ("land,2024\nNO,5\n", ["--has-header"], {"land": "NO", "2024": "5"}),
        ("ann,1990,1991\nbob,1985,1999\n", ["--has-header"], {"ann": "bob", "1990": "1985", "1991": "1999"}),
        ('"a,b"\n"1,x"\n', ["--has-header"], {"a,b": "1,x"}),
    ],
)
def test_a_refused_export_names_an_option_that_reads_it(text, words, expected):
    with pytest.raises(ClientError, match=words[0]):
        read(text, "-f", "csv")
    assert values(text, "-f", "csv", *words) == [expected]


def test_years_and_a_quoted_comma_can_be_names():
    assert values("land,2023,2024\nNO,5,6\n", "-f", "csv") == [{"land": "NO", "2023": "5", "2024": "6"}]
    assert values('"Last, first"\n"Doe, Jo"\n', "-f", "csv") == [{"Last, first": "Doe, Jo"}]


@pytest.mark.parametrize("marker", ["NULL", "\\N", "NA"])
def test_a_null_marker_is_null_unless_it_may_be_text(marker, capsys):
    assert cells(["null", "int"], marker, "1e+05") == [None, 100_000]
    assert capsys.readouterr().err == ""
    assert cells(["null", "string"], marker, marker) == [marker] * 2
    assert capsys.readouterr().err.count(f"`--null '{marker}'`") == 1
    assert cells(["null", "string"], marker, words=f"--null {marker}") == [None]
    assert values(f"a,b\n{marker},\n", "-f", "csv", "--null", marker) == [{"a": None, "b": ""}]
    with pytest.raises(ClientError, match="stands for null, but the field needs a value"):
        cells("int", marker)


def test_no_row_is_dropped_and_no_line_end_changed_without_a_warning(capsys):
    assert len(read("hello\nword\nbye\n", "-f", "csv", "--columns", "word")) == 3
    assert values('a\r\n"x\r\ny"\r\n', "-f", "csv", "--keep-crlf") == [{"a": "x\r\ny"}]
    assert capsys.readouterr().err == ""
    assert values('a,b\r\n"x\r\ny",\r\na,b\r\n', "-f", "csv") == [{"a": "x\ny", "b": ""}]
    warnings = capsys.readouterr().err
    assert "Line 2: a line end" in warnings and "Line 4 has the names of the columns" in warnings


@pytest.mark.parametrize(
    ("pairs", "change"),
    [
        ([(None, b'{"n":1}')], "every cell as a string"),
        ([(None, b'{"a":"x"}'), (None, b'{"b":"x"}')], "a missing field, such as 'a', as \"\""),
        ([(b"", b"x")], "an empty key as no key"),
        ([(None, b'{"a":" "}')], "no record from a row"),
        ([(b"k", b'{"a":""}'), (b"k", None)], "as a tombstone"),
        ([(None, b'{" a":"x"}')], "without the spaces"),
    ],
)
def test_csv_output_names_what_would_not_be_read_back(pairs, change, capsys):
    CsvPrinter((), ",", is_safe=False)(batch(*pairs, *pairs))
    assert capsys.readouterr().err.count(change) == 1


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (gzip.compress(b"a", mtime=0), "compressed with gzip.*gunzip"),
        (bz2.compress(b"a"), "compressed with bzip2.*bunzip2"),
        (lzma.compress(b"a"), "compressed with xz.*unxz"),
        (b"PK\x03\x04\n", "a ZIP archive.*save the sheet as CSV"),
        (b"PAR1\x15\x00\n", "a Parquet file.*--file FILE.parquet"),
        (b"%PDF-1.7\n", "a PDF document.*-f %v"),
    ],
    ids=["gzip", "bzip2", "xz", "zip", "Parquet", "PDF"],
)
def test_a_binary_file_is_not_cut_into_lines(data, message):
    for words in "", "-K :", "--charset latin-1", "-f csv", "-f csv --charset latin-1", "-f json":
        with pytest.raises(ClientError, match=f"(?s){message}"):
            read(data, *words.split())
    assert [each.value for each in read(data, "-f", "%v")] == [data]


@pytest.mark.parametrize("line", [b"BZh9 is a code", b"PAR1", b"PK", b"%PDF is a format", b"Obj", b"\xff\x00\x01"])
def test_a_line_that_only_resembles_a_signature_is_a_record(line):
    assert [each.value for each in read(line + b"\n")] == [line]


def test_force_cuts_a_binary_file_into_lines_with_a_warning(capsys):
    assert [each.value for each in read(b"\x1f\x8b\nb\n", "--force")] == [b"\x1f\x8b", b"b"]
    assert "warning: The input is compressed with gzip" in capsys.readouterr().err
