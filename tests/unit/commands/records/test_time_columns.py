"""A time column, as people and programs save it, is read right or refused with the cause."""

import json

import pytest

from client.errors import ClientError
from tests.unit.commands.records.test_files import INSTANT, read, values
from tests.unit.schemas.support import avro, record

NOON = 1_769_860_800_000
"""2026-01-31T12:00:00Z"""
UTC, PARIS = "--time-zone UTC", "--time-zone Europe/Paris"


def as_csv(*cells):
    return "id;at\n" + "".join(f"1;{each}\n" for each in cells), "-f", "csv"


def as_jsonl(*cells):
    return "".join(json.dumps({"id": 1, "at": each}) + "\n" for each in cells), "-f", "jsonl"


def times(file, options=""):
    return [each.timestamp for each in read(*file, "--time-column", "at", *options.split())]


@pytest.mark.parametrize("form", [as_csv, as_jsonl])
@pytest.mark.parametrize(
    ("cell", "options", "expected"),
    [
        ("2026-01-31T12:00:00Z", "", NOON),
        (" 2026-01-31T12:00:00.123999999Z ", PARIS, NOON + 123),
        ("2026-01-31 13:00:00+01", "", NOON),
        ("2026-01-31 17:30:00.5+05:30", "", NOON + 500),
        ("2026-01-31 04:00:00 -0800", "", NOON),
        ("2026-01-31 12:00:00 UTC", "", NOON),
        ("2026-01-31 13:00:00,25", PARIS, NOON + 250),
        ("2026/1/31 12:00", UTC, NOON),
        ("31.01.2026 13:00", PARIS, NOON),
        ("1/31/2026 12:00:00 PM", UTC, NOON),
        ("1/31/2026, 12:00:00\u202fAM", UTC, NOON - 12 * 3_600_000),
        ("01/02/2026 12:00", f"{UTC} --date-order dmy", NOON + 24 * 3_600_000),
        ("2026-01-31", UTC, NOON - 12 * 3_600_000),
        ("20260131", UTC, NOON - 12 * 3_600_000),
        (1769860800, "", NOON),
        (1769860800.25, "", NOON + 250),
        (1769860800123.0, "", NOON + 123),
        (1769860800123456, "", NOON + 123),
        ("1769860800123456789", PARIS, NOON + 123),
    ],
)
def test_a_time_is_read(form, cell, options, expected):
    assert times(form(cell), options) == [expected]


@pytest.mark.parametrize("form", [as_csv, as_jsonl])
@pytest.mark.parametrize(
    ("cell", "options", "cause"),
    [
        ("", "", "is empty"),
        ("NULL", "", "is empty"),
        ("NaT", "", "is not a date"),
        ("2026-01-31 12:00:00", "", "has no time zone.*--time-zone"),
        ("2026-01-31 12:00:00 CST", UTC, "has no time such as"),
        ("2026-10-25 02:30:00", PARIS, "occurs twice or never"),
        ("01/02/2026 12:00", UTC, "--date-order"),
        ("31/01/26 12:00", UTC, "is not a date"),
        ("2026-02-30T12:00:00Z", "", "is not a valid time"),
        ("1970-01-01T00:00:00Z", "", "is too early"),
        ("1.76986E+12", "", "may have been rounded"),
        (46053.5, UTC, "unclear unit"),
        (20260131120000, UTC, "unclear unit"),
        (0, "", "unclear unit"),
    ],
)
def test_a_time_is_refused_with_its_place_and_cause(form, cell, options, cause):
    with pytest.raises(ClientError, match=f"Line [12], (column|field) 'at': .*{cause}"):
        times(form(cell), options)


def test_a_later_row_shows_the_order_of_day_and_month():
    assert times(as_csv("01/02/2026 12:00", "31/01/2026 12:00"), UTC) == [NOON + 24 * 3_600_000, NOON]


def test_a_missing_time_is_named():
    with pytest.raises(ClientError, match="Line 1, field 'at': '' is empty"):
        times(as_jsonl(None))
    with pytest.raises(ClientError, match="no field 'at' for the time"):
        times(("{}", "-f", "jsonl"))
    with pytest.raises(ClientError, match="no column 'at'"):
        times(("id,time\n1,2\n", "-f", "csv"))


def test_the_schema_needs_no_field_for_the_time():
    assert values(*as_csv(NOON), "--time-column", "at", schema=avro(record(id="int"))) == [{"id": 1}]


def test_a_field_that_is_too_coarse_for_a_time_is_named_as_the_cause():
    with pytest.raises(ValueError, match="has 6 digits after the second, but a timestamp-millis holds only 3"):
        values(*as_csv("2026-12-09T21:57:07.760906Z"), schema=avro(record(id="int", at=INSTANT)))
