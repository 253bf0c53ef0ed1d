"""The command line of the benchmarks that measure one table of the manual."""

from __future__ import annotations

import argparse

from bench.fairness import wait_until_idle


def parse_round_options(description: str | None) -> argparse.Namespace:
    """With `--write`, this returns only once the machine is idle."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--scale", type=float, default=1.0, help="a fraction of the records, for a quick look")
    parser.add_argument("--write", action="store_true", help="store the rounds, and regenerate the table")
    options = parser.parse_args()
    if not 0.001 <= options.scale <= 1 or (options.write and options.scale != 1):
        parser.error("--scale must be from 0.001 to 1, and 1 with --write")
    if options.write:
        wait_until_idle()
    return options
