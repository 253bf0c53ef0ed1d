"""`barnabas sql`: defines the command's arguments. The query runs in `commands/sql`, which needs `barnabas[sql]`."""

from __future__ import annotations

import argparse
import shlex
from importlib.util import find_spec
from typing import Final

from admin.offsets import parse_time_spec
from client.errors import ClientError
from commands.arguments import add_common
from commands.records.formulas import add_escape_option
from commands.records.open_transactions import add_transaction_wait
from commands.result_rule import add_allow_partial
from commands.schemas.locator import add_registry
from commands.terminal.time_zone import saying_time_zone
from common.packages import install_command

REQUIREMENTS: Final = {"duckdb": "duckdb>=2.0.1,<2.1", "nanoarrow": "nanoarrow>=0.10"}


def add(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("query", help="one SELECT; each topic is a table, and latest.TOPIC has each key's last record")
    parser.add_argument("--into", metavar="FILE", help="write the result to a .parquet, .csv or .json file")
    parser.add_argument(
        "--as-of",
        type=saying_time_zone("--as-of", _time),
        metavar="TIME",
        help="give each topic only its records up to this time, such as 2026-01-31T12:00Z or 2h",
    )
    add_escape_option(
        parser, "in CSV, put ' before a cell such as =1+1 when writing, and remove it when reading (default: on)"
    )
    parser.add_argument(
        "--type",
        type=_column_type,
        action="append",
        default=[],
        metavar="COLUMN=TYPE",
        help="give a column or a nested field a SQL type, as in data.total=DOUBLE (repeatable)",
    )
    add_allow_partial(parser, "only warn if the result is incomplete or wrong")
    parser.add_argument(
        "--memory", metavar="SIZE", default="512MB", help="DuckDB's memory, beyond which it uses $TMPDIR (512MB)"
    )
    add_transaction_wait(parser)
    add_common(parser)
    add_registry(parser)
    parser.set_defaults(run=run)


def run(options: argparse.Namespace) -> int:
    require_duckdb("SQL")
    from commands.sql.query import run_query

    return run_query(options)


def require_duckdb(feature: str) -> None:
    if not all(map(find_spec, REQUIREMENTS)):
        command = install_command(shlex.join(REQUIREMENTS.values()))
        raise ClientError(f"{feature} needs DuckDB, which the extra barnabas[sql] has. To add it: {command}")


def _time(text: str) -> int:
    if text.isdecimal():  # It could be a date, or seconds.
        raise argparse.ArgumentTypeError(f"{text!r} is not a time: write it as 2026-01-31T12:00Z, or @MILLISECONDS")
    return parse_time_spec(text)


def _column_type(text: str) -> tuple[str, str]:
    """Parses `COLUMN=TYPE` into the column's name and its SQL type. For use as `type=` in argparse."""
    column, _, type_ = text.rpartition("=")
    if not (column.strip() and type_.strip()):
        raise argparse.ArgumentTypeError(f"{text!r} is not a column and its type: write it as total=DOUBLE")
    return column.strip(), type_.strip()
