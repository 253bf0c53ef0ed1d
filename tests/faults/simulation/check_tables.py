"""Compacted topics: reading any replica to its end gives the same table, regardless of when each was cleaned."""

from __future__ import annotations

from typing import Final

from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchResponse
from protocol.records.record import Record
from storage.log import Log
from tests.faults.simulation.check import Check, replicas_of, running, whole_log
from tests.faults.simulation.stable_reads import stable_records
from tests.faults.simulation.tables import TABLE, written

COMPACTED: Final = frozenset({TABLE, GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC})


class TableCheck(Check):
    def finish(self) -> None:
        tables: dict[TopicPartition, dict[str, dict[bytes | None, bytes | None]]] = {}
        for machine, node in running(self.world.brokers):
            for replica in replicas_of(node):
                partition = replica.topic_partition
                if partition.topic not in COMPACTED:
                    continue
                records = committed_records(replica.log)
                tables.setdefault(partition, {})[str(machine)] = {each.key: each.value for each in records}
                if partition.topic == TABLE:
                    self._check_table(f"{partition} on {machine}", replica.log, records)
        for partition, by_machine in tables.items():
            self._compare(partition, by_machine)

    def _check_table(self, where: str, log: Log, records: list[Record]) -> None:
        history, partition = self.world.table_history, log.topic_partition.partition
        for wrong in history.wrongs(history.known(partition), written(records), {partition: log.log_end_offset}):
            self.violation(f"{where}: {wrong}")

    def _compare(self, partition: TopicPartition, by_machine: dict[str, dict[bytes | None, bytes | None]]) -> None:
        """A tombstone may be gone from one replica but not yet from another. If tombstones expire early, a replica that
        was offline may miss one and keep the deleted value."""
        keeps_deletions = partition.topic != TABLE or self.world.plan.keeps_deletions
        (first, wanted), *others = by_machine.items()
        for machine, table in others:
            for key in {*wanted, *table}:
                values = {wanted.get(key), table.get(key)}
                if len(values) > 1 and (keeps_deletions or None not in values):
                    self.violation(f"{first} and {machine} have other values of {key!r} in {partition}")


def committed_records(log: Log) -> list[Record]:
    """Returns the records that a read_committed consumer gets from this replica."""
    aborted = [
        FetchResponse.AbortedTransaction(producer_id=each.producer_id, first_offset=each.first_offset)
        for each in log.aborted_transactions(0, log.log_end_offset)
    ]
    answer = FetchResponse.PartitionData(
        last_stable_offset=log.log_end_offset, aborted_transactions=aborted, records=whole_log(log)
    )
    return stable_records(answer, log.log_start_offset)[0]
