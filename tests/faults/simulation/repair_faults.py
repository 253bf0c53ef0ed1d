"""Faults that damage running and stopped nodes, two replicas at once, and voters. Only the cluster repairs them."""

from broker.metadata.raft_log import DIRECTORY_NAME
from fsck.repairs.checkpoints import read_offsets
from protocol.records.batch import HEADER_BYTES
from storage.checkpoints import LOG_START_OFFSET_CHECKPOINT, PARTITION_METADATA, RECOVERY_POINT_CHECKPOINT
from storage.manifest import LogManifest, read_manifest
from storage.segment import INDEX, LOG, SUFFIXES, TIME_INDEX, TRANSACTION_INDEX
from tests.faults.simulation.check import all_replicas_of, replicas_of
from tests.faults.simulation.clients import valid_batches
from tests.faults.simulation.damage import Damage, choose_name, damage_file
from tests.faults.simulation.damage_faults import DamageFaults

REPAIR_S = 90.0
SEGMENT_DAMAGE = ("flip", "flip", "flip", "zeros", "cut", "delete", "delete with indexes", "index", "index", "other")


class RepairFaults(DamageFaults):
    async def _damage_replicas(self, damage=None):
        rng, world = self._rng, self._world
        if not await self._settle():
            return None
        names = [each.topic_partition for each in replicas_of(world.brokers[0].node) if each.log.size_bytes]
        if not names:
            return None
        name, damaged, taken = rng.choice(sorted(names)), [], range(0)
        holders = [each for each in world.brokers if each.node.broker.replicas.find(*name) is not None]
        copied_end = 2**62
        for machine in rng.sample(holders, rng.choice((1, 2))):
            log = machine.node.broker.replicas.find(*name).log
            ends = [*(each.base_offset for each in log.segments[1:]), 2**62]
            places = [
                (segment, range(segment.base_offset, end))
                for segment, end in zip(log.segments, ends, strict=True)
                if segment.size and (end <= taken.start or segment.base_offset >= taken.stop)
                if min(end, log.log_end_offset) <= copied_end
            ]
            if places:
                segment, taken = rng.choice(places)
                stored, _ = read_offsets(machine.disk, f"{log.log_dir}/{RECOVERY_POINT_CHECKPOINT}")
                state = await self._while_in_any_state(
                    machine, damage or self._damage_segment, log, segment, may_stop=not damaged
                )
                if state == "killed" and taken.stop > stored.get(name, 0):
                    taken = range(taken.start, ends[-1])  # Recovery takes it for a torn write, and cuts the log there.
                if state != "running" and len(holders) == 2:
                    copied_end = log.log_end_offset  # The other replica has the only copy of later batches.
                damaged.append(machine)
        if damaged and rng.random() < 0.5:
            await self._make_leader(damaged[0], name)
        await self._scrub(damaged)
        return f"{name} on {damaged}" if damaged else None

    async def _while_in_any_state(self, machine, damage, *arguments, may_stop=True):
        state = self._rng.choice(("running", "killed", "stopped")) if may_stop else "running"
        if state != "running":
            await self._stop(machine, is_clean=state == "stopped")
        machine.is_damaged = True
        self._world.disk_damage_times.append(self._world.loop.now)
        self._world.say(f"{machine} is {state}: {damage(machine.disk, *arguments)}")
        if state != "running":
            self._start(machine)
        return state

    def _damage_segment(self, disk, log, segment):
        rng, kind, path = self._rng, self._rng.choice(SEGMENT_DAMAGE), segment.path()
        if not disk.exists(path) or not (data := disk.read_bytes(path)):
            return "nothing"
        at = rng.randrange(len(data))
        if kind == "zeros":
            disk.tamper(path, data[:at] + bytes(len(data[at : at + 512])) + data[at + 512 :])
        elif kind == "cut":
            manifest = self._read_manifest(disk, log).without_deleted(disk.list_dir(log.directory))
            if at % 2 and (segment.base_offset, len(data)) in manifest.sizes:
                at = list(valid_batches(data))[-1].position  # This leaves no damaged bytes.
            disk.tamper(path, data[:at])
        elif kind.startswith("delete") and segment.base_offset in self._read_manifest(disk, log).segments:
            for each in filter(disk.exists, map(segment.path, (LOG,) if kind == "delete" else SUFFIXES)):
                disk.tamper(each, None)
        elif kind == "index":
            path = rng.choice(list(filter(disk.exists, map(segment.path, (INDEX, TIME_INDEX, TRANSACTION_INDEX)))))
            damage_file(disk, path, rng.choice(list(Damage)), rng)
        elif kind == "other":
            path = f"{log.log_dir}/{LOG_START_OFFSET_CHECKPOINT}"
            if log.failure is not None and self._read_manifest(disk, log).segments:
                path = rng.choice((path, f"{log.directory}/{PARTITION_METADATA}"))
            if disk.exists(path):
                damage_file(disk, path, rng.choice(list(Damage)), rng)
        else:
            kind = "flip"
            changed = data[:at] + bytes([data[at] ^ 1 << rng.randrange(8)]) + data[at + 1 :]
            batches = list(valid_batches(changed))
            for batch in (each for each in batches if 0 <= at - each.position < 8):
                if _are_in_order(batches, log, segment):
                    return (
                        "nothing"  # It has moved within a gap of compaction, which docs/fix/repair.md names as a limit.
                    )
                self._world.changed_headers.add(bytes(batch.buffer[:HEADER_BYTES]))
            disk.tamper(path, changed)
        return f"{kind} in {path} at {at}"

    @staticmethod
    def _read_manifest(disk, log):
        """A segment is listed with the first checkpoint after its sync, as docs/fix/repair.md says."""
        return read_manifest(disk, log.log_dir)[1].get(log.topic_partition, LogManifest())

    async def _damage_voter(self, damage=None):
        """Afterwards the leader of the quorum may die, so that the damaged voter's vote is needed."""
        if not await self._settle():
            return None
        machine = self._rng.choice(self._world.brokers)
        await self._while_in_any_state(
            machine, damage or self._damage_metadata, f"{machine.directories[0]}/{DIRECTORY_NAME}"
        )
        if self._rng.random() < 0.5:
            self._kill_controller()
        await self._scrub([machine])
        return str(machine)

    def _damage_metadata(self, disk, directory):
        paths = [each for each in disk.file_paths(directory) if each.endswith((LOG, ".checkpoint"))]
        path = choose_name(filter(disk.file_size, paths), self._rng)
        damage_file(disk, path, Damage.FLIPPED, self._rng)
        return f"flip in {path}"

    async def _scrub(self, machines):
        """One of the nodes may die in the middle of its repair."""
        world = self._world
        for is_last in (False, True):
            if not await self._wait_until(lambda: all(each.is_started for each in machines), REPAIR_S):
                world.violation(f"{machines} do not start: {[each.start_failures[-1:] for each in machines]}")
                return
            for machine in machines:
                machine.scrub()
            await world.sleep(0.01)
            if not is_last and machines and self._rng.random() < 0.3:
                await world.sleep(self._rng.uniform(0, 0.3))
                await self._stop(machines[0], is_clean=False)
                self._start(machines[0])
            elif await self._wait_until(lambda: all(map(_is_repaired, machines)), REPAIR_S):
                break
            else:
                world.violation(f"not repaired: {[each.node.broker.replicas.safeguards.listed() for each in machines]}")
        for machine in machines:
            world.counts["repairs"] += machine.node.broker.repairs.repairs
            machine.is_damaged = False
        world.replica_check.read_again()


def _is_repaired(machine):
    return (
        machine.is_started
        and not machine.node.directories.offline  # Its scrub has skipped them.
        and not machine.node.broker.scrubber.status().is_running
        and not machine.node.broker.repairs._cases
        and not any(each.log.needs_repair for each in all_replicas_of(machine.node))
    )


def _are_in_order(batches, log, segment):
    end = next(
        (each.base_offset for each in log.segments if each.base_offset > segment.base_offset), log.log_end_offset
    )
    offsets = [
        segment.base_offset,
        *(offset for each in batches for offset in (each.base_offset, each.next_offset)),
        end,
    ]
    return offsets == sorted(offsets)
