"""Planted bugs of share groups, at the leaders and at the share coordinator."""

from __future__ import annotations

import math
from contextlib import AbstractContextManager
from typing import Any, Final
from unittest.mock import patch

from broker.coordinator.share_state.share_shard import LogPruner, ShareShard
from broker.coordinator.share_state.stored_state import StoredStates
from broker.coordinator.share_state.values import StateBatch, Write
from broker.sharing import acquisition
from broker.sharing.dead_letters import DeadLetterWriter
from broker.sharing.in_flight import InFlightRecords
from broker.sharing.runs import ARCHIVED
from tests.faults.simulation.planting import Bug

CHANGES: Final = {"workers": 3, "partitions": 1, "calm_s": 3.0, "faults": 6}
RARE_SNAPSHOTS: Final = {
    "share.coordinator.snapshot.update.records.per.snapshot": "500",
    "share.coordinator.cold.partition.snapshot.interval.ms": "600000",
    "share.coordinator.state.topic.prune.interval.ms": "300",
}
DEATHS: Final = ("kill_coordinator", "kill_leader", "kill")


def _locks_end_together() -> AbstractContextManager[Any]:
    right = InFlightRecords.expire
    return patch.object(InFlightRecords, "expire", lambda records, settings, now_s: right(records, settings, math.inf))


def _holes_count_as_done() -> AbstractContextManager[Any]:
    right = InFlightRecords.__init__

    def wrong(records: InFlightRecords, start_offset: int, stored: list[StateBatch], counters: Any) -> None:
        end = [StateBatch(start_offset, stored[-1].last_offset, ARCHIVED, 1)] if stored else []
        right(records, start_offset, end, counters)

    return patch.object(InFlightRecords, "__init__", wrong)


def _dead_letters_dropped() -> AbstractContextManager[Any]:
    right = DeadLetterWriter._write_some

    async def wrong(writer: DeadLetterWriter, source: Any, letters: list[Any]) -> int:
        return await right(writer, source, letters) if letters[0].is_rejected else 1

    return patch.object(DeadLetterWriter, "_write_some", wrong)


def _updates_forgotten() -> AbstractContextManager[Any]:
    right = StoredStates._replay_update

    def wrong(states: StoredStates, offset: int, key: Any, value: Any) -> None:
        right(states, offset, key, value)
        states[key].batches.clear()

    return patch.object(StoredStates, "_replay_update", wrong)


def _snapshots_pruned() -> AbstractContextManager[Any]:
    return patch.object(LogPruner, "_oldest_needed", lambda pruning: pruning.end_offset)


def _deposed_leaders_write() -> AbstractContextManager[Any]:
    right = ShareShard._write

    def wrong(shard: ShareShard, key: Any, call: Write, now_ms: int) -> Any:
        return right(shard, key, call._replace(leader_epoch=shard.states[key].leader_epoch), now_ms)

    return patch.object(ShareShard, "_write", wrong)


def _backoff_forgotten() -> AbstractContextManager[Any]:
    right = InFlightRecords.back_off

    def wrong(records: InFlightRecords, failed: list[Any], *rest: Any) -> None:
        right(records, [run for run in failed if run.member_id], *rest)

    return patch.object(InFlightRecords, "back_off", wrong)


def _delay_halved() -> AbstractContextManager[Any]:
    right = acquisition._postpone_young
    return patch.object(
        acquisition, "_postpone_young", lambda runs, batches, ms, *now: right(runs, batches, ms // 2, *now)
    )


QUEUE_BUGS: Final = (
    Bug(
        "backoff-forgotten", "a new leader ignores the backoff", _backoff_forgotten, DEATHS,
        changes={**CHANGES, "queue_settings": {"barnabas.share.backoff.ms": "15000"}},
    ),
    Bug(
        "delay-halved", "records are delivered at half of the delay", _delay_halved, ("reset",),
        changes={**CHANGES, "queue_settings": {"barnabas.share.delay.ms": "2000"}},
    ),
    Bug("locks-end-together", "the end of one lock ends all", _locks_end_together, ("reset",), changes=CHANGES),
    Bug(
        "holes-count-as-done", "a new leader skips open records before an acknowledged one", _holes_count_as_done,
        DEATHS, changes=CHANGES,
    ),
    Bug(
        "dead-letters-dropped", "a record over its delivery limit is dropped", _dead_letters_dropped, ("reset",),
        changes=CHANGES,
    ),
    Bug(
        "updates-forgotten", "the share coordinator keeps only start offsets", _updates_forgotten, DEATHS,
        changes=CHANGES,
    ),
    Bug(
        "snapshots-pruned", "the share coordinator deletes snapshots that it needs", _snapshots_pruned,
        ("kill_coordinator",), changes={**CHANGES, "properties": RARE_SNAPSHOTS},
    ),
    Bug(
        "deposed-leaders-write", "the share coordinator takes the writes of a deposed leader", _deposed_leaders_write,
        ("depose_unheard",), changes={**CHANGES, "calm_s": 8.0, "faults": 3},
    ),
)  # fmt: skip
