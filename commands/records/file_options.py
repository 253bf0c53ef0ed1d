"""The options of `produce` and `consume` that describe a CSV, JSON or Parquet file."""

from __future__ import annotations

import argparse
import codecs
from datetime import UTC, tzinfo
from typing import Final

from commands.arguments import usage_error
from commands.records.formulas import add_escape_option
from commands.records.options import CSV, PARQUET, TABLE_FORMATS

_ONLY_FOR_CSV: Final = (
    "delimiter",
    "columns",
    "skip_lines",
    "decimal_mark",
    "has_header",
    "null",
    "keep_crlf",
    "escape_formulas",
)


def add_input(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("CSV, JSON and Parquet files")
    group.add_argument("--key-column", metavar="NAME", help="the column, or the field of jsonl, that is the key")
    group.add_argument(
        "--time-column", metavar="NAME", help="the column, or the field of jsonl, that is the record's time"
    )
    group.add_argument(
        "--charset", type=_charset, metavar="NAME", help="such as windows-1252; UTF-8 and UTF-16 are detected"
    )
    group.add_argument("--delimiter", type=_delimiter, metavar="CHAR", help="comma, semicolon, tab and | are detected")
    group.add_argument("--columns", type=_names, metavar="NAME,...", help="the columns of a file without a header row")
    group.add_argument("--ignore-column", action="append", metavar="NAME", help="leave it out of values (repeatable)")
    group.add_argument(
        "--has-header",
        action="store_const",
        const=True,
        help="the first row names the columns, even if it looks like data",
    )
    group.add_argument(
        "--null", action="append", metavar="TEXT", help=r"a cell that is null, such as NULL or \N (repeatable)"
    )
    group.add_argument(
        "--keep-crlf", action="store_const", const=True, help="keep CRLF inside the cells of a Windows file"
    )
    add_escape_option(group, "remove the ' that `consume` puts before a cell such as =1+1 (default: on)")
    group.add_argument("--skip-lines", type=_count, metavar="N", help="skip this many lines, such as a title")
    group.add_argument(
        "--decimal-mark", choices=(".", ","), metavar="MARK", help=". or , if it cannot be detected from the numbers"
    )
    group.add_argument("--date-order", choices=("dmy", "mdy"), help="for dates such as 01/02/2026")
    group.add_argument(
        "--time-zone", type=_zone, metavar="ZONE", help="for times without one, such as UTC or Asia/Tokyo"
    )


def add_output(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--columns",
        type=_names,
        metavar="NAME,...",
        help="the columns of csv: fields such as a.b, and kafka_key, kafka_value, kafka_topic, kafka_partition, "
        "kafka_offset, kafka_time, kafka_headers",
    )
    parser.add_argument("--delimiter", type=_delimiter, metavar="CHAR", help="the delimiter of csv (default: a comma)")
    add_escape_option(parser)


def check_file_options(options: argparse.Namespace) -> None:
    """Rejects a command-line option for CSV or JSON files if it has no effect with the chosen --format."""

    def require(is_met: bool, what: str, *names: str) -> None:
        for name in names:
            if not is_met and getattr(options, name, None) is not None:
                usage_error(options, f"--{name.replace('_', '-')} needs {what}")

    form, has_time_column = options.format, getattr(options, "time_column", None) is not None
    require(form == CSV, "`-f csv`", *_ONLY_FOR_CSV)
    require(form in (CSV, PARQUET), "`-f csv` or a Parquet file", "ignore_column")
    require(form in TABLE_FORMATS, "`-f csv`, `-f jsonl` or a Parquet file", "key_column", "time_column")
    has_times = form in (CSV, PARQUET) or has_time_column
    require(has_times, "`-f csv`, a Parquet file or --time-column", "date_order", "time_zone")
    if has_time_column and options.new_timestamps:
        usage_error(options, "--time-column and --new-timestamps exclude each other")
    if getattr(options, "charset", None) is not None and (options.values or form == PARQUET or isinstance(form, tuple)):
        usage_error(options, "--charset is for lines, csv and JSON in a file or a pipe")


def _charset(text: str) -> str:
    try:
        b"\0\0\0\0".decode(text)  # It refuses codecs that are not for text.
        return codecs.lookup(text).name
    except LookupError, ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not an encoding such as windows-1252") from None


def _delimiter(text: str) -> str:
    delimiter = "\t" if text in ("\\t", "tab") else text
    if len(delimiter) != 1 or delimiter in '"\r\n':
        raise argparse.ArgumentTypeError(f"{text!r} is not a delimiter: write one character, or tab")
    return delimiter


def _names(text: str) -> list[str]:
    names = [name.strip() for name in text.split(",")]
    if not all(names):
        raise argparse.ArgumentTypeError(f"{text!r} is not a list of columns: write it as id,price")
    return names


def _count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of lines")
    return int(text)


def _zone(text: str) -> tzinfo:
    from zoneinfo import ZoneInfo

    try:
        return UTC if text.upper() in ("UTC", "Z") else ZoneInfo(text)
    except LookupError, ValueError, OSError:
        raise argparse.ArgumentTypeError(f"{text!r} is not a time zone such as UTC or Europe/Paris") from None
