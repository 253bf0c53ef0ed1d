"""The files of a stopped node pass `barnabas fsck`, regardless of how it stopped."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.faults.simulation.check import Check
from tests.support.files_check import damage_in

if TYPE_CHECKING:
    from tests.faults.simulation.world import World


class FileCheck(Check):
    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._checked: dict[int, int] = {}
        """By node, its number of lives when its files were last checked."""

    def watch(self) -> None:
        for machine in self.world.machines:
            # The disk learns of a process's death a moment later.
            if machine.is_alive or machine.is_damaged or machine.disk.crash_at_step is not None:
                continue
            if self._checked.get(machine.id) != machine.lives:
                self._checked[machine.id] = machine.lives
                self.world.counts["files checked"] += 1
                for finding in damage_in(machine.disk, machine.directories):
                    self.violation(f"{machine}, after life {machine.lives}: {finding}")
