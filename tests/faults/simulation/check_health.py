"""Liveness: once faults have ended, every node serves, every replica is in sync, every producer gets its response, and
every consumer reads to the end."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from protocol.ids import TopicPartition
from tests.faults.simulation.check import TOPICS, Check, replicas_of, running
from tests.faults.simulation.check_tables import COMPACTED
from tests.faults.simulation.clients import TOPIC, Client, Consumer
from tests.faults.simulation.register import Violation
from tests.faults.simulation.stable_reads import StableReader

RECOVERY_S: Final = 90.0


class HealthCheck(Check):
    async def recover(self) -> None:
        world = self.world
        await self._until(self.why_not_healthy)
        await self._stop(world.writers)
        world.is_under_load = False
        await self._until(lambda: self._why_not_read(world.consumers))
        await self._stop((*world.copiers, *world.workers))
        for reader in world.rereaders:
            reader.read_once_more()
        await self._until(lambda: " ".join(each.name for each in world.rereaders if not each.has_restarted))
        await self._until(lambda: self._why_not_read(world.readers))
        await self._until(world.tiering_check.why_not_settled)
        await self._until(world.topic_check.why_not_gone)
        await self._until(self.why_not_healthy)
        await self._stop((*world.readers, *world.table_readers))
        if (backup := world.backup_check) is not None:
            await self._until(backup.why_not_current)
        if (proven := world.proven_check) is not None:
            await self._until(proven.why_not_proven)
        await self._until(self._why_not_replicated)
        world.say("healthy")

    def _why_not_replicated(self) -> str:
        """A coordinator also writes without any client, such as when a session times out."""
        logs = [each.log for _, node in running(self.world.brokers) for each in replicas_of(node)]
        compared = (each for each in logs if each.topic_partition.topic in COMPACTED)
        return " ".join(repr(each) for each in compared if each.high_watermark < each.log_end_offset)

    async def _stop(self, clients: Sequence[Client]) -> None:
        """Asks the clients to stop, and waits for them."""
        for client in clients:
            client.is_stopping = True
        running = self.world.running
        await self._until(lambda: " ".join(each.name for each in clients if not running[each].done()))

    async def _until(self, why_not: Callable[[], str]) -> None:
        deadline = self.world.loop.now + RECOVERY_S
        while reason := why_not():
            if self.world.loop.now > deadline:
                self.violation(f"not healthy {RECOVERY_S} s after the last fault: {reason}")
                raise Violation(reason)
            await self.world.sleep(0.2)

    def why_not_healthy(self) -> str:
        nodes = list(running(self.world.machines))
        if len(nodes) < len(self.world.machines):
            failures = [each for machine in self.world.machines for each in machine.start_failures[-1:]]
            return f"only {nodes} are up; {failures}"
        for machine, node in nodes:
            problem = "not started" if not machine.is_started else node.why_not_ready()
            if problem:
                return f"{machine}: {problem}"
            if node.quorum.raft.responsive_leader_id is None:
                return f"{machine} hears of no controller"
            topics = node.quorum.cache.image.topics.by_name
            if TOPIC not in topics:
                return f"{machine} does not know the topic"
            for name, topic in topics.items():
                for number, each in topic.partitions.items() if name in TOPICS else ():
                    if each.leader < 0 or set(each.isr) != set(each.replicas):
                        return f"{machine}: {name}-{number} has the leader {each.leader}, in sync {each.isr}"
        return ""

    def _why_not_read(self, readers: Sequence[Consumer | StableReader]) -> str:
        ends: dict[TopicPartition, set[int]] = {}
        for _, node in running(self.world.brokers):
            for replica in replicas_of(node):
                at = ends.setdefault(replica.topic_partition, set())
                at |= {replica.log.log_end_offset, replica.log.high_watermark}
        for reader in readers:
            for partition, position in reader.positions.items():
                found = ends.get(TopicPartition(reader.topic, partition), set())
                if found != {position}:
                    return (
                        f"{reader.name} is at {position} of {partition}, ends and high watermarks are {sorted(found)}"
                    )
        return ""
