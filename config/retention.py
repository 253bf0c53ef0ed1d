"""States which topic settings can delete records, and whether new values keep less than old ones. No I/O.

The commands, the console, `apply` and the controller all decide by this rule. It compares settings only;
`admin/effects/` finds out whether a topic has records that a change would delete.

The local retention of a tiered topic is not listed, because it removes only segments that are in the object store.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from config.definition import ConfigValue, format_value

POLICY: Final = "cleanup.policy"
RETENTION_MS: Final = "retention.ms"
RETENTION_BYTES: Final = "retention.bytes"
TOMBSTONE_MS: Final = "delete.retention.ms"
COMPACTION_LAG_MS: Final = "min.compaction.lag.ms"
TIERED: Final = "remote.storage.enable"
UNCLEAN_ELECTION: Final = "unclean.leader.election.enable"
DELETE: Final = "delete"
COMPACT: Final = "compact"

LIMITS: Final = {RETENTION_MS: DELETE, RETENTION_BYTES: DELETE, TOMBSTONE_MS: COMPACT, COMPACTION_LAG_MS: COMPACT}
"""The settings that can delete records when they are lowered, each with the policy under which it takes effect."""
SWITCHES: Final = {TIERED: "false", UNCLEAN_ELECTION: "true"}
"""The boolean settings that can delete records when they are changed, each with its dangerous value."""
RETENTION_KEYS: Final = (POLICY, *LIMITS)
DELETING_KEYS: Final = (*RETENTION_KEYS, *SWITCHES)
"""All topic settings that can delete records."""
PAUSED: Final = "barnabas.retention.paused"
"""The broker setting that suspends retention for all topics. Removing it can delete records."""

type Values = Mapping[str, ConfigValue]
"""A topic's effective settings, parsed or as texts. A value that is missing or None is unknown."""


def find_reductions(before: Values, after: Values) -> list[str]:
    """Returns the settings by which a topic keeps less with the values `after` than with those `before`.

    A setting that `after` lacks is unchanged. One whose old value is unknown counts as a reduction. Raises ValueError
    if a limit is not a number.
    """
    return [key for key in DELETING_KEYS if key in after and is_reduction(key, before, after)]


def is_reduction(key: str, before: Values, after: Values) -> bool:
    """Whether the value of `key` in `after` can delete records that the settings `before` keep."""
    if key not in DELETING_KEYS:
        return False
    old, new = before.get(key), after[key]
    if old is None or new is None or before.get(POLICY) is None:
        return True
    if key == POLICY:
        return not parse_policies(new) <= parse_policies(old)
    if key in SWITCHES:
        dangerous = SWITCHES[key]
        return _normalize(new) == dangerous and _normalize(old) != dangerous
    policies = parse_policies(before[POLICY]) | parse_policies(after.get(POLICY))
    return parse_limit(new) < parse_limit(old) and LIMITS[key] in policies


def parse_limit(value: ConfigValue) -> float:
    """Returns a limit as a number that can be compared. A negative value means no limit, and gives infinity."""
    number = int(_normalize(value))
    return math.inf if number < 0 else number


def parse_policies(value: ConfigValue) -> set[str]:
    return {word.strip() for word in _normalize(value).split(",")} - {""}


def _normalize(value: ConfigValue) -> str:
    return (format_value(value) or "").strip().lower()
