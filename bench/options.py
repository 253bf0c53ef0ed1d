"""The command line of the benchmarks that measure one table of the manual."""

from __future__ import annotations

import argparse

from bench.fairness import wait_until_idle


def build_round_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--scale", type=float, default=1.0, help="a fraction of each round, for a quick look")
    parser.add_argument("--write", action="store_true", help="store the rounds, and regenerate the table")
    return parser


def check_scale(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    if not 0.001 <= options.scale <= 1 or (options.write and options.scale != 1):
        parser.error("--scale must be from 0.001 to 1, and 1 with --write")


def parse_round_options(description: str | None) -> argparse.Namespace:
    """With `--write`, this returns only once the machine is idle."""
    parser = build_round_parser(description)
    options = parser.parse_args()
    check_scale(parser, options)
    if options.write:
        wait_until_idle()
    return options
