"""Operator actions: changing settings, trimming and re-creating a topic, rebalancing and decommissioning.

The moves come from the planner of `barnabas cluster rebalance` and `decommission`.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

from admin.balance.layout import Broker, Layout, LogDir, Moves, Partition
from admin.balance.planner import plan_decommission, plan_rebalance
from broker.metadata.image import ConfigResourceType
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, partition_for
from protocol.ids import TopicPartition
from protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from tests.faults.simulation.check import all_replicas_of, running
from tests.faults.simulation.clients import TOPIC, alter_configs_request
from tests.faults.simulation.faults import Faults
from tests.faults.simulation.machine import Machine
from tests.faults.simulation.resumer import RESUMING_GROUP

PATIENCE_S: Final = 12.0
CORDONED: Final = "cordoned.log.dirs"
MONTH_MS: Final = str(30 * 86_400_000)
TOPIC_SETTINGS: Final = (
    ("retention.ms", MONTH_MS), ("retention.ms", None), ("retention.bytes", "1000000000"), ("segment.ms", "1000"),
    ("local.retention.bytes", "20000"), ("local.retention.ms", "1000"), ("file.delete.delay.ms", "0"),
)  # fmt: skip
BROKER_SETTINGS: Final = (
    ("log.retention.ms", MONTH_MS), ("log.retention.bytes", "1000000000"), ("log.local.retention.ms", "1000"),
    ("num.replica.fetchers", "2"), ("log.cleaner.threads", "2"),
)  # fmt: skip
"""None of them allows a record to be deleted."""


class OperatorFaults(Faults):
    # Settings and records.

    def _change_settings(self) -> str | None:
        broker = str(self._rng.choice(self._world.brokers).id)
        kind, name, settings = self._rng.choice(
            (
                (ConfigResourceType.TOPIC, TOPIC, TOPIC_SETTINGS),
                (ConfigResourceType.BROKER, broker, BROKER_SETTINGS),
                (ConfigResourceType.BROKER, "", BROKER_SETTINGS),
            )
        )
        key, value = self._rng.choice(settings)
        self._alter(kind, name, key, value)
        return f"{key}={value} of {name or 'all brokers'}"

    def _alter(self, kind: int, name: str, key: str, value: str | None) -> None:
        request = alter_configs_request(kind, name, {key: value})
        hosts = [each.host for each in self._world.brokers]
        host = self._machine(int(name)).host if name.isdigit() else self._rng.choice(hosts)
        self._ask(lambda admin: admin.ask(host, request, IncrementalAlterConfigsResponse))

    async def _trim(self) -> str | None:
        resumer = self._rng.choice(self._world.resumers)
        resumer.is_trim_due = True
        return "of its topic" if await self._wait_until(lambda: not resumer.is_trim_due) else None

    async def _recreate_topic(self) -> str | None:
        """Mostly the group's coordinator is cut off just before, so that no coordinator sees the deletion."""
        resumer, is_cut_off = self._rng.choice(self._world.resumers), self._rng.random() < 0.7
        index = partition_for(RESUMING_GROUP, self._world.partitions[GROUP_METADATA_TOPIC])

        def cut_off() -> None:
            if is_cut_off and (machine := self._leader((GROUP_METADATA_TOPIC, index))) is not None:
                others = self._others(machine, with_clients=False)
                pairs = [pair for other in others for pair in ((machine.host, other), (other, machine.host))]
                self._cut(pairs, 6.0, 4.0)

        resumer.before_deletion = cut_off
        if not await self._wait_until(lambda: resumer.before_deletion is None):
            resumer.before_deletion = None
            return None
        await self._world.sleep(3.0 * is_cut_off)
        return "without its coordinator" if is_cut_off else "with its coordinator"

    # Moves.

    async def _rebalance(self) -> str | None:
        if not await self._settle():
            return None
        moves = plan_rebalance(self._layout())
        await self._run_moves(moves)
        self._elect_preferred(None)
        return f"{len(moves)} moves"

    async def _decommission_broker(self) -> str | None:
        """It is emptied, stopped and unregistered. A new broker then takes its id."""
        plan = self._world.plan
        spare = [each for each in self._world.brokers if each.id not in plan.controllers]
        if not spare or len(plan.brokers) <= plan.replication_factor or not await self._settle():
            return None
        machine, layout = self._rng.choice(spare), self._layout()
        if any(len(each.replicas) == len(plan.brokers) for each in layout.partitions.values()):
            return None
        await self._run_moves(plan_decommission(layout, [machine.id]))
        if not await self._wait_until(lambda: not self._hosts_replicas(machine)):
            return f"{machine}, unfinished"
        await self._stop(machine, is_clean=True)
        if not self._hosts_replicas(machine):
            request = UnregisterBrokerRequest(broker_id=machine.id)
            self._ask(lambda admin: admin.ask_any(request, UnregisterBrokerResponse))
            await self._world.sleep(0.5)
            machine.replace_disk()
            self._world.raft_check.forget(machine.id)
        self._start(machine)
        return str(machine)

    async def _decommission_directory(self) -> str | None:
        """It is cordoned, emptied and taken out of log.dirs. The cordon is unset only after the restart."""
        machine = self._rng.choice(self._world.brokers)
        if len(machine.directories) < 2 or not await self._settle():
            return None
        *kept, path = machine.directories

        def is_empty() -> bool:
            directories = machine.node.directories if machine.node is not None and machine.is_started else None
            return directories is not None and all(each.log_dir != path for each in directories.logs.values())

        self._alter(ConfigResourceType.BROKER, str(machine.id), CORDONED, path)
        await self._run_moves(plan_decommission(self._layout(), [machine.id], path))
        if await self._wait_until(is_empty) and await self._settle() and is_empty():
            await self._stop(machine, is_clean=True)
            machine.directories = kept
            machine.reconfigure({"log.dirs": ",".join(kept)})
            self._start(machine)
            await self._settle()
            await self._world.sleep(1.0)
        self._alter(ConfigResourceType.BROKER, str(machine.id), CORDONED, None)
        return f"{path} of {machine}"

    def _layout(self) -> Layout:
        image = self._image()
        assert image is not None
        logs: dict[TopicPartition, dict[int, tuple[str, int]]] = {}
        for machine, node in running(self._world.brokers):
            for replica in all_replicas_of(node):
                logs.setdefault(replica.topic_partition, {})[machine.id] = replica.log.log_dir, replica.log.size_bytes
        partitions = {}
        for topic in image.topics.by_name.values():
            for index, each in topic.partitions.items():
                name = TopicPartition(topic.name, index)
                found = {broker: log for broker, log in logs.get(name, {}).items() if broker in each.replicas}
                size = max((size for _, size in found.values()), default=0)
                paths = {broker: path for broker, (path, _) in found.items()}
                partitions[name] = Partition(each.replicas, paths, size, each.leader)
        brokers = self._world.brokers
        return Layout(
            {each.id: Broker(None, dict.fromkeys(each.directories, LogDir(math.inf))) for each in brokers}, partitions
        )

    async def _run_moves(self, moves: Moves) -> None:
        for name, move in moves.items():
            for broker, path in move.directories.items():
                self._move_to_directory(self._machine(broker), name, path)
            if move.after != move.before:
                self._reassign_to(name, move.after)
        await self._world.sleep(0.5)

    def _hosts_replicas(self, machine: Machine) -> bool:
        image = self._image()
        return image is None or any(machine.id in each.replicas for _, _, each in image.topics.partitions())

    def _elect_preferred(self, partition: TopicPartition | None) -> None:
        topics = partition and [ElectLeadersRequest.TopicPartitions(topic=partition[0], partitions=[partition[1]])]
        request = ElectLeadersRequest(topic_partitions=topics, timeout_ms=2000)
        self._ask(lambda admin: admin.ask_any(request, ElectLeadersResponse))

    # The steps of longer procedures.

    async def _wait_until(self, condition: Callable[[], object], longest_s: float = PATIENCE_S) -> bool:
        deadline = self._world.loop.now + longest_s
        while not condition():
            if self._world.loop.now > deadline:
                return False
            await self._world.sleep(0.1)
        return True

    async def _settle(self) -> bool:
        """Ends the faults of the network and the disks, and waits until all replicas of all topics are in sync."""

        def is_settled() -> bool:
            image = self._image()
            if image is None or self._world.health.why_not_healthy():
                return False
            partitions = (each for _, _, each in image.topics.partitions())
            return all(set(each.isr) == set(each.replicas) and not each.removing_replicas for each in partitions)

        self._heal()
        await self._world.sleep(0.2)
        return await self._wait_until(is_settled)

    async def _stop(self, machine: Machine, *, is_clean: bool) -> None:
        """It stays down until `_start`."""
        self._restart_at[machine.id] = math.inf
        if is_clean and machine.is_started:
            machine.ask_to_stop()
            await self._wait_until(lambda: not machine.is_alive)
        machine.end(with_power=True)
        await self._world.sleep(0.01)  # The disk learns of the death a moment later.

    def _start(self, machine: Machine) -> None:
        del self._restart_at[machine.id]
        self._world.say(f"{machine} starts")
        machine.start()
