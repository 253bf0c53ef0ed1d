"""Transactions as a read_committed consumer sees them: the ledger's history has no anomaly, and copies are exact."""

from __future__ import annotations

from collections.abc import Iterator

from tests.faults.simulation.check import Check
from tests.faults.simulation.check_records import final_records
from tests.faults.simulation.check_transactions import anomalies, curiosities
from tests.faults.simulation.check_transactions_copies import copies
from tests.faults.simulation.copiers import copy_of
from tests.faults.simulation.transaction_history import Op, Outcome, Poll, Read
from tests.faults.simulation.transactors import number_of

TOLD_OF_EACH = 3


class TransactionCheck(Check):
    def finish(self) -> None:
        ops = [*self.world.recorder.ops, *self._read_to_the_end()]
        for name, sentences in anomalies(ops).items():
            for sentence in sentences[:TOLD_OF_EACH]:
                self.violation(f"{name}: {sentence}")
        for name, sentences in curiosities(ops).items():
            self.world.counts[name] += len(sentences)

    def _read_to_the_end(self) -> Iterator[Op]:
        for reader in self.world.ledger_readers:
            process = self.world.recorder.new_process()
            for partition, records in reader.records.items():
                reads = tuple(Read(partition, record.offset, number_of(record.value)) for record in records)
                yield Op(process, Outcome.OK, (Poll(reads),))


class CopyCheck(Check):
    def finish(self) -> None:
        records = final_records(self.world)
        inputs = {partition: [copy_of(value) for value in found.values()] for partition, found in records.items()}
        for copier, reader in zip(self.world.copiers, self.world.copy_readers, strict=True):
            outputs = {
                partition: [bytes(each.value or b"") for each in found] for partition, found in reader.records.items()
            }
            for sentence in copies(inputs, outputs, copier.found):
                self.violation(sentence)
