"""Deleted topics are gone: no broker keeps a log of a topic that is not in its metadata."""

from __future__ import annotations

from storage.checkpoints import PARTITION_METADATA, decode_partition_metadata
from tests.faults.simulation.check import Check, running
from tests.faults.simulation.recreator import PASSING

SET_ASIDE = ("-delete", "-stray")


class TopicCheck(Check):
    def why_not_gone(self) -> str:
        for machine, node in running(self.world.brokers):
            known = node.quorum.cache.image.topics.by_id
            for directory in machine.directories:
                for name in machine.disk.list_dir(directory):
                    if not name.startswith(f"{PASSING}-") or name.endswith(SET_ASIDE):
                        continue
                    data = machine.disk.read_bytes(f"{directory}/{name}/{PARTITION_METADATA}")
                    if decode_partition_metadata(data) not in known:
                        return f"{machine} still has {directory}/{name} of a topic that is deleted"
        return ""

    def finish(self) -> None:
        self.world.counts["topics deleted"] = sum(each.deletions for each in self.world.recreators)
        if expirations := sum(getattr(each, "expirations", 0) for each in self.world.recreators):
            self.world.counts["topics with expired segments"] = expirations
