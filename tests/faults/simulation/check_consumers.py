"""Consumers never see uncommitted records: every record that was read is in the final log, at the same offset.

The consumers themselves check that no response exceeds its high watermark, and that offsets have no gaps.
"""

from __future__ import annotations

from tests.faults.simulation.check import Check
from tests.faults.simulation.check_records import final_records


class ConsumerCheck(Check):
    def finish(self) -> None:
        logs = final_records(self.world)
        for (partition, offset), value in self.world.register.read.items():
            if logs[partition].get(offset) != value:
                self.violation(f"what was read at offset {offset} of {partition} is not there any more")
        for partition, records in logs.items():
            for consumer in self.world.consumers:
                if consumer.positions[partition] != max(records, default=-1) + 1:
                    self.violation(f"{consumer.name} has not read {partition} to its end")
