"""Without damage there is no hole and no repair, although the scrubbers run during all other faults."""

from tests.faults.simulation.check import Check, all_replicas_of, raft_of, running


class HoleCheck(Check):
    def watch(self):
        if self.world.disk_damage_times:
            return
        for machine, node in running(self.world.machines):
            if (raft := raft_of(node)) is not None and raft.lacks_own_records:
                self.violation(f"{machine} takes its metadata for damaged")
            if machine.is_started and machine in self.world.brokers:
                repairs = node.broker.repairs
                if repairs.repairs or repairs.holes or repairs.count_differences():
                    holes = [hole for each in all_replicas_of(node) for hole in each.log.holes]
                    self.violation(f"{machine} has found damage: {holes or node.broker.repair_history.content.repairs}")
