"""Restores a copy of a store onto new machines, starts them, and reads all partitions as a consumer does."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from broker.backup.status import State
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import RecordBatch, iter_batches
from restore.planning import RestoreOptions
from restore.restoring import restore
from storage.backup.chain import Chain
from storage.backup.opening import open_backup
from storage.remote.location import parse_url
from tests.faults.simulation.machine import Machine, MachineRandom
from tests.faults.simulation.object_store import SimulatedStore
from tests.faults.simulation.plan import BACKUP_URL
from tests.faults.simulation.restored_logs import Restored
from tests.support.virtual_cluster import DATA, VirtualCluster

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

_KEPT_SETTINGS: Final = ("barnabas.backup.", "barnabas.tiered.", "rlmm.", "rsm.")
_FETCH_ATTEMPTS: Final = 200


class RestoredCluster(VirtualCluster):
    """It has one node or two, regardless of the original's size."""

    def __init__(self, world: World, objects: Mapping[str, bytes]) -> None:
        settings = {key: value for key, value in world.brokers[0].properties.items() if key.startswith(_KEPT_SETTINGS)}
        super().__init__(1 + world.seed % 2, settings)
        self._secret = world.plan.backup_secret
        self.loop.now = world.loop.now
        self._store = SimulatedStore(self.loop, random.Random(0))
        self._store.objects.update(objects)
        self._store.modified_ms.update(dict.fromkeys(objects, self.clock.wall_ms()))

    def restore_and_read(self, proven_point: int) -> Restored:
        view = open_backup(self._store.view(parse_url(BACKUP_URL)), self._secret)
        chain = Chain(view)
        state = chain.state(chain.latest().last_complete)
        if any(each.gaps for each in state.partitions.values()):
            state = chain.state(proven_point)  # A point with a gap ends the proof, a moment after it is written.
        options = RestoreOptions(point=state.header.number, force=True, brokers=[each.id for each in self.machines])
        for machine in self.machines:
            machine.store = self._store
            machine.disk.remove_tree(DATA)
            plan = restore(
                view,
                [(machine._config, machine.disk)],
                options,
                MachineRandom(random.Random(machine.id)),
                self.clock.wall_ms(),
                open_tiered_store=lambda location, _: self._store.view(location),
            ).plan
        restored = Restored(state, plan, {}, state.header.highest_leader_epoch, state.header.next_producer_id)
        self.run(lambda: self._read_all(restored))
        return restored

    async def _read_all(self, restored: Restored) -> None:
        def partitions():
            return list(self.machines[0].node.quorum.cache.image.topics.partitions())

        await self.until(
            lambda: all(each.leader > 0 and len(each.isr) == len(each.replicas) for *_, each in partitions())
        )
        for topic, number, partition in partitions():
            name = TopicPartition(topic.name, number)
            restored.logs[name] = (topic.id, number), await self._read(self.machines[partition.leader - 1], name)
            if topic.name == SHARE_STATE_TOPIC:
                log = self.machines[partition.leader - 1].node.broker.replicas.find(*name).log
                restored.share_state_starts[number] = log.log_start_offset
        await self.until(lambda: self.machines[0].node.broker.backup.status.state is State.OK)

    async def _read(self, leader: Machine, name: TopicPartition) -> list[RecordBatch]:
        await self.until(lambda: leader.node.broker.replicas.find(*name))
        log, client = leader.node.broker.replicas.find(*name).log, await self.connect(leader)
        batches: list[RecordBatch] = []
        offset, end_offset, attempts = 0, log.log_end_offset, 0
        while (offset := max(offset, log.log_start_offset)) < end_offset:
            wanted = FetchRequest.FetchPartition(
                partition=name.partition, fetch_offset=offset, partition_max_bytes=1 << 20
            )
            topics = [FetchRequest.FetchTopic(topic=name.topic, partitions=[wanted])]
            response = await client.ask(FetchRequest(max_wait_ms=500, min_bytes=1, topics=topics), 12, FetchResponse)
            answer = response.responses[0].partitions[0]
            found = [
                each for each in iter_batches(answer.records or b"", partial_tail=True) if each.last_offset >= offset
            ]
            if found:
                batches, offset, attempts = [*batches, *found], found[-1].next_offset, 0
            else:
                attempts += 1
                assert attempts < _FETCH_ATTEMPTS, f"{name} at {offset}: {ErrorCode(answer.error_code).name}"
                await asyncio.sleep(0.1)
        client.close()
        return batches
