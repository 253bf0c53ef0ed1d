"""Generates the sections of README.md and docs/performance.md that show the results of `bench.run`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from bench.pages import PERFORMANCE, Section, wrap
from bench.results import Results, describe_conditions, median_and_spread, server_title, three_digits
from bench.row import Row
from bench.rows import ROWS, START
from bench.streams_row import STREAMS


def sections(results: Results) -> list[Section]:
    found = []
    for name, rows in ("streams", [STREAMS]), ("clients", [row for row in ROWS if row is not STREAMS]):
        if measured := [row for row in rows if row.name in results]:
            found.append(Section(PERFORMANCE, name, _table(results, measured)))
    if STREAMS.name in results:
        found.append(Section(Path("README.md"), "streams", _streams_sentence(results)))
    if START.name in results:
        found.append(Section(Path("README.md"), "start", wrap(_start_sentence(results))))
    return found


def _kafka(results: Results, rows: Sequence[Row]) -> str:
    return server_title("kafka", ({"kafka": results.conditions(row.name).kafka} for row in rows))


def _table(results: Results, rows: Sequence[Row]) -> str:
    lines = [f"| | unit | Barnabas | {_kafka(results, rows)} | ratio |", "|---|---|---:|---:|---:|"]
    for row in rows:
        for name in results.figures(row.name, "kafka"):
            ratio = _ratio(results, row, name)
            ours, theirs = (median_and_spread(results.rounds(row.name, each, name)) for each in ("barnabas", "kafka"))
            title = name if row is STREAMS else f"{row.name}: {name}"
            lines.append(f"| {title} | {row.figures[name].unit} | {ours} | {theirs} | {ratio:.2f} |")
    return "\n".join(lines) + "\n\n" + wrap(describe_conditions([results.conditions(row.name) for row in rows]))


def _streams_sentence(results: Results) -> str:
    ratios = " and ".join(
        f"{_ratio(results, STREAMS, name):.2f} times the {name}"
        for name in results.figures(STREAMS.name, "kafka")
        if name in ("CPU time", "memory")
    )
    return (
        f"Under Kafka Streams, three nodes take [{ratios}](docs/performance.md#kafka-streams-with-exactly-once) of "
        f"{_kafka(results, [STREAMS])} (Python {results.conditions(STREAMS.name).python})."
    )


def _ratio(results: Results, row: Row, figure: str) -> float:
    return results.median(row.name, "barnabas", figure) / results.median(row.name, "kafka", figure)


def _start_sentence(results: Results) -> str:
    def start_and_memory(server: str) -> tuple[str, str]:
        start, memory = (three_digits(results.median(START.name, server, name)) for name in START.figures)
        return f"{start} ms", f"{memory} MB"

    start, memory = start_and_memory("barnabas")
    theirs = f"{_kafka(results, [START])}: {' and '.join(start_and_memory('kafka'))}"
    return f"It starts in {start} and idles at {memory} ({theirs}). See [performance](docs/performance.md)."
