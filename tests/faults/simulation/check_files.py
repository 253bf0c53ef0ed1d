"""The files of a stopped node pass `barnabas fsck`, regardless of how it stopped."""

from __future__ import annotations

from typing import TYPE_CHECKING

from broker.metadata.raft_log import DIRECTORY_NAME
from protocol.extensions.files import JOURNAL_FOLDER
from storage.log_folders import foreign_names
from tests.faults.simulation.check import Check
from tests.support.files_check import damage_in

if TYPE_CHECKING:
    from tests.faults.simulation.world import World


def _is_lost_page(machine, finding) -> bool:
    """Unsynced pages may survive behind a lost one. fsck cannot know that nobody has seen their records."""
    return machine.disk.has_lost_inner_page(finding.path, finding.position)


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
                    if not _is_lost_page(machine, finding):
                        self.violation(f"{machine}, after life {machine.lives}: {finding}")
                self._check_names(machine)

    def _check_names(self, machine) -> None:
        """A file that the node does not recognize as its own would outlast its topic."""
        for directory in machine.directories:
            for path in machine.disk.file_paths(directory):
                folder, _, name = path.removeprefix(f"{directory}/").partition("/")
                if name and folder not in (DIRECTORY_NAME, JOURNAL_FOLDER) and foreign_names([name]):
                    self.violation(f"{machine} has written {path}, which it takes for a foreign file")
