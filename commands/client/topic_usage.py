"""The fields of `barnabas topic describe` that say who reads a topic, and when it was last used."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from admin.effects.readers import TIMEOUT_S, find_readers
from admin.effects.usage import Usage, list_usage
from admin.topic_activity import find_activity
from client.client import Client
from commands.terminal.rows import Column, Row

OUTAGE_TIMEOUT_S: Final = 1.0
"""How long to wait for the groups once a broker has failed to respond."""
USAGE_COLUMNS: Final = (Column("read_by"), Column("last_write"), Column("last_read"))


def read_usage_fields(client: Client, topics: Collection[str], silent: Collection[int]) -> dict[str, Row]:
    """Returns the fields of each topic. What cannot be found out is unknown, and fails nothing."""
    if not topics:
        return {}
    with client.timeout(OUTAGE_TIMEOUT_S if silent else TIMEOUT_S):
        readers = find_readers(client, topics, with_members=True)
    gaps = list(readers.describe_gaps())

    def list_fields(usage: Usage) -> Row:
        activity = usage.activity
        return {
            **usage.to_json(),
            "are_groups_known": readers.is_complete,
            "read_by": ". ".join([_name_groups(usage), *gaps]),
            "last_write": activity.describe_time(activity.last_written_ms),
            "last_read": activity.describe_time(activity.last_read_ms),
        }

    found = list_usage(readers, find_activity(client, topics, silent))
    return {topic: list_fields(usage) for topic, usage in found.items()}


def _name_groups(usage: Usage) -> str:
    names = [*usage.running]
    names += [f"{group} (stopped, or using assign())" for group in usage.others]
    names += [f"perhaps {group}" for group in usage.possible]
    return ", ".join(names) or "no group found (consumers without a group are not listed)"
