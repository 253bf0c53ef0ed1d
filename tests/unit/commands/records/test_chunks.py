"""`produce` and `consume -f csv` work on many records at once, which must not show in their results."""

import csv
import io
import json
import random

import pytest

from admin.formulas import escape_formula
from client.errors import ClientError
from commands.client.produce import _read_records
from commands.records import csv_output
from commands.records.csv_output import CsvPrinter
from commands.records.scanner import MemorySource, line_records, records
from commands.records.template import parse_template
from tests.support.work import counted_lines
from tests.unit.commands.records.test_files import PRODUCE, Input, batch

PIECES = ["", "a", "é", "1", "-1", "=", "@", "+", "'", '"', " ", ",", ";", ":", "|", "\t", "\r", "\n", "\\", "\ufeff"]


def odd_text(rng):
    return "".join(rng.choices(PIECES, k=rng.randrange(4)))


def outcome(found):
    """Returns the records, followed by the error if there is one."""
    results = []
    try:
        results.extend(found)
    except ClientError as error:
        results.append(str(error))
    return results


class ChunkedInput(Input):
    def __init__(self, text, size):
        super().__init__(text)
        self._size = size

    def buffered(self):
        return super().buffered()[: self._size]

    def peek_line(self, size):
        return super().buffered()[:size]  # The real input waits for these bytes.


LINES = {
    "": lambda rng: odd_text(rng),
    "-K ::": lambda rng: f"{odd_text(rng)}::{odd_text(rng)}",
    "-f %k=%v::": lambda rng: f"{odd_text(rng)}={odd_text(rng)}::",
    "-f json": lambda rng: json.dumps({"value": odd_text(rng)}) + odd_text(rng) * (rng.random() < 0.2),
    "-f jsonl": lambda rng: json.dumps([odd_text(rng)]) + odd_text(rng) * (rng.random() < 0.2),
    "-f csv --columns a,b": lambda rng: f'x,"{odd_text(rng)}"',
}


@pytest.mark.parametrize("words", LINES)
def test_records_and_errors_do_not_depend_on_how_much_has_arrived(words):
    options = PRODUCE.parse_args(["t", *words.split()])
    for seed in range(100):
        rng = random.Random(seed)
        data = "\n".join(LINES[words](rng) for _ in range(8)).encode()
        one_by_one, *chunked = (
            outcome(_read_records(options, ChunkedInput(data, size), None)) for size in (0, 7, len(data))
        )
        assert one_by_one and chunked == [one_by_one] * 2, seed


@pytest.mark.parametrize(("separator", "template"), [(None, "%v\\n"), (b":", "%k:%v\\n")])
def test_lines_are_read_like_their_template(separator, template):
    for seed in range(200):
        rng = random.Random(seed)
        data = "\n".join(f"{odd_text(rng)}:{odd_text(rng)}" for _ in range(5)).replace("\r", "").encode()
        expected = outcome(records(parse_template(template), MemorySource(data)))
        assert outcome(line_records(MemorySource(data), separator)) == expected, seed


class TypedInput(Input):
    """The user has typed these lines, and nothing else yet."""

    def until(self, end, size):
        assert end in self.buffered(), "it waits for more input"
        return super().until(end, size)


@pytest.mark.parametrize(
    ("words", "typed"),
    [
        ("", b"1\n2\n3"),
        ("-K :", b"a:1\nb:2\nc"),
        ("-f %v;", b"1;2;3"),
        ("-f jsonl", b"1\n2\n3"),
        ("-f json", b'{"value":"1"}\n{"value":"2"}\n{'),
        ("-f csv", b'kafka_value,b\n1,\n2,\n"3\n'),
    ],
)
def test_a_complete_record_does_not_wait_for_the_next_one(words, typed):
    found = _read_records(PRODUCE.parse_args(["t", *words.split()]), TypedInput(typed), None)
    assert [next(found).value, next(found).value] == [b"1", b"2"]


def test_each_cell_is_quoted_and_escaped_whatever_its_neighbours_are(monkeypatch):
    monkeypatch.setattr(csv_output, "CHUNK_RECORDS", 2)
    for seed in range(500):
        rng = random.Random(seed)
        values = [{"a": odd_text(rng), "b": rng.choice(["x", odd_text(rng)])} for _ in range(3)]
        printer = CsvPrinter((), ",", is_safe=False)
        text = printer(batch(*((None, json.dumps(each).encode()) for each in values))).decode()
        rows = list(csv.reader(io.StringIO(text, newline=""), skipinitialspace=True, strict=True))
        assert rows == [["a", "b"], *([escape_formula(cell) for cell in each.values()] for each in values)], seed


def test_the_records_before_an_unprintable_one_still_get_their_header(monkeypatch):
    monkeypatch.setattr(csv_output, "CHUNK_RECORDS", 1)
    printer, records = CsvPrinter((), ",", is_safe=False), batch((None, b'{"a": "x"}'), (None, b"\xff"))
    with pytest.raises(ClientError, match="offset 1 of t-0 has a binary value"):
        printer(records)
    assert printer(records.part(0, 1)) == b"a,kafka_value\nx,\n"


def test_records_with_ever_new_fields_are_refused_after_linear_work(monkeypatch):
    def count_work(limit):
        monkeypatch.setattr(csv_output, "COLUMNS_MAX", limit)
        printer = CsvPrinter((), ",", is_safe=False, is_deferred=True)
        with counted_lines("commands.records") as lines:
            for number in range(limit):
                printer(batch((None, b'{"user%d": 1}' % number)))
        with pytest.raises(ClientError, match=f"more than {limit} columns: choose some with --columns"):
            printer(batch((None, b'{"another": 1}')))
        printer.finish(io.BytesIO())
        return lines.total()

    assert count_work(200) < 11 * count_work(20)
