"""Faults after which one node returns with a backlog, which it needs seconds to copy."""

from tests.faults.simulation.check_availability import AvailabilityCheck
from tests.faults.simulation.lasting_faults import LastingFaults

SLOW_LINK_S = 0.04
"""The longest extra delay of a message from the returning node. Each of its fetches copies only one batch."""
SLOW_FOR_S = 6.0
"""Over slow links, it cannot keep up with a producer that has several batches in flight."""


class RecoveryFaults(LastingFaults):
    async def _return_after_kill(self):
        return await self._return_with_backlog(lambda machine: machine.end(with_power=True))

    async def _return_after_stop(self):
        return await self._return_with_backlog(lambda machine: machine.ask_to_stop())

    async def _return_after_cut(self):
        return await self._return_with_backlog(self._cut_off)

    async def _return_with_backlog(self, take_out):
        world, rng = self._world, self._rng
        check = AvailabilityCheck(world)
        await check.await_health()
        machine = rng.choice(world.brokers)
        world.say(f"it strikes {machine}")
        self._restart_at[machine.id] = float("inf")
        take_out(machine)
        await check.await_commits_without(machine, may_end=True)
        await world.sleep(rng.uniform(5, 9))
        self._heal()
        self._restart_at.pop(machine.id, None)
        for other in self._others(machine, with_clients=False):
            world.network.slow[machine.host, other] = SLOW_LINK_S
        self._later(world.network.slow.clear, SLOW_FOR_S, SLOW_FOR_S)
        world.say(f"{machine} returns")
        await check.await_recovery_of(machine)
        self._heal()
        return str(machine)
