"""Reads and writes kafka.md, the outcomes that were seen on Apache Kafka."""

from collections import Counter
from pathlib import Path

from tests.faults.client_events.libraries import LIBRARIES
from tests.faults.client_events.outcomes import OUTCOMES
from tests.support.kafka_peer import VERSION

FILE = Path(__file__).with_name("kafka.md")
NAMES = [library.name for library in LIBRARIES]
HEADER = f"""\
# Client outcomes on Apache Kafka {VERSION}

`python -m tests.faults.client_events --kafka` writes this table, and [README.md](README.md) explains it.

| event | auto-creation | role | {" | ".join(NAMES)} |
{"|---" * (3 + len(NAMES))}|
"""


def read_table():
    """Returns the number of runs with each outcome, by event and auto-creation, and then by role and library."""
    text, table = FILE.read_text() if FILE.exists() else HEADER, {}
    assert text.startswith(HEADER), f"{FILE} is for another version or other libraries: delete it, and record it again"
    for line in text.removeprefix(HEADER).splitlines():
        event, auto_creation, role, *cells = line.strip("| ").split(" | ")
        for name, cell in zip(NAMES, cells, strict=True):
            table.setdefault((event, auto_creation), {})[role, name] = _parse_cell(cell)
    return table


def _parse_cell(text):
    parts = (each.removesuffix(")").partition(" (") for each in text.split(" or "))
    return Counter({outcome: int(runs or 1) for outcome, _, runs in parts})


def _format_cell(runs):
    if runs.total() == 1:
        return next(iter(runs))
    return " or ".join(f"{each} ({runs[each]})" for each in OUTCOMES if each in runs)


def record(event, auto_creation, outcomes):
    """Adds to the earlier runs, because races inside a library can give it more than one outcome."""
    table = read_table()
    for cell, outcome in outcomes.items():
        table.setdefault((event, auto_creation), {}).setdefault(cell, Counter())[outcome] += 1
    events = [event for event, _ in table]
    lines = []
    for key in sorted(table, key=lambda key: (events.index(key[0]), key[1])):
        for role in dict.fromkeys(role for role, _ in table[key]):
            cells = (_format_cell(table[key][role, name]) for name in NAMES)
            lines.append(f"| {' | '.join((*key, role, *cells))} |\n")
    FILE.write_text(HEADER + "".join(lines))
