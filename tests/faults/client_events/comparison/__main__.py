"""Compares two builds, prints each run's counts and then the regressions, and exits with 1 if there are any."""

import argparse
import sys
import tempfile
from pathlib import Path

from tests.faults.client_events.comparison.cells import GROUP_COUNT, REGRESSIONS, choose_groups
from tests.faults.client_events.comparison.compare import compare
from tests.support.launcher import ROOT
from tests.support.releases import PREVIOUS_RELEASE, build_checkout


def write_line(line):
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def report(cell, build, outcome):
    counts = ", ".join(f"{name} {value:.4g}" for name, value in outcome._asdict().items() if value)
    write_line(f"{cell.name}, {build}: {counts}")


def is_named(cell, texts):
    return any(text in cell.name for text in texts)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--previous", default=PREVIOUS_RELEASE, metavar="COMMIT", help="default: the previous release")
    parser.add_argument("--current", metavar="COMMIT", help="default: this checkout")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--short", action="store_true", help="only the cells of the short form")
    which.add_argument("--group", type=int, choices=range(GROUP_COUNT), help="only the cells of this long test")
    which.add_argument("--only", nargs="+", metavar="TEXT", help="only the cells with one of these in their name")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the logs in this new folder")
    arguments = parser.parse_args()
    groups = [REGRESSIONS] if arguments.short else choose_groups()
    if arguments.group is not None:
        groups = [groups[arguments.group]]
    elif arguments.only:
        groups = [chosen for cells in groups if (chosen := [each for each in cells if is_named(each, arguments.only)])]
        if not groups:
            parser.error("no cell has such a name")
    previous = build_checkout(arguments.previous)
    current = build_checkout(arguments.current) if arguments.current else ROOT
    regressions = []
    with tempfile.TemporaryDirectory() as temporary:
        folder = (arguments.keep or Path(temporary)).resolve()
        for number, cells in enumerate(groups):
            regressions += compare(cells, previous, current, folder / str(number), report)
    write_line("\n".join(["", *(f"worse: {each}" for each in regressions)]) if regressions else "\nNo cell is worse.")
    return int(bool(regressions))


if __name__ == "__main__":
    sys.exit(main())
