"""Faults that leave the nodes of one host half working, and that end only after the cluster has coped with them."""

import math

from tests.faults.simulation.check_availability import AvailabilityCheck
from tests.faults.simulation.disk_faults import DiskFaults
from tests.faults.simulation.plan import CLIENTS_PORT, REPLICATION_PORT
from tests.support.hung_syncs import HungSyncs

SECOND_FAULT_CHANCE = 0.3


class LastingFaults(DiskFaults):
    async def _hang_syncs(self):
        return await self._strike_lastingly(self._hang_disk)

    async def _close_replication_port(self):
        return await self._strike_lastingly(lambda machine: self._close_port(machine, REPLICATION_PORT))

    async def _close_clients_port(self):
        return await self._strike_lastingly(lambda machine: self._close_port(machine, CLIENTS_PORT))

    async def _cut_off_from_nodes(self):
        return await self._strike_lastingly(self._cut_off)

    async def _lose_host(self):
        return await self._strike_lastingly(self._switch_off, may_end=True)

    def _hang_disk(self, machine):
        hung = [HungSyncs(each) for each in self._world.on_host_of(machine)]
        return lambda: [each.end() for each in hung]

    def _switch_off(self, machine):
        nodes = self._world.on_host_of(machine)
        for each in nodes:
            each.end(with_power=not self._world.plan.is_synced)
            self._restart_at[each.id] = math.inf
        return lambda: [self._restart_at.pop(each.id) for each in nodes]

    def _cut_off(self, machine):
        network = self._world.network
        for other in self._others(machine, with_clients=False):
            network.cut(machine.host, other, is_lasting=True)
            network.cut(other, machine.host, is_lasting=True)
        return network.heal

    def _close_port(self, machine, port):
        for each in self._world.on_host_of(machine):
            self._world.network.closed_ports.add((each.host, self._world.plan.port_of(each.id, port)))
        return self._world.network.heal

    async def _strike_lastingly(self, strike, *, may_end=False):
        """`strike` returns the function that ends its fault."""
        world, rng = self._world, self._rng
        self._heal()
        check = AvailabilityCheck(world)
        await check.await_health()
        machine = self._controller() if rng.random() < 0.4 else self._leader()
        if machine not in world.brokers:
            machine = rng.choice(world.brokers)
        world.say(f"it strikes {machine}")
        end = strike(machine)
        try:
            if rng.random() < SECOND_FAULT_CHANCE:
                await self._add_second_fault()
            else:
                await check.await_commits_without(machine, may_end=may_end)
            await world.sleep(rng.uniform(0, 3))
        finally:
            end()
        return str(machine)

    async def _add_second_fault(self):
        """It comes at about the time of the handover. Partitions may then stop, but must lose nothing."""
        await self._world.sleep(self._rng.uniform(7, 16))
        fault = self._rng.choice((self._kill, self._kill_leader, self._kill_controller, self._isolate, self._reset))
        self._world.say(f"second fault {fault.__name__} {fault()}")
        await self._world.sleep(self._rng.uniform(1, 8))
