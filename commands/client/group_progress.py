"""The output fields and table columns with which `group list` and `group describe` show time lag (how long records have
been waiting).
"""

from __future__ import annotations

from functools import partial
from typing import Final

from client.time_lag import age_text
from commands.terminal.rows import NOTHING, Column, Row
from protocol.extensions.group_lag import Age, GroupLag


def progress_fields(group: GroupLag | None, partition: str | None = None) -> Row:
    """Returns the output fields for the time lag of a group, or for its time lag in `partition`. All fields are None if
    the lag is unknown.
    """
    lag = None if group is None else group.total if partition is None else group.partitions.get(partition)
    row: dict[str, object] = {"progress": None if lag is None else lag.progress.value}
    for name in ("waited", "moved"):
        age: Age | None = None if lag is None else getattr(lag, name)
        row[f"{name}_ms"] = None if age is None else round(age.seconds * 1000)
        row[f"{name}_is_lower_bound"] = None if age is None else age.is_lower_bound
    return row


def _format_age(name: str, suffix: str, row: Row) -> str:
    age_ms = row[f"{name}_ms"]
    age = Age(age_ms / 1000, bool(row[f"{name}_is_lower_bound"])) if isinstance(age_ms, int) else None
    return age_text(age) + suffix if age and age.is_known else NOTHING


PROGRESS_COLUMNS: Final = (
    Column("progress", drop_order=7),
    Column("waited", of_row=partial(_format_age, "waited", ""), drop_order=6),
    Column("moved", of_row=partial(_format_age, "moved", " ago"), drop_order=2),
)
