"""Estimates which of a partition's records a topic's settings delete. No I/O.

Clients cannot see segments, and retention deletes only whole ones. So a node may delete fewer records at first, and the
others together with the rest of their segment. It never deletes beyond a loss's `end_max`, until more records expire.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Final

from admin.effects.deletions import Cause, DeletedRange, Rule
from client.offsets import UNKNOWN
from config.retention import (
    COMPACT,
    COMPACTION_LAG_MS,
    DELETE,
    POLICY,
    RETENTION_BYTES,
    RETENTION_MS,
    TIERED,
    TOMBSTONE_MS,
    Values,
    find_reductions,
    parse_limit,
    parse_policies,
)
from protocol.constants import EARLIEST_LOCAL
from protocol.ids import TopicPartition

BATCH_BYTES: Final = "max.message.bytes"

LookUp = Callable[[Mapping[TopicPartition, int]], Mapping[TopicPartition, int]]
"""Finds the offset for each partition's timestamp, as ListOffsets does. It may leave partitions out."""


def list_retention_rules(values: Values) -> list[Rule]:
    """Returns the limits by age and size that are in force with these settings."""
    if DELETE not in parse_policies(values.get(POLICY)):
        return []
    limits = {Cause.AGE: values.get(RETENTION_MS, -1), Cause.SIZE: values.get(RETENTION_BYTES, -1)}
    largest = max(parse_limit(values.get(BATCH_BYTES) or -1), 1)
    return [
        Rule(cause, int(limit), int(limit // largest) if cause is Cause.SIZE else 0)
        for cause, each in limits.items()
        if (limit := parse_limit(each)) < math.inf
    ]


def list_new_rules(before: Values, after: Values) -> Iterator[Rule]:
    """Yields the rules by which the settings `after` delete records that those `before` keep."""
    reduced, policies = find_reductions(before, after), parse_policies(after[POLICY])
    added = policies - parse_policies(before.get(POLICY))
    for rule in list_retention_rules(after):
        if DELETE in added or (RETENTION_MS if rule.cause is Cause.AGE else RETENTION_BYTES) in reduced:
            yield rule
    if COMPACT in policies:
        lag_ms = parse_limit(after.get(COMPACTION_LAG_MS, 0))
        if (COMPACT in added or COMPACTION_LAG_MS in reduced) and lag_ms < math.inf:
            yield Rule(Cause.COMPACTION, int(lag_ms))
        elif TOMBSTONE_MS in reduced and (age_ms := max(lag_ms, parse_limit(after[TOMBSTONE_MS]))) < math.inf:
            yield Rule(Cause.TOMBSTONES, int(age_ms))
    if TIERED in reduced:
        yield Rule(Cause.REMOTE)


def estimate_losses(
    rules: Mapping[TopicPartition, Collection[Rule]],
    logs: Mapping[TopicPartition, range],
    sizes: Mapping[TopicPartition, int],
    look_up: LookUp,
    now_ms: int,
) -> list[DeletedRange]:
    """Applies each partition's rules to the offsets in `logs`. A partition without a size loses nothing by size."""
    losses = []
    for cause in Cause:
        # Where brokers have different defaults, the one that keeps least decides, as soon as it leads.
        chosen = {
            key: min(found)
            for key, log in sorted(logs.items())
            if log and (found := [each for each in rules[key] if each.cause is cause])
        }
        limits = {key: rule.limit for key, rule in chosen.items()}
        if cause is Cause.SIZE:
            ends = {key: _estimate_end(logs[key], sizes.get(key, 0), limit) for key, limit in limits.items()}
        elif cause is Cause.REMOTE:
            ends = dict(look_up(dict.fromkeys(limits, EARLIEST_LOCAL))) if limits else {}
        else:
            ends = _find_ends_by_age(limits, look_up, now_ms)
        for key, found_end in ends.items():
            log = logs[key]
            if (end := log.stop if found_end == UNKNOWN else min(found_end, log.stop)) > log.start:
                end_max = max(end, log.stop - chosen[key].kept_min) if cause is Cause.SIZE else end
                losses.append(DeletedRange(key, chosen[key], log.start, end, end_max))
    return losses


def _find_ends_by_age(
    limits_ms: Mapping[TopicPartition, int], look_up: LookUp, now_ms: int
) -> dict[TopicPartition, int]:
    """Finds the first record that is young enough, which keeps all later ones too, whatever their timestamps."""
    times = {key: now_ms - limit for key, limit in limits_ms.items() if 0 < limit < now_ms}
    return {key: UNKNOWN for key, limit in limits_ms.items() if limit == 0} | dict(look_up(times) if times else {})


def _estimate_end(log: range, size_bytes: int, limit_bytes: int) -> int:
    """Assumes records of equal size."""
    excess = max(size_bytes - limit_bytes, 0)
    return log.start + math.ceil((log.stop - log.start) * excess / max(size_bytes, 1))
