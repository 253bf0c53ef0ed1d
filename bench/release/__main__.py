"""Compares this checkout with the previous release, and names each row that is worse by more than the noise.

    python -m bench.release                        all parts; it needs Linux, Go and an idle machine
    python -m bench.release start commands         two of them
    python -m bench.release capacity --rows commit --rounds 20
    python -m bench.release fleet --previous ../old

Every part measures this checkout, a second copy of it as the control, and the previous release in the same rounds.
The exit code is 1 if a row is worse, or if a part or a row has no result.
"""

from __future__ import annotations

import argparse
import math
import signal
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from bench.capacity.__main__ import select_rows
from bench.comparison import PREVIOUS, SPREAD_MAX, Comparison, compare, format_percent, format_report, geometric_mean
from bench.fleet.load import NotMeasuredError
from bench.peers import parse_peer, prepare_checkouts
from bench.release.parts import PARTS, Run


def parse_options(arguments: Sequence[str] | None) -> argparse.Namespace:
    listed = "".join(f"\n  {name:12}{part.__doc__}" for name, part in PARTS.items())
    parser = argparse.ArgumentParser(
        prog="python -m bench.release",
        description=f"{__doc__}\nparts:{listed}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help="by default all")
    add("--previous", type=parse_peer, default=PREVIOUS, metavar="CHECKOUT", help="instead of the previous release")
    add("--rows", nargs="+", default=[], metavar="TEXT", help="of `capacity`: only rows with this text in their names")
    add("--rounds", type=int, help="more rounds lower the noise; by default 3 to 8, depending on the part")
    add("--scale", type=float, default=1, metavar="F", help="multiplies topics, clients and records")
    add("--directory", type=Path, help="the parent of the data; by default the temporary directory")
    options = parser.parse_args(arguments)
    if unknown := [name for name in options.parts if name not in PARTS]:
        parser.error(f"there is no part {unknown[0]}; choose from {', '.join(PARTS)}")
    if options.previous != PREVIOUS and not Path(options.previous).is_absolute():
        parser.error("--previous must be the directory of a checkout")
    if unknown := [text for text in options.rows if not select_rows([text])]:
        parser.error(f"--rows: no row has {unknown[0]!r} in its name")
    if options.rounds is not None and options.rounds < 2:
        parser.error("--rounds must be at least 2, because one round does not show the noise")
    if not options.scale > 0:
        parser.error("--scale must be above 0")
    return options


def judge(rows: Mapping[str, Comparison], failures: Sequence[str] = ()) -> tuple[str, int]:
    """Returns the verdict and the exit code. `failures` describe the parts that have no result."""
    worse, noisy, unknown = [], [], list(failures)
    for name, each in rows.items():
        line = f"{name}: {each.ratio.value:.2f} times the previous release, noise {format_percent(each.noise)}"
        if each.noise == math.inf:
            unknown.append(name)
        elif each.is_worse:
            worse.append(line)
        elif each.uncertainty > SPREAD_MAX and each.ratio.value > 1 - each.noise:
            noisy.append(line)
    lists = {"Too noisy to show a small regression": noisy, "No result": unknown, "Worse by more than the noise": worse}
    paragraphs = ["\n  ".join((f"{title}:", *lines)) for title, lines in lists.items() if lines]
    if not worse:
        paragraphs.append(f"None of the {len(rows)} measured rows is worse by more than the noise.")
    return "\n\n".join(paragraphs), int(bool(worse or unknown))


def main(arguments: Sequence[str] | None = None) -> int:
    options = parse_options(arguments)
    ours, control, (_, previous) = prepare_checkouts([options.previous]).items()
    checkouts = dict((ours, control, (PREVIOUS, previous)))
    compared: dict[str, Comparison] = {}
    failures = []
    for part in options.parts or PARTS:
        began_s = time.monotonic()
        with tempfile.TemporaryDirectory(prefix="barnabas-release-", dir=options.directory) as name:
            try:
                rows = PARTS[part](Run(Path(name).resolve(), checkouts, options.rounds, options.scale, options.rows))
            except NotMeasuredError as error:
                failures.append(f"{part}: {error}")
                continue
        compared |= {f"{part}: {name}": compare(rounds, PREVIOUS) for name, rounds in rows.items()}
        mean_title = "geometric mean" if part == "capacity" else ""
        if mean_title:  # A small cost in every request can stay within the noise of each row.
            compared[f"{part}: {mean_title}"] = geometric_mean([compare(each, PREVIOUS) for each in rows.values()])
        sys.stdout.write(f"\n{part} took {time.monotonic() - began_s:.0f} s:\n\n{format_report(rows, mean_title)}\n")
        sys.stdout.flush()
    verdict, code = judge(compared, failures)
    sys.stdout.write(f"\n{verdict}\n")
    return code


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stops the servers too.
    sys.exit(main())
