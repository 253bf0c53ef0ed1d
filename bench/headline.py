"""Generates the sections of README.md and docs/performance.md that show the results of `bench.run`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from bench.generated_rows import GENERATED_ROWS, MEMORY, NOT_SYNCED, SYNCED
from bench.pages import PERFORMANCE, Section, wrap
from bench.results import Results, describe_conditions, median_and_spread, server_title, three_digits
from bench.row import Row
from bench.rows import ROWS, START
from bench.streams_row import STREAMS
from bench.tool_rows import PACED_P99, READ_RATE, TOOL_ROWS, WRITE_RATE

_WITH_OWN_TABLE = (*TOOL_ROWS, *GENERATED_ROWS)
_SIZES = ("one node", "three nodes")


class _Headline(NamedTuple):
    """A line of the README's table."""

    title: str
    row: Row
    figure: str

    def is_measured(self, results: Results) -> bool:
        return self.row.name in results and self.figure in results.figures(self.row.name, "kafka")


def sections(results: Results) -> list[Section]:
    found = []
    others = [row for row in ROWS if row is not STREAMS and row not in _WITH_OWN_TABLE]
    for name, rows in ("streams", [STREAMS]), ("clients", others), *((row.name, [row]) for row in _WITH_OWN_TABLE):
        if measured := [row for row in rows if row.name in results]:
            found.append(Section(PERFORMANCE, name, _table(results, measured)))
    if shown := [each for each in _list_headlines() if each.is_measured(results)]:
        found.append(Section(Path("README.md"), "comparison", _comparison(results, shown)))
    return found


def _list_headlines() -> Iterator[_Headline]:
    yield _Headline("start of an empty node", START, "start")
    yield _Headline("its idle memory (Kafka with 1 GB of heap)", START, "idle memory")
    for size, row in zip(_SIZES, TOOL_ROWS, strict=True):
        yield _Headline(f"{size} without TLS: writing", row, WRITE_RATE)
        yield _Headline(f"{size} without TLS: reading", row, READ_RATE)
    for size, row in zip(_SIZES, GENERATED_ROWS, strict=True):
        for mode in (SYNCED, NOT_SYNCED):
            yield _Headline(f"{size} from `init`, {mode}: writing", row, f"{mode}: {WRITE_RATE}")
            yield _Headline(f"{size} from `init`, {mode}: p99 latency", row, f"{mode}: {PACED_P99}")
        yield _Headline(f"{size} from `init`: memory (Kafka with a fixed heap)", row, MEMORY)
    yield _Headline("three nodes under Kafka Streams: CPU time", STREAMS, "CPU time")
    yield _Headline("their memory (Kafka with 512 MB of heap each)", STREAMS, "memory")


def _comparison(results: Results, headlines: Sequence[_Headline]) -> str:
    rows = [each.row for each in headlines]
    lines = [f"| | Barnabas | {_kafka(results, rows)} | ratio |", "|---|---:|---:|---:|"]
    for title, row, figure in headlines:
        unit = row.figures[figure].unit.partition(",")[0]
        ours, theirs = (three_digits(results.median(row.name, each, figure)) for each in ("barnabas", "kafka"))
        lines.append(f"| {title} | {ours} {unit} | {theirs} {unit} | {_ratio(results, row, figure):.2f} |")
    cores = " and ".join(sorted({str(results.conditions(row.name).cores) for row in rows}))
    note = (
        f"These are medians, with all nodes and clients on {cores} shared cores. Rates are from Kafka's own perf "
        "tools, with 1 KB records. [Performance](docs/performance.md) has the conditions, the ranges, and the cases "
        "in which Apache Kafka is faster."
    )
    return "\n".join(lines) + "\n\n" + wrap(note)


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
    return "\n".join(lines) + "\n\n" + wrap(describe_conditions([results.conditions(row.name) for row in rows]))


def _ratio(results: Results, row: Row, figure: str) -> float:
    return results.median(row.name, "barnabas", figure) / results.median(row.name, "kafka", figure)
