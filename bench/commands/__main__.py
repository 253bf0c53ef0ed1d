"""The CPU time of the daily commands and of their node, on a small input and on a large one. It needs Linux and kcat.

    python -m bench.commands                                        this checkout and its control
    python -m bench.commands --peer ../old                          also another checkout, with its own node
    python -m bench.commands --rows csv --records 1000000 --rounds 3
    python -m bench.commands --records --topics 500 5000            only the commands for many topics and groups
    python -m bench.commands --rows replay --letters 10000 100000   only the replay of dead letters

The goals, for a million records: `produce` of lines takes at most 1.5 times the CPU time of the Python loop, and of
JSON or CSV at most 3 times. `consume` as CSV takes at most 3 times that of JSON. Loading Parquet takes at most as long
as the same rows from CSV. `sql` over all fields of Avro records takes at most the CPU time of the fastavro loop, and
`count(*)` at most half. Ten times the topics and groups take at most twelve times as long, and so do ten times the
dead letters, in the same memory.
"""

from __future__ import annotations

import argparse
import signal
import sys
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.commands.inputs import write_letters, write_records, write_topics
from bench.commands.measure import Usage, measure
from bench.commands.rows import LETTER_ROWS, RECORD_ROWS, TOPIC_ROWS, Row, choose_rows
from bench.comparison import CONTROL, KAFKA, ByServer, format_report
from bench.peers import add_peer_option, prepare_checkouts

type Results = dict[tuple[str, int], dict[str, list[Usage]]]
"""By row and size, then by checkout, round by round."""


def parse_options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.commands",
        description=f"{__doc__}\nrows:\n  " + "\n  ".join([*RECORD_ROWS, *TOPIC_ROWS, *LETTER_ROWS]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add_peer_option(parser, default=CONTROL)
    add(
        "--rows", nargs="+", default=[], metavar="TEXT", help="only rows whose name has such a text, and what they need"
    )
    add("--records", type=int, nargs="*", default=[100_000, 1_000_000], metavar="N", help="the numbers of records")
    add("--topics", type=int, nargs="*", default=[500, 5000], metavar="N", help="the numbers of topics and of groups")
    add("--letters", type=int, nargs="*", default=[], metavar="N", help="the numbers of dead letters (default: none)")
    add("--rounds", type=int, default=1, help="the control's spread needs at least two")
    options = parser.parse_args(arguments)
    if KAFKA in options.peer:
        parser.error("the peers of this benchmark are checkouts")
    if options.rounds < 1 or any(count < 10 for count in (*options.records, *options.topics, *options.letters)):
        parser.error("it needs at least one round, and sizes of at least 10")
    if not choose_rows(RECORD_ROWS | TOPIC_ROWS | (LETTER_ROWS if options.letters else {}), options.rows):
        parser.error("no row has such a name; --help lists them, and those for dead letters need --letters")
    return options


def measure_sizes(
    rows: Mapping[str, Row],
    write_inputs: Callable[[Path, int], None],
    counts: Sequence[int],
    checkouts: Mapping[str, Path],
    rounds: int,
) -> Results:
    results: Results = {(title, count): defaultdict(list) for title in rows for count in counts}
    for count in counts:
        with TemporaryDirectory() as inputs:
            write_inputs(Path(inputs), count)
            for _ in range(rounds):
                with TemporaryDirectory() as data:
                    for title, name, used in measure(rows, count, checkouts, Path(inputs), Path(data)):
                        results[title, count][name].append(used)
                        sys.stderr.write(f"{title}, {count:,}, {name}: {used.command_s:.2f} + {used.node_s:.2f} s\n")
    return results


def build_tables(rows: Mapping[str, Row], counts: Sequence[int], results: Results) -> dict[str, dict[str, ByServer]]:
    def figures(title: str, count: int, part: str) -> ByServer:
        return {name: [getattr(each, part) for each in used] for name, used in results[title, count].items()}

    def divide(ours: ByServer, theirs: ByServer) -> ByServer:
        return {name: [one / other for one, other in zip(ours[name], theirs[name], strict=True)] for name in ours}

    small, large = counts[0], counts[-1]
    tables: dict[str, dict[str, ByServer]] = defaultdict(dict)
    for who, part in ("command", "command_s"), ("node", "node_s"):
        for title, count in results:
            tables[f"CPU time of the {who}, in seconds"][f"{title}, {count:,}"] = figures(title, count, part)
        for title in rows if small < large else ():
            growth = divide(figures(title, large, part), figures(title, small, part))
            tables[f"Its growth from {small:,} to {large:,}, for the {who}"][title] = growth
    for title, count in results:
        tables["Peak memory of the command, in MB"][f"{title}, {count:,}"] = figures(title, count, "command_peak_mb")
    for title, row in rows.items():
        if row.reference:
            ratio = divide(figures(title, large, "command_s"), figures(row.reference, large, "command_s"))
            tables[f"Ratios of the commands' CPU times, for {large:,}"][f"{title} / {row.reference}"] = ratio
    return tables


def main(arguments: Sequence[str] | None = None) -> None:
    options = parse_options(arguments)
    checkouts = {name: checkout for name, checkout in prepare_checkouts(options.peer).items() if checkout}
    for every_row, write_inputs, sizes in (
        (RECORD_ROWS, write_records, options.records),
        (TOPIC_ROWS, write_topics, options.topics),
        (LETTER_ROWS, write_letters, options.letters),
    ):
        if (rows := choose_rows(every_row, options.rows)) and (counts := sorted(set(sizes))):
            results = measure_sizes(rows, write_inputs, counts, checkouts, options.rounds)
            for title, table in build_tables(rows, counts, results).items():
                sys.stdout.write(f"\n{title}:\n\n{format_report(table)}\n")
            sys.stdout.flush()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    main()
