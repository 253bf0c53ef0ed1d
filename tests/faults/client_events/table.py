"""Reads and writes kafka.md, the outcomes that were seen on Apache Kafka."""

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
    """Returns the sets of outcomes by event and auto-creation, and then by role and library."""
    text, table = FILE.read_text() if FILE.exists() else HEADER, {}
    assert text.startswith(HEADER), f"{FILE} is for another version or other libraries: delete it, and record it again"
    for line in text.removeprefix(HEADER).splitlines():
        event, auto_creation, role, *cells = line.strip("| ").split(" | ")
        for name, cell in zip(NAMES, cells, strict=True):
            table.setdefault((event, auto_creation), {})[role, name] = set(cell.split(" or "))
    return table


def record(event, auto_creation, outcomes):
    """Adds to the earlier runs, because races inside a library can give it more than one outcome."""
    table = read_table()
    for cell, outcome in outcomes.items():
        table.setdefault((event, auto_creation), {}).setdefault(cell, set()).add(outcome)
    events = [event for event, _ in table]
    lines = []
    for key in sorted(table, key=lambda key: (events.index(key[0]), key[1])):
        for role in dict.fromkeys(role for role, _ in table[key]):
            cells = (" or ".join(sorted(table[key][role, name], key=OUTCOMES.index)) for name in NAMES)
            lines.append(f"| {' | '.join((*key, role, *cells))} |\n")
    FILE.write_text(HEADER + "".join(lines))
