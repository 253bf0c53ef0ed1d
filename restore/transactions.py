"""Ends the transactions that were open at the backup point.

The restore commits each transaction in the state PREPARE_COMMIT. All records of such a transaction were acknowledged
before it reached that state, so the backup point has them. The restore aborts every other open transaction.

A producer of the original cluster may still be running, and may try to commit its open transaction in the restored
cluster. But the backup has only the first part of that transaction. To make such a commit fail, the restore also
removes all transactional ids.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from broker.coordinator.transactions.transaction import EPOCH_MAX, TransactionState
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from protocol.coordinator.serde import TRANSACTION_RECORDS
from protocol.coordinator.transaction import TransactionLogValue
from protocol.ids import TopicPartition
from protocol.records.record import Record
from restore.damage import Losses
from restore.plan import PreparedCommit
from storage.producer_entry import ProducerStateEntry


class Marker(NamedTuple):
    producer_id: int
    producer_epoch: int
    is_commit: bool


def latest_values(records: Iterable[Record]) -> dict[bytes, bytes]:
    """Returns the latest value of each key, leaving out deleted keys.

    The records may come in any order, and from several partitions, provided that no key occurs in two partitions.
    """
    latest: dict[bytes, tuple[int, bytes | None]] = {}
    for record in records:
        if record.key is not None and record.offset > latest.get(record.key, (-1, None))[0]:
            latest[record.key] = record.offset, record.value
    return {key: value for key, (_, value) in latest.items() if value is not None}


def prepared_commits(records: Iterable[tuple[int, Record]], losses: Losses) -> tuple[PreparedCommit, ...]:
    """Returns the transactions that a restore must commit, because their last state is PREPARE_COMMIT.

    `records` has (partition, record) for each record of `__transaction_state`. Raises DecodeError for an invalid
    record.
    """
    latest: dict[bytes, tuple[int, Record]] = {}
    for partition, record in records:
        if record.key is not None and (record.key not in latest or record.offset > latest[record.key][1].offset):
            latest[record.key] = partition, record
    # A decision in front of lost records may be that of an earlier transaction than the open one.
    lost_ends = {each.partition: each.end_offset for each in losses if each.topic == TRANSACTION_STATE_TOPIC}
    commits = []
    for key, (partition, record) in sorted(latest.items()):
        data = record.value
        if data is None or record.offset < lost_ends.get(partition, 0):
            continue
        value = TRANSACTION_RECORDS.decode(key, data).value
        assert isinstance(value, TransactionLogValue)
        if value.transaction_status == TransactionState.PREPARE_COMMIT:
            partitions = {each.topic: each.partition_ids for each in value.transaction_partitions or ()}
            commits.append(PreparedCommit(value.producer_id, value.producer_epoch, partitions))
    return tuple(commits)


def missing_markers(
    name: TopicPartition, producers: Iterable[ProducerStateEntry], commits: Iterable[PreparedCommit]
) -> Iterator[Marker]:
    """Yields the commit or abort marker that the restore must append for each open transaction of a partition."""
    epochs = {
        commit.producer_id: commit.producer_epoch
        for commit in commits
        if name.partition in commit.partitions.get(name.topic, ())
    }
    for producer in sorted(producers, key=lambda each: each.producer_id):
        if producer.current_txn_first_offset is None:
            continue
        committed_epoch = epochs.get(producer.producer_id, -1)
        if committed_epoch >= producer.producer_epoch:
            yield Marker(producer.producer_id, committed_epoch, is_commit=True)
        else:
            yield Marker(producer.producer_id, min(producer.producer_epoch + 1, EPOCH_MAX), is_commit=False)
