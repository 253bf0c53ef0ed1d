"""Faults of a bad disk: syncs that fail as on Linux, and unreadable sectors."""

from broker.metadata.raft_log import DIRECTORY_NAME
from protocol.extensions.files import RUN_STATE
from storage.segment import INDEX, LOG, TIME_INDEX
from tests.faults.simulation.damage import choose_name
from tests.faults.simulation.repair_faults import REPAIR_S, RepairFaults


class DiskFaults(RepairFaults):
    async def _fail_sync(self):
        """The node restarts on the same page cache. A reboot then shows whether the data has reached the disk."""
        if not await self._settle():
            return None
        rng = self._rng
        machine = rng.choice(self._world.machines)
        disk = machine.disk
        before = disk.failed_syncs
        path = rng.choice((LOG, LOG, f"{DIRECTORY_NAME}/0", ""))
        disk.fail("sync", nth=rng.randint(1, 4), path=path)
        has_failed = await self._wait_until(lambda: disk.failed_syncs > before, 2)
        await self._stop(machine, is_clean=not has_failed or rng.random() < 0.5)
        if has_failed and not any(disk.exists(f"{each}/{RUN_STATE}") for each in machine.directories):
            disk.fail_write_back()  # The node knows of the outage, which has hit its other files too.
        self._start(machine)
        if not await self._wait_until(lambda: machine.is_started, REPAIR_S):
            self._world.violation(f"{machine} does not start after a failed sync: {machine.start_failures[-1:]}")
        await self._world.sleep(rng.uniform(0.1, 2))
        await self._stop(machine, is_clean=rng.random() < 0.5)
        if not self._world.plan.is_synced:
            disk.write_back()
        disk.power_cut()
        self._start(machine)
        return f"of '{path}' on {machine}" if disk.failed_syncs > before else None

    async def _break_sectors(self):
        def damage(disk, _, segment):
            return self._break_sector(disk, segment.path(self._rng.choice((LOG, LOG, LOG, INDEX, TIME_INDEX))))

        return await self._damage_replicas(damage)

    async def _break_voter_sector(self):
        def damage(disk, directory):
            paths = [each for each in disk.file_paths(directory) if each.endswith((LOG, ".checkpoint"))]
            return self._break_sector(disk, choose_name(filter(disk.file_size, paths), self._rng))

        return await self._damage_voter(damage)

    def _break_sector(self, disk, path):
        if not disk.exists(path) or not disk.file_size(path):
            return "nothing"
        position = self._rng.randrange(disk.file_size(path))
        disk.make_unreadable(path, position)
        return f"{path} is unreadable at {position}"
