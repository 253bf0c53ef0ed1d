"""Planted bugs of the backup."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final
from unittest.mock import patch

from msgspec.structs import replace

from broker.backup.batches import check_batches
from broker.backup.check_jobs import CheckPoint
from broker.backup.expiry import Expiry
from broker.replication.replica_manager import ReplicaManager
from storage.backup.state import BackupState
from tests.faults.simulation.plan import BACKUP_PROPERTIES, COMBINED_PROPERTIES
from tests.faults.simulation.planted_damage import COMBINED
from tests.faults.simulation.planting import Bug

CHANGES: Final = {"properties": BACKUP_PROPERTIES, "transactors": 2, "faults": 5}
FREQUENT_POINTS: Final = {**BACKUP_PROPERTIES, "barnabas.backup.interval.ms": "200"}


def _no_pause() -> AbstractContextManager[Any]:
    return patch.object(ReplicaManager, "pause_high_watermarks", lambda self: None)


@contextmanager
def _compacted_range_alone() -> Iterator[None]:
    with (
        patch("broker.backup.jobs.check_batches", lambda *given: check_batches(*given)._replace(has_all_records=True)),
        patch("broker.backup.planning._needs_whole_log", lambda *_: False),
        patch("broker.backup.coordinator.Coordinator._optional_spans", _no_consolidation),
        patch.dict("tests.faults.simulation.world.DELETIONS_STAY_MS", {False: 500}),
    ):
        yield


async def _no_consolidation(*_: Any) -> Any:
    return {}


def _expired_within_the_window() -> AbstractContextManager[Any]:
    return patch.object(Expiry, "_window_start_ms", lambda expiry: expiry._context.point_clock.wall_ms())


def _live_objects_deleted() -> AbstractContextManager[Any]:
    live_keys = BackupState.live_keys
    return patch.object(BackupState, "live_keys", lambda state: live_keys(replace(state, partitions={})))


def _epochs_not_raised() -> AbstractContextManager[Any]:
    return patch("restore.planning.EPOCH_GAP", 1)


def _data_not_checked() -> AbstractContextManager[Any]:
    return patch.object(CheckPoint, "_check_data", lambda *_: None)


BACKUP_BUGS: Final = (
    Bug(
        "proven-without-data", "the backup counts as proven although nobody has looked at its records",
        _data_not_checked, ("damage_object", "lose_objects"),
        changes={
            **COMBINED, "is_backup_damage_lasting": True, "properties": {**COMBINED_PROPERTIES, **BACKUP_PROPERTIES},
        },
    ),
    Bug(
        "cut-without-pause", "brokers report their offsets one after another", _no_pause, ("slow_links",),
        changes={**CHANGES, "partitions": 3, "faults": 8, "properties": FREQUENT_POINTS},
    ),
    Bug(
        "compacted-range-alone", "a range that compaction has thinned out is added to older ones",
        _compacted_range_alone, ("store_outage",),
        changes={**CHANGES, "transactors": 0, "producers": 0, "tables": 2, "keeps_deletions": False, "calm_s": 9.0},
    ),
    Bug(
        "expired-within-the-window", "points expire as soon as a full one follows", _expired_within_the_window,
        ("reset",), changes=CHANGES,
    ),
    Bug(
        "live-objects-deleted", "expiry deletes old objects that retained points name", _live_objects_deleted,
        ("reset",), changes=CHANGES,
    ),
    Bug(
        "epochs-not-raised", "a restored cluster continues with the next leader epoch", _epochs_not_raised,
        ("kill_leader",), changes=CHANGES,
    ),
)  # fmt: skip
