"""Runs a workload for a month in virtual time, and prints its costs as JSON. The arguments are its name and a seed.

The program runs in the checkout under test, and imports the simulator from there. So it may use only what both this
checkout and the previous release have.
"""

import asyncio
import json
import random
import sys
from collections import Counter
from pathlib import Path
from typing import NamedTuple

import broker
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.object_store import SimulatedStore
from tests.support.virtual_topics import TopicCluster

DAYS = 30
DAY_MS = 8000
WRITES_PER_DAY = 4
VALUE_BYTES = 10_000
"""So a table has 20 MB. The backup uploads a compacted log below 16 MiB whole, whatever the cleaner does."""
BATCH_RECORDS = 20
TOPIC = "workload"
TOPIC_RESOURCE = 2
SETTINGS = {
    "barnabas.backup.url": "s3://bucket/backup",
    "barnabas.backup.interval.ms": DAY_MS // WRITES_PER_DAY,
    "barnabas.backup.window.ms": DAY_MS,
    "barnabas.tiered.url": "s3://bucket/tiered",
    "barnabas.scrub.interval.ms": 7 * DAY_MS,
    "barnabas.disk.reserved.bytes": 0,
    "rlmm.config.remote.log.metadata.topic.replication.factor": 1,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
    "remote.log.manager.task.interval.ms": DAY_MS // 4,
    "log.retention.check.interval.ms": DAY_MS // 4,
    "log.cleaner.backoff.ms": DAY_MS // 8,
    "log.cleaner.dedupe.buffer.size": 2 << 20,
    "log.cleaner.delete.retention.ms": DAY_MS,
    "log.initial.task.delay.ms": 0,
    "log.segment.delete.delay.ms": DAY_MS // 8,
    "log.roll.ms": 7 * DAY_MS,
    "log.retention.ms": 7 * DAY_MS,
}


class Workload(NamedTuple):
    settings: dict
    keys: int
    initial_records: int
    daily_records: int
    deleted_fraction: float


COMPACTED = {"cleanup.policy": "compact"}
TIERED = {"remote.storage.enable": "true", "local.retention.ms": DAY_MS, "retention.ms": 20 * DAY_MS}
WORKLOADS = {
    "table": Workload(COMPACTED, keys=2000, initial_records=2000, daily_records=160, deleted_fraction=0.02),
    "quiet-table": Workload(COMPACTED, keys=2000, initial_records=2000, daily_records=0, deleted_fraction=0.02),
    "sessions": Workload({"cleanup.policy": "compact,delete"}, 300, 0, daily_records=160, deleted_fraction=0.3),
    "events": Workload({}, keys=2000, initial_records=0, daily_records=160, deleted_fraction=0),
    "tiered-events": Workload(TIERED, keys=2000, initial_records=0, daily_records=160, deleted_fraction=0),
}
"""None has max.compaction.lag.ms: such a topic has asked for the extra passes that remove its tombstones."""


class Month:
    def __init__(self, workload, seed):
        self._workload, self._rng = workload, random.Random(seed)
        self._cluster = TopicCluster(1, {key: str(value) for key, value in SETTINGS.items()}, seed=seed)
        self._bytes = Counter()
        (machine,) = self._cluster.machines
        machine.store = SimulatedStore(self._cluster.loop, random.Random(seed))
        machine.store.on_change.append(lambda _, data: self._bytes.update(uploaded=len(data or b"")))
        write = machine.disk.write

        def count_and_write(inode, path, offset, data):
            is_segment = f"/{TOPIC}-0/" in path and ".log" in path
            self._bytes.update(written=len(data), segments=len(data) * is_segment)
            write(inode, path, offset, data)

        machine.disk.write = count_and_write

    def measure(self):
        self._cluster.run(self._run)
        counts = self._bytes
        rewritten = counts["segments"] - counts["produced"]
        assert counts["uploaded"] >= counts["produced"] > 0, counts
        assert rewritten > 0 if "cleanup.policy" in self._workload.settings else rewritten >= 0, counts
        return {"bytes rewritten": rewritten, "bytes written": counts["written"], "bytes uploaded": counts["uploaded"]}

    async def _run(self):
        cluster, workload = self._cluster, self._workload
        await cluster.create(TOPIC, [1])
        settings = {"internal.segment.bytes": 1 << 20, "min.cleanable.dirty.ratio": 1, **workload.settings}
        await cluster.configure(TOPIC_RESOURCE, TOPIC, settings)
        await asyncio.sleep(1)
        await self._write(range(workload.initial_records))
        # Only now may the cleaner begin, so that the number of its first passes does not depend on the seed.
        await cluster.configure(TOPIC_RESOURCE, TOPIC, {"min.cleanable.dirty.ratio": 0.5})
        for _ in range(DAYS * WRITES_PER_DAY):
            await asyncio.sleep(DAY_MS / 1000 / WRITES_PER_DAY)
            await self._write(self._rng.choices(range(workload.keys), k=workload.daily_records // WRITES_PER_DAY))

    async def _write(self, keys):
        for start in range(0, len(keys), BATCH_RECORDS):
            records = [
                Record(offset, self._cluster.clock.wall_ms(), b"%d" % key, self._choose_value())
                for offset, key in enumerate(keys[start : start + BATCH_RECORDS])
            ]
            data = ProduceRequest.PartitionProduceData(index=0, records=build_batch(records))
            topics = [ProduceRequest.TopicProduceData(name=TOPIC, partition_data=[data])]
            request = ProduceRequest(acks=-1, timeout_ms=60_000, topic_data=topics)
            response = await self._cluster.ask(request, 9, ProduceResponse)
            assert not response.responses[0].partition_responses[0].error_code, response
            self._bytes["produced"] += len(data.records)

    def _choose_value(self):
        return None if self._rng.random() < self._workload.deleted_fraction else self._rng.randbytes(VALUE_BYTES)


if __name__ == "__main__":
    assert Path(broker.__file__).is_relative_to(Path.cwd()), broker.__file__
    json.dump(Month(WORKLOADS[sys.argv[1]], int(sys.argv[2])).measure(), sys.stdout)
