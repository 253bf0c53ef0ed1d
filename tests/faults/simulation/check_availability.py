"""Liveness during a fault: if only one host of a healthy cluster has it, every partition commits again meanwhile.
And while that node recovers, no record waits long for its commit."""

from broker.cluster.peer_probes import PEERS_MAX
from tests.faults.simulation.check import Check, all_replicas_of, running
from tests.faults.simulation.check_health import RECOVERY_S
from tests.faults.simulation.clients import TOPIC

COMMIT_AGAIN_S = 30.0
COMMIT_IN_RECOVERY_S = 1.0


class AvailabilityCheck(Check):
    async def await_health(self):
        await self._await(self._why_not_healthy, self.world.loop.now + RECOVERY_S, "before a fault")

    async def await_commits_without(self, faulty, *, may_end=False):
        world = self.world
        deadline, when = world.loop.now + COMMIT_AGAIN_S, f"{COMMIT_AGAIN_S} s into the fault of {faulty}"
        lives = [each.life for each in world.machines if not (may_end and each.host == faulty.host)]
        names = {each.topic_partition for _, node in running(world.brokers) for each in all_replicas_of(node)}
        ends = {}

        def why_not_committing():
            leaders = self._find_leaders(faulty)
            for name in sorted(names):
                if name not in leaders:
                    return f"no other node leads {name} with enough replicas in sync"
            for name in sorted(names):
                # The producers pause only briefly, so their topic must commit a new record. Others may be idle.
                ends.setdefault(name, leaders[name].log.log_end_offset + (name.topic == TOPIC))
            behind = [str(name) for name, end in ends.items() if leaders[name].log.high_watermark < end]
            return f"{', '.join(behind)} did not commit" if behind else ""

        await self._await(why_not_committing, deadline, when)
        if any(each.is_dead for each in lives):
            self.violation(f"a process has ended during the fault of {faulty}")
        world.counts["recoveries during a fault"] += 1

    async def await_recovery_of(self, returning):
        world = self.world
        began_s = world.loop.now
        oldest = {}  # By replica and leader epoch: an end offset that is not committed yet, and when it was seen.

        def why_not_recovered():
            for name, replica in self._find_leaders(returning).items():
                key, log = (replica, replica.state.leader_epoch), replica.log
                if key not in oldest or log.high_watermark >= oldest[key][0]:
                    oldest[key] = log.log_end_offset, world.loop.now
                elif (waited_s := world.loop.now - oldest[key][1]) > COMMIT_IN_RECOVERY_S:
                    self.violation(
                        f"{name} has not committed for {waited_s:.1f} s while {returning} recovers; "
                        f"the ISR is {replica.state.isr}"
                    )
            return world.health.why_not_healthy()

        await self._await(why_not_recovered, began_s + RECOVERY_S, f"{RECOVERY_S} s after the return of {returning}")
        world.counts["long recoveries"] += world.loop.now - began_s > 2 * COMMIT_IN_RECOVERY_S

    def _find_leaders(self, faulty):
        others = (node for machine, node in running(self.world.brokers) if machine.host != faulty.host)
        replicas = (each for node in others for each in all_replicas_of(node))
        return {
            each.topic_partition: each for each in replicas if each.state.is_leader and each.state.has_enough_in_sync
        }

    def _why_not_healthy(self):
        if reason := self.world.health.why_not_healthy():
            return reason
        hosts = {each.host for each in self.world.brokers}
        for machine, node in running(self.world.brokers):
            listeners = node.health.status().report.listeners
            reached = {each.host for each in listeners}
            if len(reached) < min(len(hosts) - 1, PEERS_MAX) or any(each.failing_ms is not None for each in listeners):
                return f"{machine} has not reached all listeners: {listeners}"
        return ""

    async def _await(self, why_not, deadline, when):
        while reason := why_not():
            if self.world.loop.now > deadline:
                self.violation(f"{when}: {reason}")
            await self.world.sleep(0.2)  # It ends the run after a violation.
