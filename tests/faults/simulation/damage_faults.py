"""Faults that damage files and objects, fill disks, step clocks, and make the store lose or refuse something.

No fault takes the last healthy copy of a record for good. Only one node has damaged files at a time, and the store
gets its objects back, as from the old versions of a bucket. So every record must be readable in the end. In some seeds
the damage to the backup lasts, and the cluster must repair it.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator
from typing import Final

from broker.metadata.raft_log import DIRECTORY_NAME
from protocol.ids import TopicPartition
from storage.checkpoints import (
    META_PROPERTIES,
    PARTITION_METADATA,
    RECOVERY_POINT_CHECKPOINT,
    REPLICATION_OFFSET_CHECKPOINT,
)
from storage.directory_names import parse_name
from storage.segment import TRANSACTION_INDEX
from tests.faults.simulation.check import all_replicas_of, running
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.damage import Damage, choose_name, damage_file, damage_object
from tests.faults.simulation.loop import WALL_START_MS
from tests.faults.simulation.machine import Machine
from tests.faults.simulation.operator_faults import OperatorFaults
from tests.faults.simulation.plan import BACKUP_PREFIX, RESERVED_BYTES, STORE_PREFIX
from tests.faults.simulation.repair import repair

CLOCK_STEPS_MS: Final = (-7_200_000, -300_000, 300_000, 7_200_000)
RESUME_S: Final = 20.0
"""How long copying may take to resume after an outage."""


def _is_known_limit(path: str, damage: Damage, *, has_copies: bool, is_clean: bool) -> bool:
    """Whether a start cannot tell this damage from a legal state. repair_faults.py flips transaction indexes, which
    take a scrub."""
    if path.endswith(PARTITION_METADATA):
        return not has_copies and not is_clean and damage is not Damage.FLIPPED
    if path.endswith((RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT)):
        return not has_copies and damage is Damage.FLIPPED
    return path.endswith(TRANSACTION_INDEX) and damage is Damage.FLIPPED


class DamageFaults(OperatorFaults):
    # Files.

    async def _damage_file(self) -> str | None:
        """The node starts with the damage, or after a repair. It then leads, if it can, and is repaired at last."""
        world, machine = self._world, self._rng.choice(self._world.brokers)
        if not await self._settle():
            return None
        has_copies = all(len(each.replicas) > 1 for each in self._layout().partitions.values())
        is_clean = self._rng.random() < 0.6
        await self._stop(machine, is_clean=is_clean)
        paths = list(self._files_to_damage(machine, has_copies=has_copies))
        of_topic = [each for each in paths if f"/{TOPIC}-" in each and not each.endswith(".deleted")]
        path = choose_name(of_topic if of_topic and self._rng.random() < 0.5 else paths, self._rng)
        assert path is not None
        damage = self._rng.choice(list(Damage))
        if _is_known_limit(path, damage, has_copies=has_copies, is_clean=is_clean):
            self._start(machine)
            return None
        machine.is_damaged = True
        world.disk_damage_times.append(world.loop.now)
        damage_file(machine.disk, path, damage, self._rng)
        world.say(f"{path} of {machine} {damage.value}")
        if DIRECTORY_NAME in path:
            world.raft_check.forget(machine.id)
        if self._rng.random() < 0.4:
            self._repair(machine)
        self._start(machine)
        folder = parse_name(posixpath.basename(posixpath.dirname(path)))
        await self._make_leader(machine, TopicPartition(TOPIC, 0) if folder is None else folder.topic_partition)
        if machine.is_damaged:
            await self._stop(machine, is_clean=True)
            self._repair(machine)
            self._start(machine)
        return f"{path} of {machine}"

    def _files_to_damage(self, machine: Machine, *, has_copies: bool) -> Iterator[str]:
        """All but the only copy of records, and the identity and metadata log of a voter, on which Raft relies."""
        is_voter = machine.id in self._world.plan.controllers
        for directory in machine.directories:
            for path in machine.disk.file_paths(directory):
                is_of_quorum = DIRECTORY_NAME in path or path == f"{machine.directories[0]}/{META_PROPERTIES}"
                if not (is_voter and is_of_quorum) and (has_copies or not path.endswith(".log")):
                    yield path

    def _repair(self, machine: Machine) -> None:
        now_ms = WALL_START_MS + int(self._world.loop.now * 1000)
        done = repair(machine, self._rng, now_ms)
        self._world.say(f"{machine} is repaired: {done}")
        machine.is_damaged = False

    async def _make_leader(self, machine: Machine, name: TopicPartition) -> None:
        def replicas_if_in_sync() -> list[int]:
            image = self._image()
            topic = None if image is None else image.topics.by_name.get(name.topic)
            found = None if topic is None else topic.partitions.get(name.partition)
            return list(found.replicas) if found and machine.is_started and machine.id in found.isr else []

        if await self._wait_until(replicas_if_in_sync, 5.0):
            self._reassign_to(name, sorted(replicas_if_in_sync(), key=lambda each: each != machine.id))
            await self._world.sleep(0.2)
            self._elect_preferred(name)
            await self._world.sleep(0.2)
            for reader in self._world.rereaders:
                reader.jump_to_start()
            await self._world.sleep(self._rng.uniform(1, 2))

    # The store.

    async def _damage_object(self) -> str | None:
        store = self._world.store
        name, damage = choose_name(store.was_readable & store.objects.keys(), self._rng), self._rng.choice(list(Damage))
        if name is None:
            return None
        damage_object(store, name, damage, self._rng)
        for reader in self._world.rereaders:
            reader.jump_to_start()
        self._later(store.restore_objects, 5.0, 2.0)
        if damage is Damage.FLIPPED and name.startswith(STORE_PREFIX):
            await self._clear_caches()
        return f"{name} {damage.value}"

    async def _clear_caches(self) -> None:
        """Restarts the brokers after the restore, because they may have cached a damaged part of the object."""
        await self._world.sleep(2.0)
        self._world.store.restore_objects()
        for machine in self._world.brokers:
            await self._settle()
            await self._stop(machine, is_clean=True)
            self._start(machine)

    def _lose_objects(self) -> str | None:
        """The store loses some of its objects, or all that it is given for a while."""
        store = self._world.store
        self._later(store.restore_objects, 5.0, 2.0)
        if self._rng.random() < 0.5:
            store.loses_writes = True
            return "that are new"
        names = self._rng.sample(sorted(store.objects), self._rng.randint(0, len(store.objects)))
        for name in names:
            damage_object(store, name, Damage.DELETED, self._rng)
        return f"{len(names)} old ones"

    def _refuse_requests(self) -> str | None:
        store, verb = self._world.store, self._rng.choice(("get", "get", "put", "create", "delete", "list"))
        store.refuse(verb)
        self._later(lambda: store.refuse(None), 6.0, 2.0)
        return verb

    def _fill_store(self) -> str | None:
        """It may stay full for longer than the backup's window."""
        store, free_bytes = self._world.store, self._rng.choice((-5_000, 0, 0, 1_500, 10_000))
        store.capacity_bytes = store.used_bytes() + free_bytes
        self._later(lambda: setattr(store, "capacity_bytes", None), 16.0, 4.0)
        return f"but for {free_bytes} bytes"

    def _refuse_reads(self) -> str | None:
        self._world.store.refuse("get")
        self._later(lambda: self._world.store.refuse(None), 6.0, 2.0)
        return "of all objects"

    def _swap_store(self) -> str | None:
        world = self._world
        prefix, other = STORE_PREFIX if world.plan.is_tiered else BACKUP_PREFIX, f"empty/{world.counts['swap_store']}/"
        if world.plan.is_tiered and not world.tiering_check.has_remote_records():
            return None  # Any store may become the cluster's then.
        world.store.swap(prefix, other)
        self._later(lambda: world.store.swap(prefix, None), 7.0, 1.0)
        return f"for {other}"

    async def _fill_disks_in_outage(self) -> str | None:
        """The disks fill up while the store is down, and nobody frees any space. Copying must resume by itself."""
        world, store = self._world, self._world.store
        if not await self._settle():
            return None
        store.end_faults()
        store.begin_outage(RESUME_S)
        await world.sleep(1.0)
        if not await self._wait_until(self._has_segment_to_copy, 5.0):
            store.end_faults()
            return None
        for machine in world.brokers:
            machine.disk.capacity_bytes = machine.disk.used_bytes() + RESERVED_BYTES - 1
        await world.sleep(1.5)
        is_due, copied = self._has_segment_to_copy(), world.counts["segments uploaded"]
        store.end_faults()
        if is_due and not await self._wait_until(lambda: world.counts["segments uploaded"] > copied, RESUME_S):
            world.violation(f"the disks are full, and no segment is copied {RESUME_S} s after the store is back")
        self._heal()
        return "of all brokers"

    def _has_segment_to_copy(self) -> bool:
        return any(
            replica.state.is_leader and replica.log.tiered_end_offset < base_offset <= replica.log.high_watermark
            for _, node in running(self._world.brokers)
            for replica in all_replicas_of(node)
            if replica.topic_partition.topic == TOPIC and len(replica.log.segments) > 1
            for base_offset in [replica.log.active.base_offset]
        )

    # Clocks.

    def _step_clock(self) -> str | None:
        machine, step_ms = self._one(), self._rng.choice(CLOCK_STEPS_MS)
        if machine is None or (life := machine.life) is None:
            return None

        def step_back() -> None:
            life.skew_ms -= step_ms

        life.skew_ms += step_ms
        self._later(step_back, 4.0)
        return f"{machine} by {step_ms} ms"
