"""The table in the manual."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from bench.pages import NOT_MEASURED, ROOT, Section
from bench.results import Results, describe_conditions, median_and_spread

DATA: Final = ROOT / "bench/distance.json"
PAGE: Final = Path("docs/run/distance.md")
NAME: Final = "distance"
COLUMNS: Final = {
    "tcp": "one TCP connection",
    "barnabas": "Barnabas",
    "kafka": "Apache Kafka {}",
    "kafka-tuned": "Kafka, with its socket buffers at -1",
}


def section(results: Results) -> Section:
    if NAME not in results:
        return Section(PAGE, NAME, NOT_MEASURED)
    measured, conditions = results.measured(NAME), results.conditions(NAME)
    titles = " | ".join(COLUMNS[each].format(conditions.kafka) for each in measured)
    lines = [f"| | {titles} |", "|---|" + "---:|" * len(measured)]
    for figure in max(measured.values(), key=len):
        cells = (median_and_spread(each[figure]) if figure in each else "" for each in measured.values())
        lines.append(f"| {figure} | {' | '.join(cells)} |")
    return Section(PAGE, NAME, "\n".join(lines), describe_conditions([conditions]))
