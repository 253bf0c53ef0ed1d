"""Committed offsets are not lost, even when the group's coordinator changes."""

from __future__ import annotations

from tests.faults.simulation.check import Check


class OffsetCheck(Check):
    def finish(self) -> None:
        for committer in self.world.committers:
            self.world.counts["offsets committed"] += committer.acknowledged + 1
            if committer.found != committer.acknowledged:
                self.violation(
                    f"{committer.name} committed {committer.acknowledged}, the coordinator has {committer.found}"
                )
