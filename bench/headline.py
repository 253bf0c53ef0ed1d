"""Generates the README's table, and those of `bench.run` in docs/reference/performance.md and bench/RESULTS.md."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import NamedTuple

from bench.comparison import BARNABAS, KAFKA
from bench.generated_rows import GENERATED_ROWS
from bench.pages import FURTHER_RESULTS, NOT_MEASURED, PERFORMANCE, Section, wrap
from bench.results import Conditions, Results, describe_conditions, median_and_spread, server_title, three_digits
from bench.row import Row
from bench.rows import ROWS, START
from bench.streams_row import STREAMS
from bench.synced_writes.loads import BULK_RATE, MEDIAN
from bench.synced_writes.measure import CPU
from bench.synced_writes.page import DATA as SYNCED_DATA
from bench.synced_writes.rows import select_rows
from bench.tool_rows import READ_RATE, TOOL_ROWS

_README = Path("README.md")
_WITH_OWN_TABLE = (*TOOL_ROWS, *GENERATED_ROWS)


class _Headline(NamedTuple):
    """A line of the README's table."""

    title: str
    unit: str
    row: str
    figure: str


def _synced_title(name: str) -> str:
    (row,) = select_rows([name])
    return row.title


_SMALL_WRITES = _synced_title("small-100")
# A release measures these again, so they come from rows that take only minutes.
_HEADLINES = (
    _Headline("start of an empty node", "ms", START.name, "start"),
    _Headline("its memory", "MB", START.name, "idle memory"),
    _Headline("one fast consumer", "records/s", TOOL_ROWS[0].name, READ_RATE),
    _Headline("one fast producer, 1 partition, local disk", "MB/s", _synced_title("plain-bulk-1"), BULK_RATE),
    _Headline("one fast producer, 100 partitions", "MB/s", _synced_title("bulk-100"), BULK_RATE),
    _Headline("small writes to 100 partitions: wait", "ms", _SMALL_WRITES, MEDIAN),
    _Headline("their CPU time per record", "µs", _SMALL_WRITES, CPU),
)


def sections(results: Results) -> list[Section]:
    found = []
    others = [row for row in ROWS if row is not STREAMS and row not in _WITH_OWN_TABLE]
    for name, rows in ("streams", [STREAMS]), ("clients", others), *((row.name, [row]) for row in _WITH_OWN_TABLE):
        if measured := [row for row in rows if row.name in results]:
            table = _table(results, measured)
            conditions = describe_conditions([results.conditions(row.name) for row in measured])
            if name in ("clients", TOOL_ROWS[0].name):
                found.append(Section(PERFORMANCE, name, table, conditions))
            else:
                found.append(Section(FURTHER_RESULTS, name, f"{table}\n\n{wrap(conditions)}"))
    return [*found, comparison(results, Results(SYNCED_DATA))]


def write_readme() -> None:
    """Also writes the manual's copy of the README's rows for synced writes."""
    synced = Results(SYNCED_DATA)
    comparison(Results(), synced).write()
    synced_comparison(synced).write()


def _format_headlines(sources: Sequence[Results]) -> tuple[str, list[Conditions]]:
    """Returns a table of the headline figures that these sources have, and the conditions of each."""
    lines, conditions = [], []
    for title, unit, row, figure in _HEADLINES:
        stored = next((each for each in sources if row in each), None)
        if stored is not None and figure in stored.figures(row, KAFKA):
            ours, theirs = (stored.median(row, server, figure) for server in (BARNABAS, KAFKA))
            lines.append(
                f"| {title} | {three_digits(ours)} {unit} | {three_digits(theirs)} {unit} | {ours / theirs:.2f} |"
            )
            conditions.append(stored.conditions(row))
    kafka = server_title("kafka", map(asdict, conditions))
    return "\n".join((f"| | Barnabas | {kafka} | ratio |", "|---|---:|---:|---:|", *lines)), conditions


def synced_comparison(synced: Results) -> Section:
    table, conditions = _format_headlines([synced])
    return Section(PERFORMANCE, "defaults", table, describe_conditions(conditions))


def comparison(*sources: Results) -> Section:
    """Returns the README's table, with the headline figures that have been measured."""
    table, conditions = _format_headlines(sources)
    if not conditions:
        return Section(_README, "comparison", NOT_MEASURED)
    cores = " and ".join(sorted({str(each.cores) for each in conditions}))
    pythons = " and ".join(sorted({each.python.split()[0] for each in conditions}))
    note = (
        f"These are medians for one node with {cores} cores and Python {pythons}. With both at their defaults, Apache "
        "Kafka does not sync. The 100 partitions are on a simulated cloud volume, and the small "
        "writes are 5,000 records per second. Kafka has a heap of 1 GB. [Performance](docs/reference/performance.md) "
        "has more loads, and says where Apache Kafka or a native broker wins."
    )
    return Section(_README, "comparison", f"{table}\n\n{wrap(note)}")


def _kafka(results: Results, rows: Sequence[Row]) -> str:
    return server_title("kafka", ({"kafka": results.conditions(row.name).kafka} for row in rows))


def _table(results: Results, rows: Sequence[Row]) -> str:
    lines = [f"| | unit | Barnabas | {_kafka(results, rows)} | ratio |", "|---|---|---:|---:|---:|"]
    for row in rows:
        for name in results.figures(row.name, "kafka"):
            ratio = _ratio(results, row, name)
            ours, theirs = (median_and_spread(results.rounds(row.name, each, name)) for each in ("barnabas", "kafka"))
            title = name if row is STREAMS or row in _WITH_OWN_TABLE else f"{row.name}: {name}"
            lines.append(f"| {title} | {row.figures[name].unit} | {ours} | {theirs} | {ratio:.2f} |")
    return "\n".join(lines)


def _ratio(results: Results, row: Row, figure: str) -> float:
    return results.median(row.name, "barnabas", figure) / results.median(row.name, "kafka", figure)
