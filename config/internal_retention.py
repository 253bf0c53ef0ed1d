"""States which settings let an internal topic lose current entries, such as a schema or a group's offset. No I/O.

An entry stays current however old it is, so these topics must not expire records. A compacted one keeps the latest
record of each key. In the others, the key does not identify an entry, so compaction would lose entries too.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from config.retention import (
    COMPACT,
    DELETE,
    POLICY,
    RETENTION_BYTES,
    RETENTION_MS,
    UNCLEAN_ELECTION,
    parse_limit,
    parse_policies,
)

_LIMITS: Final = (RETENTION_MS, RETENTION_BYTES)
GUARDED_KEYS: Final = (POLICY, *_LIMITS, UNCLEAN_ELECTION)


def list_keeping_settings(*, is_compacted: bool) -> dict[str, str]:
    """Returns the settings with which an internal topic keeps its entries, whatever the cluster's defaults are."""
    if is_compacted:
        return {POLICY: COMPACT}
    return {RETENTION_MS: "-1", RETENTION_BYTES: "-1", POLICY: DELETE}


def find_losing_changes(own: Mapping[str, str], changes: Mapping[str, str | None], *, is_compacted: bool) -> list[str]:
    """Returns the keys of `changes` by which an internal topic with the settings `own` can lose more entries.

    None resets a setting. An inherited policy or limit counts as unsafe, because a default can change.
    """
    after = {**own, **changes}
    policy = after.get(POLICY)
    may_expire = policy is None or DELETE in parse_policies(policy)
    has_limit = any(_read_limit(after.get(key)) < math.inf for key in _LIMITS)
    harmless_policies = parse_policies(own.get(POLICY))
    if is_compacted:
        harmless_policies.add(COMPACT)
    elif not has_limit:
        harmless_policies.add(DELETE)

    def is_losing(key: str, value: str | None) -> bool:
        if key == POLICY:
            return value is None or not parse_policies(value) <= harmless_policies
        if key == UNCLEAN_ELECTION:
            return value is not None and value.strip().lower() == "true"
        return may_expire and (value is None or _read_limit(value) < _read_limit(own.get(key)))

    changed = [key for key in GUARDED_KEYS if after.get(key) != own.get(key)]
    return [key for key in changed if is_losing(key, after[key])]


def _read_limit(text: str | None) -> float:
    """A value that is not a number limits nothing: a cluster rejects it, or keeps all records if it is stored."""
    try:
        return math.inf if text is None else parse_limit(text)
    except ValueError:
        return math.inf
