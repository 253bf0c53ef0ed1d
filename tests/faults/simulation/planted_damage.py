"""Planted bugs that destroy or skip records on missing evidence."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final
from unittest.mock import patch

from broker.coordinator.groups import group_shard, offset_requests
from protocol.ids import Uuid
from storage import rewrite
from storage.damage import load_damage
from storage.log import Log
from tests.faults.simulation.plan import COMBINED_PROPERTIES, COMBINED_SETTINGS
from tests.faults.simulation.planting import Bug

COMBINED: Final = {
    "is_combined": True, "partitions": 1, "producers": 1, "think_s": 0.8, "calm_s": 1.5, "faults": 4,
    "properties": COMBINED_PROPERTIES, "cluster_settings": COMBINED_SETTINGS,
}  # fmt: skip


def _lost_segments_overlooked() -> AbstractContextManager[Any]:
    return patch.object(load_damage.DamageSearch, "mark_lost_segments", lambda search, *_: search.lost.clear())


def _page_cache_trusted() -> AbstractContextManager[Any]:
    return patch.object(rewrite.RewrittenData, "rewrite_batches", lambda *_: None)


def _rewrite_trusted() -> AbstractContextManager[Any]:
    return patch.object(rewrite, "is_on_disk", lambda *_: True)


def _trims_too_far() -> AbstractContextManager[Any]:
    right = Log.advance_log_start_offset

    def wrong(log: Log, offset: int) -> bool:
        return right(log, min(offset + 1, log.high_watermark) if offset > log.log_start_offset else offset)

    return patch.object(Log, "advance_log_start_offset", wrong)


@contextmanager
def _offsets_belong_to_names() -> Iterator[None]:
    def wrong(stored: Uuid, topic_id: Uuid | None) -> bool:
        return True

    with patch.object(group_shard, "is_valid_for", wrong), patch.object(offset_requests, "is_valid_for", wrong):
        yield


DAMAGE_BUGS: Final = (
    Bug(
        "lost-segments-overlooked", "a log opens although one of its segments is gone", _lost_segments_overlooked,
        ("damage_file",), changes={**COMBINED, "faults": 10},
    ),
    Bug(
        "page-cache-trusted", "recovery does not write the unsynced end again", _page_cache_trusted, ("fail_sync",),
        changes={**COMBINED, "faults": 8},
    ),
    Bug(
        "rewrite-trusted", "recovery does not read the rewritten end back", _rewrite_trusted, ("fail_sync",),
        changes={**COMBINED, "faults": 8},
    ),
    Bug("trims-too-far", "DeleteRecords deletes one record too many", _trims_too_far, ("trim",), changes=COMBINED),
    Bug(
        "offsets-belong-to-names", "a committed offset applies to the next topic of the same name",
        _offsets_belong_to_names, ("recreate_topic",), changes=COMBINED,
    ),
)  # fmt: skip
