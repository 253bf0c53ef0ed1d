"""Parses `KEY=VALUE` arguments, and formats config entries as rows."""

from __future__ import annotations

import argparse
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from admin.settings import HIDDEN, SOURCES, describe_missing_unit, without_unit
from commands.terminal.rows import Column, Row, warn

if TYPE_CHECKING:
    from client.configs import Entry

ENTRY_COLUMNS: Final = (Column("key", "setting"), Column("value", min_width=16), Column("source", "from", drop_order=1))


def key_value(text: str) -> tuple[str, str]:
    """Splits `KEY=VALUE` into the key and the value. An argparse type."""
    key, equals, value = text.partition("=")
    if not equals or not key.strip():
        raise argparse.ArgumentTypeError(f"{text!r} must be KEY=VALUE")
    if problem := describe_missing_unit(key.strip(), value.strip()):
        warn(problem)
    return key.strip(), without_unit(key.strip(), value.strip())


def add_settings(parser: argparse.ArgumentParser) -> None:
    """Adds the repeatable option `-c KEY=VALUE`, which collects (key, value) pairs in `options.settings`."""
    parser.add_argument(
        "-c",
        "--config",
        dest="settings",
        type=key_value,
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="a setting, such as cleanup.policy=compact or retention.ms=7d (repeatable)",
    )


def entry_rows(entries: Iterable[Entry]) -> list[Row]:
    return [
        {
            "key": each.name,
            "value": HIDDEN if each.is_sensitive else each.value,
            "source": SOURCES.get(each.config_source, "unknown"),
        }
        for each in sorted(entries, key=lambda each: each.name)
    ]
