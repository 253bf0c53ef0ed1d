"""The faults of a run. They are chosen at random from the seed, one after the other, and may overlap.

Every fault is a method `_KIND`; it injects the fault and schedules its end. A fault that is a coroutine ends before the
next one strikes. Nodes that died, for any reason, are started again after a moment, as a supervisor would.
`operator_faults.py` and `damage_faults.py` add more kinds.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from functools import partial
from inspect import isawaitable
from typing import TYPE_CHECKING, Any, Final

from broker.metadata.image import ConfigResourceType, MetadataImage
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest as Reassignments
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsResponse
from protocol.messages.alter_replica_log_dirs import AlterReplicaLogDirsRequest as MoveRequest
from protocol.messages.alter_replica_log_dirs import AlterReplicaLogDirsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from protocol.messages.remove_raft_voter import RemoveRaftVoterRequest, RemoveRaftVoterResponse
from protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from tests.faults.simulation.clients import TOPIC, Client, alter_configs_request
from tests.faults.simulation.machine import Machine
from tests.faults.simulation.object_store import StoreFaults
from tests.faults.simulation.plan import (
    BACKLOG_FAULTS,
    BACKUP_FAULTS,
    COMBINED_FAULTS,
    DIRECTORY_FAULTS,
    ELECTION_FAULTS,
    LAST_REPLICA_FAULTS,
    LASTING_NODE_FAULTS,
    MACHINE_FAULTS,
    OBJECT_FAULTS,
    PIPELINING_FAULTS,
    QUIET_FAULTS,
    SECTOR_FAULTS,
    STORE_FAULTS,
    TIERING_FAULTS,
    UNRELIABLE_STORE_FAULTS,
    Plan,
)
from tests.faults.simulation.quiet_producers import PRICES

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

ALWAYS: Final = (
    "kill", "kill", "kill_leader", "kill_controller", "crash_at_step", "crash_at_step", "isolate", "isolate_leader",
    "one_way", "partial", "reset", "slow_links", "slow_disk", "full_disk", "roll", "reassign", "configure", "clock",
    "depose", "strand_leader", "partial_leader", "kill_coordinator", "isolate_coordinator",
)  # fmt: skip
WITH_DIRECTORIES: Final = ("move_directory", "move_directory")
WITH_VOTERS: Final = ("add_voter", "add_voter", "remove_voter")
WITH_POWER: Final = ("power_cut", "power_cut", "power_cut_leader", "power_cut_coordinator", "power_cut_all")
WITH_ELIGIBLE_LEADERS: Final = ("end_in_turn", "end_in_turn")
WITH_WORKERS: Final = ("depose_unheard",) * 4
HELP: Final = {
    "faults": ("kill", "isolate", "last_loses_power"),
    "last_loses_power": ("last_loses_power",),
    "leader changes": ("kill_leader", "isolate_leader", "depose", "move_back"),
    "bursts across leaders": ("hang_prices_leader",),
    "coordinator changes": ("kill_coordinator", "isolate_coordinator"),
}
"""The faults that cause each kind of event, for runs that have too few of them."""
ALL: Final = (
    *ALWAYS, *WITH_DIRECTORIES, *WITH_VOTERS, *WITH_POWER, *WITH_ELIGIBLE_LEADERS, *WITH_WORKERS, *LAST_REPLICA_FAULTS,
    *ELECTION_FAULTS, *BACKUP_FAULTS, *STORE_FAULTS, *COMBINED_FAULTS, *OBJECT_FAULTS, *TIERING_FAULTS,
    *DIRECTORY_FAULTS, *UNRELIABLE_STORE_FAULTS, *SECTOR_FAULTS, *LASTING_NODE_FAULTS, *BACKLOG_FAULTS, *QUIET_FAULTS,
    *PIPELINING_FAULTS, *MACHINE_FAULTS, "power_cut_host", "lose_host",
)  # fmt: skip
SUPERVISE_S: Final = 0.25
FAULTS_MAX: Final = 25
CALM_S_MAX: Final = 60.0
"""How long clients may run without faults at the end, if faults have kept them from writing enough."""


class Faults:
    def __init__(self, world: World) -> None:
        self._world = world
        self._rng = world.rng
        self._restart_at: dict[int, float] = {}
        self._is_over = False
        self._power_goes_at = 0.0
        self._with_new_disk: Machine | None = None
        """A broker that has not registered its new disk yet."""
        self._kinds = world.plan.kinds or _kinds(world.plan)

    async def run(self) -> None:
        plan = self._world.plan
        kinds = self._kinds
        self._supervise()
        await self._world.sleep(self._rng.uniform(0.5, 2))
        struck = 0
        while struck < plan.faults or (struck < FAULTS_MAX and self._kinds_that_help()):
            struck += 1
            kind = self._rng.choice(kinds if struck <= plan.faults else self._kinds_that_help())
            detail = getattr(self, f"_{kind}")()
            if isawaitable(detail):
                self._world.say(f"{kind} begins")
                detail = await detail
            if detail is not None:
                self._world.counts["faults"] += 1
                self._world.counts[kind] += 1
                self._world.say(f"fault {kind} {detail}")
            await self._world.sleep(self._rng.uniform(0.1, plan.calm_s))
        until = self._world.loop.now + CALM_S_MAX
        while self._world.lacks() and self._world.loop.now < until:
            await self._world.sleep(0.5)

    def _kinds_that_help(self) -> list[str]:
        """Returns the faults that cause the events still missing after the planned number of faults."""
        lacks = self._world.lacks()
        return [kind for name, kinds in HELP.items() if name in lacks for kind in kinds if kind in self._kinds]

    def end(self) -> None:
        self._is_over = True
        self._world.store.end_faults()
        self._heal()

    def _heal(self) -> None:
        """Ends the faults of the network and the disks."""
        self._world.network.heal()
        for machine in self._world.machines:
            machine.slowness.delay_s_max = machine.slowness.usual_s
            machine.disk.capacity_bytes = None
            machine.disk.crash_at_step = None if machine.is_alive else machine.disk.crash_at_step

    # The supervisor.

    def _supervise(self) -> None:
        loop = self._world.loop
        if self._with_new_disk is not None and self._with_new_disk.is_started:
            self._with_new_disk = None
        for machine in self._world.machines:
            if machine.is_alive:
                if self._restart_at.get(machine.id, 0.0) <= loop.now:
                    self._restart_at.pop(machine.id, None)
                if machine.disk.capacity_bytes is None and machine.has_failed_directory():
                    machine.ask_to_stop()  # as an operator does after freeing space
                continue
            at = self._restart_at.setdefault(machine.id, loop.now + self._rng.uniform(0.1, 4))
            is_held = self._with_new_disk not in (None, machine) and machine in self._world.brokers
            if loop.now >= at and not is_held:
                self._world.say(f"{machine} starts")
                machine.start()
        loop.at(loop.now + SUPERVISE_S, self._supervise)

    def _later(self, remedy: Callable[[], None], longest_s: float = 7.0, shortest_s: float = 0.5) -> None:
        self._world.loop.at(self._world.loop.now + self._rng.uniform(shortest_s, longest_s), remedy)

    # Choosing targets.

    def _one(self) -> Machine | None:
        alive = [machine for machine in self._world.machines if machine.is_alive]
        return self._rng.choice(alive) if alive else None

    def _partition(self) -> tuple[str, int]:
        """Returns a random partition of any permanent topic."""
        counts = self._world.partitions
        topic = self._rng.choice(list(counts))
        return topic, self._rng.randrange(counts[topic])

    def _leader(self, partition: tuple[str, int] | None = None) -> Machine | None:
        """Returns the leader of the partition, or of a random one."""
        topic, number = partition or self._partition()
        for machine in self._world.brokers:
            manager = getattr(getattr(machine.node, "broker", None), "replicas", None)
            replica = None if manager is None else manager.find(topic, number)
            if machine.is_alive and replica is not None and replica.state.is_leader:
                return machine
        return None

    def _coordinator(self) -> Machine | None:
        """Returns a transaction coordinator, or a share coordinator if there is a queue."""
        topic = SHARE_STATE_TOPIC if self._world.plan.workers else TRANSACTION_STATE_TOPIC
        return self._leader((topic, self._rng.randrange(self._world.partitions[topic])))

    def _controller(self) -> Machine | None:
        for machine in self._world.machines:
            raft = getattr(getattr(machine.node, "quorum", None), "raft", None)
            if machine.is_alive and raft is not None and raft.is_leader:
                return machine
        return None

    def _image(self) -> MetadataImage | None:
        """The active controller's, with the records that are not committed yet."""
        machine = self._controller()
        controller = None if machine is None or machine.node is None else machine.node.quorum.controller
        return controller.image if controller is not None and controller.is_active else None

    # Crashes and stops.

    def _end(self, machine: Machine | None, *, with_power: bool = True) -> str | None:
        if machine is None:
            return None
        machine.end(with_power=with_power)
        return str(machine)

    def _kill(self) -> str | None:
        return self._end(self._one())

    def _kill_host(self, *, with_power: bool = True) -> str | None:
        machine = self._rng.choice(self._world.machines)
        for each in self._world.on_host_of(machine):
            each.end(with_power=with_power)
        return machine.host

    def _power_cut_host(self) -> str | None:
        return self._kill_host(with_power=False)

    def _kill_leader(self) -> str | None:
        return self._end(self._leader())

    def _end_in_turn(self) -> str | None:
        """The brokers are stopped or killed one after the other, until none is left. They come back in any order."""
        machines = [each for each in self._world.brokers if each.is_alive]
        self._rng.shuffle(machines)

        def end(rest: list[Machine]) -> None:
            if rest and not self._is_over:
                self._restart_at[rest[0].id] = self._world.loop.now + self._rng.uniform(4, 9)
                if self._rng.random() < 0.7:
                    rest[0].ask_to_stop()
                else:
                    rest[0].end(with_power=True)
                self._later(lambda: end(rest[1:]), 2.0)

        end(machines)
        return ", ".join(map(str, machines))

    def _last_loses_power(self) -> str | None:
        """The brokers stop or are cut off one after the other. The last one loses its power, and with it records that
        it has acknowledged. It mostly comes back first. Eligible leader replicas survive one such loss at a time."""
        loop, rng = self._world.loop, self._rng
        if loop.now <= self._power_goes_at or self._world.health.why_not_healthy():
            return None
        machines = rng.sample(self._world.brokers, len(self._world.brokers))
        *others, last = machines
        at = loop.now
        for machine in others:
            loop.at(at, partial(self._withdraw, machine))
            at += rng.uniform(0.3, 3.5)
        self._power_goes_at = at
        self._restart_at[last.id] = at + rng.uniform(0.1, 2)
        loop.at(at, lambda: None if self._is_over else last.end(with_power=False))
        return ", ".join(map(str, machines))

    def _withdraw(self, machine: Machine) -> None:
        """The broker is away, without losing anything, until after the last one has lost its power."""
        if self._is_over:
            return
        back_at = self._power_goes_at + self._rng.uniform(1, 5)
        if self._rng.random() < 0.6:
            self._restart_at[machine.id] = back_at
            machine.ask_to_stop()
            return
        network = self._world.network
        for other in self._others(machine, with_clients=False):
            for pair in ((machine.host, other), (other, machine.host)):
                network.cut(*pair)
                self._world.loop.at(back_at, partial(network.restore_link, *pair))

    def _kill_controller(self) -> str | None:
        return self._end(self._controller())

    def _power_cut(self) -> str | None:
        return self._end(self._one(), with_power=False)

    def _power_cut_leader(self) -> str | None:
        return self._end(self._leader(), with_power=False)

    def _kill_coordinator(self) -> str | None:
        return self._end(self._coordinator())

    def _power_cut_coordinator(self) -> str | None:
        return self._end(self._coordinator(), with_power=False)

    def _power_cut_all(self) -> str | None:
        for machine in self._world.machines:
            if machine.is_alive:
                machine.end(with_power=False)
        return "everywhere"

    def _crash_at_step(self) -> str | None:
        machine = self._one()
        if machine is not None:
            machine.disk.crash_at_step = machine.disk.steps + self._rng.randint(1, 60)
        return None if machine is None else str(machine)

    def _roll(self) -> str | None:
        """One node after the other, each asked to stop."""

        def roll(machines: list[Machine]) -> None:
            if machines and not self._is_over:
                machines[0].ask_to_stop()
                self._later(lambda: roll(machines[1:]), 4.0)

        roll(list(self._world.machines))
        return "all"

    def _stop_all(self) -> str | None:
        for machine in self._world.machines:
            machine.ask_to_stop()
        return "all"

    # The backup.

    def _kill_first_broker(self) -> str | None:
        """It coordinates the backup."""
        return self._end(next((each for each in self._world.brokers if each.is_alive), None))

    def _store_outage(self) -> str | None:
        machine = self._rng.choice(self._world.brokers)
        host = self._rng.choice((None, machine.host))
        machine.store.begin_outage(self._rng.uniform(0.5, 7), host)
        return f"for {host or 'all'}"

    def _kill_store_process(self) -> str | None:
        machine = self._rng.choice(self._world.brokers)
        machine.store.kill_process(machine.host)
        return str(machine)

    # The network.

    def _cut(self, pairs: list[tuple[str, str]], longest_s: float = 7.0, shortest_s: float = 0.5) -> None:
        network = self._world.network
        for pair in pairs:
            network.cut(*pair)

        def end_fault() -> None:
            for pair in pairs:
                network.restore_link(*pair)

        self._later(end_fault, longest_s, shortest_s)

    def _others(self, machine: Machine, *, with_clients: bool) -> list[str]:
        hosts = [other.host for other in self._world.machines if other.host != machine.host]
        return hosts + ([client.life.host for client in self._world.clients] if with_clients else [])

    def _isolated(self, machine: Machine | None) -> str | None:
        if machine is None or len(self._world.machines) == 1:
            return None
        others = self._others(machine, with_clients=self._rng.random() < 0.5)
        self._cut([pair for other in others for pair in ((machine.host, other), (other, machine.host))])
        return f"{machine} from {len(others)}"

    def _isolate(self) -> str | None:
        return self._isolated(self._one())

    def _isolate_leader(self) -> str | None:
        return self._isolated(self._leader())

    def _isolate_coordinator(self) -> str | None:
        return self._isolated(self._coordinator())

    def _strand_leader(self) -> str | None:
        """Only clients can reach the leader, so the records that it appends must not survive."""
        machine = self._leader()
        if machine is None or len(self._world.machines) == 1:
            return None
        others = self._others(machine, with_clients=False)
        self._cut([pair for other in others for pair in ((machine.host, other), (other, machine.host))], 9.0)
        return str(machine)

    def _depose_unheard(self) -> str | None:
        """The leader of a queue loses the active controller for longer than its session. It still serves its workers,
        and its writes reach the share coordinator at once or when the link is back."""
        machine, controller = (
            self._leader((TOPIC, self._rng.randrange(self._world.plan.partitions))),
            self._controller(),
        )
        if machine is None or controller is None or len(self._world.machines) == 1:
            return None
        others = self._others(machine, with_clients=False) if machine is controller else [controller.host]
        self._cut([pair for other in others for pair in ((machine.host, other), (other, machine.host))], 9.0, 5.0)
        return f"{machine} from {len(others)}"

    def _partial_leader(self) -> str | None:
        """One node and the leader cannot reach each other, and soon the leader is gone."""
        machine = self._leader()
        if machine is None or len(self._world.machines) < 3:
            return None
        other = self._rng.choice([each for each in self._world.machines if each is not machine])
        self._cut([(machine.host, other.host), (other.host, machine.host)], 9.0)
        life = machine.life
        self._later(lambda: None if self._is_over or machine.life is not life else machine.end(with_power=True), 4.0)
        return f"{machine} and {other}"

    def _one_way(self) -> str | None:
        machine = self._one()
        if machine is None or len(self._world.machines) == 1:
            return None
        others = self._others(machine, with_clients=False)
        is_deaf = self._rng.random() < 0.5
        self._cut([(other, machine.host) if is_deaf else (machine.host, other) for other in others])
        return f"{machine} is {'deaf' if is_deaf else 'dumb'}"

    def _partial(self) -> str | None:
        if len(self._world.machines) < 3:
            return None
        one, other = self._rng.sample(self._world.machines, 2)
        self._cut([(one.host, other.host), (other.host, one.host)])
        return f"{one} and {other}"

    def _reset(self) -> str | None:
        network = self._world.network
        ends = list(network.ends)
        broken = self._rng.sample(ends, min(len(ends), self._rng.randint(1, 8)))
        for end in broken:
            network.reset(end)
        return f"{len(broken)} connections"

    def _slow_links(self) -> str | None:
        network = self._world.network
        machine = self._rng.choice(self._world.machines)
        # For clients, only the requests are delayed: brokers end their transactions meanwhile.
        is_of_clients = self._rng.random() < 0.5
        if is_of_clients:
            links = [(client.life.host, machine.host) for client in self._world.clients]
        else:
            links = [(machine.host, other) for other in self._others(machine, with_clients=True)]
        longest_s = self._rng.choice((0.05, 0.5, 3.0 if is_of_clients else 1.5))
        for link in links:
            network.slow[link] = longest_s

        def end_fault() -> None:
            for link in links:
                network.slow.pop(link, None)

        self._later(end_fault)
        return f"{'from clients to' if is_of_clients else 'from'} {machine}, up to {longest_s} s"

    # Disks and clocks.

    def _slow_disk(self) -> str | None:
        machine = self._rng.choice(self._world.machines)
        machine.slowness.delay_s_max = self._rng.choice((0.05, 0.5, 2.0))

        def end_fault() -> None:
            machine.slowness.delay_s_max = machine.slowness.usual_s

        self._later(end_fault)
        return f"{machine} {machine.slowness.delay_s_max}"

    def _full_disk(self) -> str | None:
        machine = self._rng.choice(self._world.machines)
        machine.disk.capacity_bytes = machine.disk.used_bytes() + self._rng.randrange(20_000)

        def end_fault() -> None:
            machine.disk.capacity_bytes = None

        self._later(end_fault)
        return str(machine)

    def _clock(self) -> str | None:
        machine = self._one()
        if machine is None or machine.life is None:
            return None
        machine.life.skew_ms += self._rng.randint(-60_000, 60_000)
        return f"{machine} by {machine.life.skew_ms} ms"

    # Operator actions.

    def _ask(self, work: Callable[[Client], Coroutine[Any, Any, object]]) -> None:
        admin, world = self._world.clients[0], self._world

        async def ask() -> None:
            answer = await work(admin)
            code = getattr(answer, "error_code", None)
            if code is not None:
                world.say(f"admin is told {type(answer).__name__} {ErrorCode(code).name}")
                world.counts[f"{type(answer).__name__} {ErrorCode(code).name}"] += 1

        world.loop.live(admin.life, ask())

    def _reassign(self) -> str | None:
        plan = self._world.plan
        size = min(len(plan.brokers), max(plan.min_insync, self._rng.choice((plan.replication_factor, 2, 3))))
        return self._reassign_to(self._partition(), self._rng.sample(plan.brokers, size))

    def _depose(self) -> str | None:
        """Reassigns a partition to nodes that do not include its leader."""
        plan = self._world.plan
        partition = self._partition()
        leader = self._leader(partition)
        others = [node for node in plan.brokers if leader is None or node != leader.id]
        if leader is None or len(others) < plan.min_insync:
            return None
        return self._reassign_to(partition, self._rng.sample(others, min(len(others), plan.replication_factor)))

    def _move_prices(self) -> str | None:
        plan = self._world.plan
        return self._reassign_to((PRICES, 0), self._rng.sample(plan.brokers, plan.replication_factor))

    def _move_prices_directory(self) -> str | None:
        leader = self._leader((PRICES, 0))
        return leader and self._move_to_directory(leader, (PRICES, 0), self._rng.choice(leader.directories))

    def _kill_prices_leader(self) -> str | None:
        if (leader := self._leader((PRICES, 0))) is None:
            return None
        leader.end(with_power=True)
        return str(leader)

    async def _hang_prices_leader(self) -> str | None:
        """The leader's machine answers nobody, and resets no connection, until another replica has taken over."""
        if (leader := self._leader((PRICES, 0))) is None:
            return None
        for other in self._others(leader, with_clients=True):
            self._world.network.cut(leader.host, other)
            self._world.network.cut(other, leader.host)
        await self._world.sleep(self._rng.uniform(6, 10))
        self._world.network.heal()
        return str(leader)

    def _reassign_freely(self) -> str | None:
        """To any number of replicas, also below min.insync.replicas, and whether or not a reassignment is running."""
        brokers = self._world.plan.brokers
        size = self._rng.randint(1, min(3, len(brokers)))
        return self._reassign_to(self._partition(), self._rng.sample(brokers, size))

    def _cancel_reassignment(self) -> str | None:
        """Starts a reassignment to brokers of which one is down, and cancels or replaces it."""
        brokers, partition = self._world.plan.brokers, self._partition()
        target = self._rng.sample(brokers, self._rng.randint(1, min(3, len(brokers))))
        replacement = self._rng.choice((None, None, self._rng.sample(brokers, 1), self._rng.sample(brokers, 2)))
        self._take_down(self._machine(target[0]), 3.0)
        self._unless_over(lambda: self._reassign_to(partition, replacement), 1.0, 4.0)
        return f"{self._reassign_to(partition, target)}, then to {replacement}"

    def _move_back(self) -> str | None:
        """Moves a partition away, stops its new brokers, and moves it back while they are down."""
        image, number = self._image(), self._rng.randrange(self._world.plan.partitions)
        if image is None:
            return None
        partition, old = (TOPIC, number), list(image.topics.by_name[TOPIC].partitions[number].replicas)
        others = [each for each in self._world.plan.brokers if each != old[0]]
        target = self._rng.sample(others, min(len(others), self._rng.choice((1, 1, 2))))

        def stop() -> None:
            for broker in target:
                self._take_down(self._machine(broker), 6.0)
            self._unless_over(lambda: self._reassign_to(partition, old), 1.0, 5.0)

        self._unless_over(stop, 1.0, 3.0)
        return f"{self._reassign_to(partition, target)}, and back to {old}"

    def _unregister(self) -> str | None:
        """The broker comes back all the same."""
        machine = self._rng.choice(self._world.brokers)
        request = UnregisterBrokerRequest(broker_id=machine.id)

        def unregister() -> None:
            if not machine.is_alive:
                self._ask(lambda admin: admin.ask_any(request, UnregisterBrokerResponse))

        self._take_down(machine, 8.0)
        self._unless_over(unregister, 1.0, 2.0)
        return str(machine)

    def _replace_disk(self) -> str | None:
        return self._lose_disk(self._rng.choice(self._world.brokers))

    def _last_loses_disk(self) -> str | None:
        """The brokers go one after the other, and the last one comes back first, with an empty disk."""
        *others, last = machines = self._rng.sample(self._world.brokers, len(self._world.brokers))
        for position, machine in enumerate(others):
            self._unless_over(partial(self._take_down, machine, 11.0), position, position + 0.5)
        self._unless_over(partial(self._lose_disk, last), len(others), len(others) + 1)
        return ", ".join(map(str, machines))

    def _lose_disk(self, machine: Machine) -> str:
        """The disk is replaced only if another broker has all records. Stopped brokers then wait for this one: a
        partition that last saw its records on the lost disk would rightly wait for an operator."""

        def replace() -> None:
            image, world = self._image(), self._world
            is_starting = any(each.is_alive and not each.is_started for each in world.brokers)
            if image is None or machine.is_alive or is_starting or self._with_new_disk is not None:
                return
            if image.cluster.is_active(machine.id):
                return
            hosted = [each for _, _, each in image.topics.partitions() if machine.id in each.replicas]
            if all({*each.isr, *each.elr} - {machine.id} for each in hosted):
                machine.replace_disk()
                world.raft_check.forget(machine.id)
                self._with_new_disk, self._restart_at[machine.id] = machine, world.loop.now
                world.counts["disks replaced"] += 1
                world.say(f"{machine} has an empty disk")

        self._take_down(machine, 5.0)
        self._unless_over(replace, 3.5, 4.5)
        return str(machine)

    def _take_down(self, machine: Machine, at_least_s: float) -> None:
        self._restart_at[machine.id] = self._world.loop.now + at_least_s + self._rng.uniform(0, 2)
        if self._rng.random() < 0.6:
            machine.ask_to_stop()
        else:
            machine.end(with_power=True)

    def _unless_over(self, step: Callable[[], Any], shortest_s: float, longest_s: float) -> None:
        self._later(lambda: None if self._is_over else step(), longest_s, shortest_s)

    def _reassign_to(self, partition: tuple[str, int], replicas: list[int] | None) -> str:
        part = Reassignments.ReassignablePartition(partition_index=partition[1], replicas=replicas)
        topic = Reassignments.ReassignableTopic(name=partition[0], partitions=[part])
        request = Reassignments(topics=[topic], timeout_ms=5000)
        self._ask(lambda admin: admin.ask_any(request, AlterPartitionReassignmentsResponse))
        return f"{partition} to {replicas}"

    def _move_directory(self) -> str | None:
        machine, partition = self._rng.choice(self._world.brokers), self._partition()
        return self._move_to_directory(machine, partition, self._rng.choice(machine.directories))

    def _move_to_directory(self, machine: Machine, topic_partition: tuple[str, int], directory: str) -> str:
        name, partition = topic_partition
        topic = MoveRequest.AlterReplicaLogDirTopic(name=name, partitions=[partition])
        request = MoveRequest(dirs=[MoveRequest.AlterReplicaLogDir(path=directory, topics=[topic])])
        self._ask(lambda admin: admin.ask(machine.host, request, AlterReplicaLogDirsResponse))
        return f"{name}-{partition} on {machine} to {directory}"

    def _voters(self) -> list[int]:
        """Returns the voters according to the quorum's leader."""
        leader = self._controller()
        quorum = None if leader is None or leader.node is None else leader.node.quorum.raft._quorum
        return [] if quorum is None else list(quorum.membership.voters.ids)

    def _remove_voter(self) -> str | None:
        voters = self._voters()
        if len(voters) < 2:
            return None
        voter = self._rng.choice(voters)
        directory_id = self._machine(voter).directory_id
        request = RemoveRaftVoterRequest(cluster_id=None, voter_id=voter, voter_directory_id=directory_id)
        self._ask(lambda admin: admin.ask_any(request, RemoveRaftVoterResponse))
        return str(voter)

    def _add_voter(self) -> str | None:
        voters = self._voters()
        others = [node for node in self._world.plan.controllers if node not in voters]
        if not voters or not others:
            return None
        machine = self._machine(self._rng.choice(others))
        listener = AddRaftVoterRequest.Listener(name="CONTROLLER", host=machine.host, port=9093)
        request = AddRaftVoterRequest(
            cluster_id=None,
            voter_id=machine.id,
            voter_directory_id=machine.directory_id,
            listeners=[listener],
            timeout_ms=5000,
        )
        self._ask(lambda admin: admin.ask_any(request, AddRaftVoterResponse))
        return str(machine.id)

    def _machine(self, node_id: int) -> Machine:
        return next(machine for machine in self._world.machines if machine.id == node_id)

    def _store_faults(self) -> str | None:
        rates = [self._rng.choice((0.02, 0.1)) for _ in range(3)]
        self._world.store.faults = StoreFaults(*rates, killed=0.01, latency_s=self._rng.choice((0.005, 0.05, 0.7)))
        return str(self._world.store.faults)

    def _configure(self) -> str | None:
        name, value = self._rng.choice(
            (
                ("segment.ms", "1000"),
                ("segment.ms", "30000"),
                ("index.interval.bytes", "100"),
                ("segment.jitter.ms", "10"),
            )
        )
        return self._set_topic_config(name, value)

    def _change_min_isr(self) -> str | None:
        return self._set_topic_config("min.insync.replicas", str(self._rng.randint(1, 3)))

    def _set_topic_config(self, name: str, value: str) -> str:
        topic, _ = self._partition()
        request = alter_configs_request(ConfigResourceType.TOPIC, topic, {name: value})
        self._ask(lambda admin: admin.ask_any(request, IncrementalAlterConfigsResponse))
        return f"{name}={value} of {topic}"


def _kinds(plan: Plan) -> tuple[str, ...]:
    # If tombstones expire early, the clocks of all nodes must agree.
    is_timely = bool(plan.tables) and not plan.keeps_deletions
    return (
        *(kind for kind in ALWAYS if kind != "clock" or not is_timely),
        *(WITH_DIRECTORIES if plan.directories > 1 else ()),
        *(WITH_VOTERS if plan.is_dynamic and len(plan.controllers) > 2 else ()),
        *(WITH_POWER if plan.is_synced else ()),
        *(WITH_ELIGIBLE_LEADERS if plan.has_eligible_leaders else ()),
        *(WITH_WORKERS if plan.workers else ()),
        *plan.more_kinds,
    )
