"""Planted bugs of tiered storage."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final
from unittest.mock import patch

from broker.replication import publisher
from broker.tiering import deletion
from broker.tiering.deletion import SegmentDeleter
from broker.tiering.follower_start import FollowerStarts
from broker.tiering.local_retention import LocalRetention
from broker.tiering.reading import RemoteLogReader
from broker.tiering.storage_manager import RemoteStorageManager
from storage.log import Log
from storage.remote.errors import StoreError
from storage.remote.partition_state import RemotePartition
from tests.faults.simulation.planting import Bug

TIERED: Final = {"is_tiered": True, "partitions": 1, "think_s": 0.05, "faults": 6}
WITH_SPARE_BROKER: Final = {**TIERED, "brokers": (1, 2, 3, 4), "faults": 10}
STORE: Final = ("store_faults", "store_outage")


@contextmanager
def _deleted_before_copy_finished() -> Iterator[None]:
    """Also removes the check of the stored copy, which alone would keep the segment."""
    right = RemotePartition.copied_end

    def wrong(partition: RemotePartition, offset: int, *arguments: Any) -> int:
        return max(
            [right(partition, offset, *arguments), *(each.end_offset + 1 for each in partition.copying.values())]
        )

    async def unchecked(_retention: LocalRetention, _replica: Any, due_end: int) -> tuple[int, None]:
        return due_end, None

    with patch.object(RemotePartition, "copied_end", wrong), patch.object(LocalRetention, "_check_copies", unchecked):
        yield


def _failed_upload_finished() -> AbstractContextManager[Any]:
    right = RemoteStorageManager.copy_segment

    async def wrong(*arguments: Any) -> bytes | None:
        try:
            return await right(*arguments)
        except StoreError:
            return None

    return patch.object(RemoteStorageManager, "copy_segment", wrong)


def _failed_copies_stay() -> AbstractContextManager[Any]:
    return patch.object(deletion, "failed_copies", lambda *_: ())


def _late_writes_not_awaited() -> AbstractContextManager[Any]:
    return patch.object(SegmentDeleter, "_failed_copy_delay_ms", 0)


def _deleted_topics_stay() -> AbstractContextManager[Any]:
    return patch.object(SegmentDeleter, "_is_topic_deleted", lambda *_: False)


@contextmanager
def _follower_forgets_epochs() -> Iterator[None]:
    """Also removes the repair from the remote segments, which would bring the epochs back."""
    right = FollowerStarts.remote_prefix

    async def wrong(*arguments: Any) -> Any:
        found = await right(*arguments)
        return found and found._replace(leader_epochs=())

    with (
        patch.object(FollowerStarts, "remote_prefix", wrong),
        patch.object(Log, "restore_leader_epochs", return_value=False),
    ):
        yield


def _remote_aborts_forgotten() -> AbstractContextManager[Any]:
    async def wrong(reader: RemoteLogReader, replica: Any, start_offset: int, upper_bound: int) -> Any:
        return replica.log.aborted_transactions(start_offset, upper_bound)

    return patch.object(RemoteLogReader, "_aborted", wrong)


def _remote_metadata_not_synced() -> AbstractContextManager[Any]:
    return patch.object(publisher, "effective_overrides", lambda topic, overrides: overrides)


TIERING_BUGS: Final = (
    Bug(
        "deleted-before-copy-finished", "a local segment is deleted once its copy has started",
        _deleted_before_copy_finished, STORE, changes=TIERED,
    ),
    Bug("failed-upload-finished", "a failed upload counts as finished", _failed_upload_finished, STORE, changes=TIERED),
    Bug("failed-copies-stay", "failed copies are never deleted", _failed_copies_stay, STORE, changes=TIERED),
    Bug(
        "late-writes-not-awaited", "a failed copy is deleted while its write may still land", _late_writes_not_awaited,
        ("store_faults",), changes=TIERED,
    ),
    Bug(
        "deleted-topics-stay", "the objects of a deleted topic stay", _deleted_topics_stay, STORE,
        changes={**TIERED, "recreators": 1},
    ),
    Bug(
        "follower-forgets-epochs", "a follower starts without the leader epochs of the remote part",
        _follower_forgets_epochs, ("reassign", "depose", "kill_leader"), changes=WITH_SPARE_BROKER,
    ),
    Bug(
        "remote-aborts-forgotten", "a remote read lists only the aborted transactions of local segments",
        _remote_aborts_forgotten, STORE, changes={**TIERED, "transactors": 2, "faults": 10},
    ),
    Bug(
        "remote-metadata-not-synced", "the record of a copy counts before it is on disk", _remote_metadata_not_synced,
        ("power_cut_all",), is_synced=True, changes=TIERED,
    ),
)  # fmt: skip
