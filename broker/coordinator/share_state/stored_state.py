"""The state of share partitions as stored in a shard's log, and the records that change that state.

A snapshot record has the whole state of one share partition. An update record adds to the last snapshot. A tombstone
with a snapshot's key deletes the share partition's state. Counterparts: ShareGroupOffset,
ShareCoordinatorRecordHelpers.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable
from typing import Any

import msgspec

from broker.coordinator.share_state.values import NO_COUNT, NO_START_OFFSET, SharePartitionKey, StateBatch
from protocol.coordinator.serde import CoordinatorRecord
from protocol.coordinator.share import ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue


class StoredState(msgspec.Struct, kw_only=True):
    snapshot_epoch: int = 0
    state_epoch: int = 0
    leader_epoch: int = 0
    start_offset: int = NO_START_OFFSET
    delivery_complete_count: int = NO_COUNT
    created_ms: int = 0
    written_ms: int = 0
    """When the last snapshot was written."""
    batches: list[StateBatch] = []
    """The offset ranges and their delivery states, from the last snapshot and all later updates. The ranges may
    overlap. They are merged only for a read or a new snapshot.
    """
    snapshot_offset: int = -1
    updates_count: int = 0

    def combined_batches(self) -> list[StateBatch]:
        return combine_batches(self.batches, self.start_offset)


class StoredStates(dict[SharePartitionKey, StoredState]):
    def replay(self, offset: int, record: CoordinatorRecord) -> None:
        recorded: Any = record.key
        key, value = SharePartitionKey(recorded.group_id, recorded.topic_id, recorded.partition), record.value
        if isinstance(value, ShareUpdateValue):
            self._replay_update(offset, key, value)
        elif isinstance(value, ShareSnapshotValue):
            self._replay_snapshot(offset, key, value)
        elif isinstance(recorded, ShareSnapshotKey):
            self.pop(key, None)

    def _replay_snapshot(self, offset: int, key: SharePartitionKey, value: ShareSnapshotValue) -> None:
        self[key] = StoredState(
            snapshot_epoch=value.snapshot_epoch,
            state_epoch=value.state_epoch,
            leader_epoch=value.leader_epoch,
            start_offset=value.start_offset,
            delivery_complete_count=value.delivery_complete_count,
            created_ms=value.create_timestamp,
            written_ms=value.write_timestamp,
            batches=batches_of(value.state_batches),
            snapshot_offset=offset,
        )

    def _replay_update(self, offset: int, key: SharePartitionKey, value: ShareUpdateValue) -> None:
        state = self.get(key)
        if state is None:  # Its snapshot was pruned, so a later snapshot or a tombstone follows.
            state = self[key] = StoredState(snapshot_epoch=value.snapshot_epoch, snapshot_offset=offset)
        if value.start_offset != NO_START_OFFSET:
            state.start_offset = value.start_offset
        state.leader_epoch = max(state.leader_epoch, value.leader_epoch)
        state.delivery_complete_count = value.delivery_complete_count
        state.batches += batches_of(value.state_batches)
        state.updates_count += 1


def batches_of(listed: Iterable[Any]) -> list[StateBatch]:
    """Converts the state batches of a record or message into `StateBatch` values."""
    return [
        StateBatch(each.first_offset, each.last_offset, each.delivery_state, each.delivery_count) for each in listed
    ]


def listed_as(kind: Any, batches: Iterable[StateBatch]) -> list[Any]:
    """Converts state batches into a list of `kind` structs, for a log record, a request or a response."""
    return [
        kind(first_offset=first, last_offset=last, delivery_state=state, delivery_count=count)
        for first, last, state, count in batches
    ]


def snapshot_record(key: SharePartitionKey, state: StoredState) -> CoordinatorRecord:
    value = ShareSnapshotValue(
        snapshot_epoch=state.snapshot_epoch,
        state_epoch=state.state_epoch,
        leader_epoch=state.leader_epoch,
        start_offset=state.start_offset,
        delivery_complete_count=state.delivery_complete_count,
        create_timestamp=state.created_ms,
        write_timestamp=state.written_ms,
        state_batches=listed_as(ShareSnapshotValue.StateBatch, state.combined_batches()),
    )
    return tombstone(key)._replace(value=value)


def update_record(key: SharePartitionKey, change: StoredState) -> CoordinatorRecord:
    value = ShareUpdateValue(
        snapshot_epoch=change.snapshot_epoch,
        leader_epoch=change.leader_epoch,
        start_offset=change.start_offset,
        delivery_complete_count=change.delivery_complete_count,
        state_batches=listed_as(ShareUpdateValue.StateBatch, change.combined_batches()),
    )
    recorded = ShareUpdateKey(group_id=key.group_id, topic_id=key.topic_id, partition=key.partition)
    return CoordinatorRecord(recorded, value, 0)


def tombstone(key: SharePartitionKey) -> CoordinatorRecord:
    recorded = ShareSnapshotKey(group_id=key.group_id, topic_id=key.topic_id, partition=key.partition)
    return CoordinatorRecord(recorded, None, 0)


def combine_batches(batches: Iterable[StateBatch], start_offset: int) -> list[StateBatch]:
    """Merges overlapping state batches into a sorted list of as few disjoint batches as possible.

    Offsets below `start_offset` are dropped.

    Where batches overlap, the higher delivery count wins. At equal counts, the higher delivery state code wins. So the
    order of the batches does not matter. Counterpart: PersisterStateBatchCombiner.
    """
    coming = sorted((each for each in batches if each.last_offset >= start_offset), reverse=True)
    begun: list[tuple[int, int, int]] = []  # a heap with the winner on top: -count, -state, last offset
    result: list[StateBatch] = []
    offset = start_offset
    while coming or begun:
        if not begun:
            offset = max(offset, coming[-1].first_offset)
        while coming and coming[-1].first_offset <= offset:
            batch = coming.pop()
            heapq.heappush(begun, (-batch.delivery_count, -batch.delivery_state, batch.last_offset))
        while begun and begun[0][2] < offset:
            heapq.heappop(begun)
        if begun:
            count, state, last_offset = begun[0]
            if coming:
                last_offset = min(last_offset, coming[-1].first_offset - 1)
            _append(result, StateBatch(offset, last_offset, -state, -count))
            offset = last_offset + 1
    return result


def _append(batches: list[StateBatch], batch: StateBatch) -> None:
    if batches and batches[-1].last_offset + 1 == batch.first_offset and batches[-1][2:] == batch[2:]:
        batches[-1] = batches[-1]._replace(last_offset=batch.last_offset)
    else:
        batches.append(batch)
