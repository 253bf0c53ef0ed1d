"""The arguments that `serve`, `restore`, `backup` and `init` share. Imports little, so that commands start fast."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Final, NamedTuple

type Commands = argparse._SubParsersAction[argparse.ArgumentParser]
"""The return type of add_subparsers(), which has no public name."""

START_ADVICE: Final = "Start it with"
"""Begins the last line of `restore`. `init --restore` hides that line, because it starts the node itself."""


def data_directory(text: str) -> Path:
    if not text.strip():
        raise argparse.ArgumentTypeError("must name a directory")
    return Path(text)


def add_settings_options(parser: argparse.ArgumentParser, text: str) -> None:
    parser.add_argument("-c", "--config", type=Path, metavar="FILE", help=text)
    parser.add_argument("--override", action="append", default=[], metavar="KEY=VALUE", help="set a key (repeatable)")


class TypedTime(NamedTuple):
    text: str
    ms: int | None


def add_point_options(parser: argparse.ArgumentParser) -> argparse._MutuallyExclusiveGroup:
    group = parser.add_mutually_exclusive_group()
    group.add_argument(
        "--at",
        type=parse_time,
        default=TypedTime("", None),
        metavar="TIME",
        help="the last point at or before a time such as 2025-06-01T12:00Z, or an age such as 15m; default: the newest",
    )
    group.add_argument("--point", type=int, metavar="N", help="a point by its number in `barnabas backup list`")
    return group


def parse_time(text: str) -> TypedTime:
    from common.quantities import parse_timestamp

    return TypedTime(text, parse_timestamp(text))
