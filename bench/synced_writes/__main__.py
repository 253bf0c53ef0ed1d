"""What synced writes cost.

    python -m bench.synced_writes                               # the manual's table
    python -m bench.synced_writes main --rounds 1 --scale 0.3   # the main rows, briefly
    python -m bench.synced_writes 'bulk-*' single --disk plain

The manual's table compares a default `barnabas serve` with Apache Kafka, with and without its syncs. Rows compare this
checkout with the previous release and with a default Apache Kafka, which does not sync.

The plain disk is the one of $TMPDIR. The others are simulated volumes, which need root, FUSE and loop devices.
"""

from __future__ import annotations

import argparse
import signal
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from bench import headline
from bench.comparison import CONTROL
from bench.fairness import wait_until_idle
from bench.options import build_round_parser, check_scale
from bench.peers import parse_peer, prepare_checkouts
from bench.results import Conditions, Results
from bench.synced_writes import manual_table, page
from bench.synced_writes.disks import DISKS, PLAIN, can_simulate_volumes
from bench.synced_writes.measure import measure_rows
from bench.synced_writes.rows import GROUPS, ROWS, Row, select_rows


def _build_parser() -> argparse.ArgumentParser:
    parser = build_round_parser(__doc__)
    lines = [f"  {row.name:20}{row.title}; {row.seconds} s" for row in ROWS]
    lines += [f"  {name:20}{' '.join(patterns)}" for name, patterns in GROUPS.items()]
    parser.epilog = "rows:\n" + "\n".join(lines)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="a name, or a pattern with *")
    parser.add_argument("--disk", choices=DISKS, help="run the rows on this disk instead of their own")
    parser.add_argument(
        "--peer",
        nargs="+",
        type=parse_peer,
        default=page.PUBLISHED_PEERS,
        help="any of previous, kafka, control (a second copy of this checkout, which shows the noise) and "
        "directories of other checkouts; or none (default: previous kafka)",
    )
    return parser


def _compare(rows: list[Row], options: argparse.Namespace) -> None:
    checkouts = prepare_checkouts(options.peer)
    if CONTROL not in options.peer:
        checkouts.pop(CONTROL, None)
    results, conditions = Results(page.DATA), Conditions.now(options.rounds, options.scale)
    sys.stdout.write(page.format_header(checkouts) + "\n")
    with (
        tempfile.TemporaryDirectory(prefix="barnabas-bench-") as folder,
        closing(measure_rows(rows, checkouts, Path(folder).resolve(), options.rounds, options.scale)) as measurements,
    ):
        for row, measured in measurements:
            sys.stdout.write(page.format_row(row.title, measured) + "\n")
            sys.stdout.flush()
            if options.write:
                results.put(row.title, conditions, measured)
                results.save()
                page.section(results).write()
                headline.write_readme()


def main(arguments: list[str] | None = None) -> int:
    parser = _build_parser()
    options = parser.parse_args(arguments)
    check_scale(parser, options)
    is_changed = options.disk is not None or options.peer != page.PUBLISHED_PEERS
    if is_changed and (options.write or not options.rows):
        parser.error("--disk and --peer need rows, and cannot be combined with --write")
    try:
        rows = select_rows(options.rows, options.disk)
    except ValueError as error:
        parser.error(str(error))
    if any(row.setup.disk != PLAIN for row in rows) and not can_simulate_volumes():
        parser.error("a simulated volume needs root, FUSE, loop devices and mkfs.ext4; try --disk plain")
    if options.write:
        wait_until_idle()
    if options.rows:
        _compare(rows, options)
    else:
        manual_table.measure(options)
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The volumes must be unmounted.
    sys.exit(main())
