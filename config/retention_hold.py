"""Turns retention off if a node has existing records and does not know how long to keep them. No I/O.

This is called the *retention hold*. It consists of two lines in server.properties:

- `log.retention.hours=-1` is Kafka's own way to say "keep forever". It applies from the node's first start, and older
  releases and Apache Kafka obey it too.
- `barnabas.retention.held=true` only records that the operator did not choose this retention.

The hold uses `log.retention.hours` because that key has the lowest precedence of the three retention keys. So any
retention that the operator sets later overrides the hold, whether it is set for a topic, for the cluster or in
server.properties.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

HELD: Final = "barnabas.retention.held"
RETENTION_MS: Final = "log.retention.ms"
RETENTION_MINUTES: Final = "log.retention.minutes"
RETENTION_HOURS: Final = "log.retention.hours"
FOREVER: Final = "-1"
HOLD_SETTINGS: Final[Mapping[str, str]] = {RETENTION_HOURS: FOREVER, HELD: "true"}


def is_held(settings: Mapping[str, str]) -> bool:
    """Whether the retention hold is in effect: records are kept forever, because the operator has not chosen a
    retention yet.

    `settings` are the node's effective settings.
    """
    if settings.get(RETENTION_MS) or settings.get(RETENTION_MINUTES):
        return False
    return settings.get(HELD) == "true" and settings.get(RETENTION_HOURS) == FOREVER


def choose_first_retention(
    settings: Mapping[str, str], chosen_ms: int | None, *, are_settings_known: bool
) -> Mapping[str, str]:
    """Returns the retention settings to add to the server.properties of a node that starts with existing data.

    The first rule that applies decides:

    1. If the user has chosen a retention (`chosen_ms`), the result sets it.
    2. If `settings` already has a retention, the result is empty.
    3. If `are_settings_known` is true, the result is empty too. The flag means that the caller knows the original
       cluster's settings, for example from a backup.
    4. Otherwise the result turns retention off, so that no records are deleted by accident.
    """
    if chosen_ms is not None:
        return {RETENTION_MS: str(chosen_ms)}
    if are_settings_known or any(settings.get(key) for key in (RETENTION_MS, RETENTION_MINUTES, RETENTION_HOURS)):
        return {}
    return HOLD_SETTINGS
