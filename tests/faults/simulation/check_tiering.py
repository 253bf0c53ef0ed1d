"""Tiered storage. A record that has left a replica's disk is in a complete object that has been readable, and the log
keeps its start.

In the end all closed segments are copied, and the store has exactly the objects of the finished segments: none of a
failed copy, of an expired segment or of a deleted topic. The objects of another cluster on the same prefix are intact.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final
from unittest.mock import patch

from protocol.ids import TopicPartition
from storage.log import Log
from storage.remote.segment_format import segment_keys
from tests.faults.simulation.check import Check, replicas_of, running, whole_log
from tests.faults.simulation.clients import valid_batches
from tests.faults.simulation.plan import STORE_PREFIX

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

SUFFIXES: Final = (".log", ".indexes", ".rsm-manifest")
FOREIGN: Final = {
    f"{STORE_PREFIX}{topic}-AAAAAAAAAAAAAAAAAAAAAw/0/{0:020d}-AAAAAAAAAAAAAAAAAAAABA{suffix}": b""
    for topic in ("passing", "other")
    for suffix in SUFFIXES
}


class TieringCheck(Check):
    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._checked: dict[tuple[int, TopicPartition], int] = {}
        """The local start offsets that were checked since the last deletion from the store."""
        self._batches: dict[str, dict[int, tuple[int, bytes]]] = {}
        """By object: the next offset and the bytes of each batch, by base offset."""
        if world.plan.is_tiered:
            world.store.objects.update(FOREIGN)
            world.store.modified_ms.update(dict.fromkeys(FOREIGN, 0))
            world.store.on_change.append(self._on_change)

    @contextmanager
    def listening(self) -> Iterator[None]:
        restart = Log.restart_after_remote

        def restarting(log: Log, *arguments: Any) -> None:
            restart(log, *arguments)
            self.world.counts["moves of tiered logs" if log.directory.endswith("-future") else "remote starts"] += 1

        with patch.object(Log, "restart_after_remote", restarting):
            yield

    def _on_change(self, name: str, data: bytes | None) -> None:
        if name in FOREIGN:
            self.violation(f"{name} belongs to another cluster, and was changed")
        elif name.endswith(".log") and data is not None:
            self.world.counts["segments uploaded"] += 1
            self._batches[name] = {
                each.base_offset: (each.next_offset, bytes(each.buffer)) for each in valid_batches(data)
            }
        elif data is None:
            self._checked.clear()

    def watch(self) -> None:
        if not self.world.plan.is_tiered:
            return
        for machine, node in running(self.world.brokers):
            for replica in replicas_of(node):
                log, key = replica.log, (machine.id, replica.topic_partition)
                if log.config.is_tiered and not replica.is_writing and self._checked.get(key) != log.local_start_offset:
                    self._checked[key] = log.local_start_offset
                    self._remote_part(log)
                if log.config.is_tiered and log.log_start_offset:
                    self.violation(f"{log!r} on {machine} has lost its start")

    def has_remote_records(self) -> bool:
        return any(self._checked.values())

    def whole_log(self, log: Log) -> bytes:
        """Returns the remote and the local batches."""
        return (self._remote_part(log) if log.config.is_tiered else b"") + whole_log(log)

    def _remote_part(self, log: Log) -> bytes:
        topic, partition = log.topic_partition
        objects = self.world.store.was_readable
        batches: dict[int, tuple[int, bytes]] = {}
        for name, of_object in self._batches.items():
            is_of_log = name.startswith(f"{STORE_PREFIX}{topic}-") and name.split("/")[-2] == str(partition)
            if is_of_log and all(name.removesuffix(".log") + suffix in objects for suffix in SUFFIXES):
                batches |= of_object
        parts, offset = [], 0
        while offset < log.segments[0].base_offset:
            if offset not in batches:
                self.violation(f"offset {offset} of {log!r} is neither local nor in a remote segment that was readable")
                break
            offset, data = batches[offset]
            parts.append(data)
        return b"".join(parts)

    def why_not_settled(self) -> str:
        if not self.world.plan.is_tiered:
            return ""
        if self.world.plan.is_combined:
            return self._why_not_copied()  # After a step of a clock, the remains of a failed copy may stay for hours.
        own = (name for name in self.world.store.objects if name.startswith(STORE_PREFIX) and name not in FOREIGN)
        stored = {name for name in own if name.endswith(SUFFIXES)}
        for machine, node in running(self.world.brokers):
            assert node.broker.tiering is not None
            named: set[str] = set()
            for (topic_id, _), partition in node.broker.tiering.metadata.state.partitions.items():
                if partition.copying or partition.deleting or topic_id not in node.quorum.cache.image.topics.by_id:
                    left = partition.copying or partition.deleting or partition.by_id
                    return f"{machine} still knows {next(iter(left.values()))}"
                named.update(STORE_PREFIX + key for segment in partition.finished for key in segment_keys(segment))
            if named != stored:
                return f"stored but unknown to {machine}: {sorted(stored - named)}; missing: {sorted(named - stored)}"
        return self._why_not_copied() or ("writes have yet to land" if self.world.store.late_writes else "")

    def _why_not_copied(self) -> str:
        for _, node in running(self.world.brokers):
            for replica in replicas_of(node):
                log = replica.log
                is_copied = log.active.base_offset <= log.tiered_end_offset or len(log.segments) == 1
                if log.config.is_tiered and replica.state.is_leader and not is_copied:
                    return f"{log!r} is copied only up to {log.tiered_end_offset}"
        return ""
