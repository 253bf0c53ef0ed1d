"""The retention hold: settings that turn retention off on a node that does not know how long its records should be
kept. No I/O.

The hold is `log.retention.hours=-1` in the node's file, Kafka's own setting for "forever". So it is in force from the
first start, and older releases and Apache Kafka obey it. That key is the weakest of the three retention synonyms, so
any retention that is stored for a topic or the cluster, or added to the file, takes precedence. A second key,
`barnabas.retention.held`, only records that the operator did not choose this value.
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
    """Whether the retention hold is in force, so that the operator still has to choose a retention.

    `settings` are those in effect on a node.
    """
    if settings.get(RETENTION_MS) or settings.get(RETENTION_MINUTES):
        return False
    return settings.get(HELD) == "true" and settings.get(RETENTION_HOURS) == FOREVER


def choose_first_retention(
    settings: Mapping[str, str], chosen_ms: int | None, *, are_settings_known: bool
) -> Mapping[str, str]:
    """Returns the retention settings to add to the file of a node that gets existing data.

    If `chosen_ms` is given, it becomes the retention. Otherwise nothing is added if the data's original settings are
    known or the file already sets a retention. In all other cases retention is turned off (HOLD_SETTINGS).
    """
    if chosen_ms is not None:
        return {RETENTION_MS: str(chosen_ms)}
    if are_settings_known or any(settings.get(key) for key in (RETENTION_MS, RETENTION_MINUTES, RETENTION_HOURS)):
        return {}
    return HOLD_SETTINGS
