"""Restores a backup point into memory, and judges its logs with the checkers of the live cluster."""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, Any

from config.node_config import NodeConfig
from config.properties import load_node_config
from protocol.coordinator.group import OffsetCommitKey
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC
from protocol.coordinator.serde import GROUP_RECORDS, SHARE_RECORDS
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.control import decode_end_transaction_marker
from protocol.records.record import Record
from restore.plan import Mode, RestorePlan
from restore.planning import RestoreOptions
from restore.restoring import restore
from storage.backup.chain import Chain
from storage.backup.points import PartitionKey
from storage.backup.state import BackupState
from storage.checkpoints import decode_partition_metadata
from storage.log_setup import topic_id_path
from storage.remote.object_store import ObjectStore
from tests.faults.simulation.check import running
from tests.faults.simulation.check_tables import COMPACTED
from tests.faults.simulation.check_transactions import anomalies
from tests.faults.simulation.check_transactions_copies import copies
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.copiers import COPIES, copy_of
from tests.faults.simulation.loop import WALL_START_MS
from tests.faults.simulation.machine import MachineRandom
from tests.faults.simulation.tables import TABLE, written
from tests.faults.simulation.transaction_history import Op, Outcome, Poll, Read
from tests.faults.simulation.transactors import LEDGER, number_of
from tests.support.memory_files import MemoryFiles

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

DATA = "/restored"


@dataclass
class Restored:
    state: BackupState
    plan: RestorePlan
    logs: dict[TopicPartition, tuple[PartitionKey, list[RecordBatch]]]
    highest_epoch: int
    """With the producer id: the highest that a client of the original may know at the time of the restore."""
    next_producer_id: int
    share_state_starts: dict[int, int] = field(default_factory=dict)
    """By partition. The coordinator of a running cluster trims its log."""


@cache
def _config() -> NodeConfig:
    properties = {
        "process.roles": "broker,controller",
        "node.id": "1",
        "log.dirs": DATA,
        "listeners": "PLAINTEXT://10.0.2.1:9092,CONTROLLER://10.0.2.1:9093",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": "1@10.0.2.1:9093",
    }
    return load_node_config(overrides=[f"{key}={value}" for key, value in properties.items()]).config


def restore_point(world: World, store: ObjectStore, number: int) -> Restored:
    files, options = MemoryFiles(), RestoreOptions(mode=Mode.FORK, point=number, brokers=(1,))
    now_ms = WALL_START_MS + int(world.loop.now * 1000)
    plan = restore(store, [(_config(), files)], options, MachineRandom(random.Random(number)), now_ms).plan
    logs = {}
    for name in files.list_dir(DATA):
        directory = f"{DATA}/{name}"
        if files.is_dir(directory) and not name.startswith("__cluster_metadata"):
            topic, _, index = name.rpartition("-")
            segments = sorted(each for each in files.list_dir(directory) if each.endswith(".log"))
            data = b"".join(files.read_bytes(f"{directory}/{each}") for each in segments)
            topic_id = decode_partition_metadata(files.read_bytes(topic_id_path(directory)))
            logs[TopicPartition(topic, int(index))] = (topic_id, int(index)), list(iter_batches(data))
    images = [node.quorum.cache.image for machine, node in running(world.machines) if machine.is_started]
    epochs = (partition.leader_epoch for image in images for _, _, partition in image.topics.partitions())
    next_producer_id = max((image.producer_ids.next_producer_id for image in images), default=0)
    return Restored(Chain(store).state(number), plan, logs, max(epochs, default=0), next_producer_id)


def problems_of(
    world: World, restored: Restored, committed: Mapping[PartitionKey, Sequence[RecordBatch]]
) -> Iterator[str]:
    """`committed` has the batches of the original, before compaction."""
    if restored.plan.leader_epoch <= restored.highest_epoch + 1:
        yield f"its leader epoch {restored.plan.leader_epoch} is one that the original has or gets next"
    if restored.plan.next_producer_id < restored.next_producer_id:
        yield f"it assigns producer id {restored.plan.next_producer_id} again"
    visible: dict[str, dict[int, list[Record]]] = {}
    for name, (key, batches) in restored.logs.items():
        records, open_count = _read_committed(batches)
        visible.setdefault(name.topic, {})[name.partition] = records
        if open_count:
            yield f"{name} has an open transaction"
        backup = restored.state.partitions.get(key)
        # A final log may end with records that were never committed.
        if backup is not None and not backup.is_final:
            original = [each for each in committed.get(key, ()) if each.next_offset <= backup.end_offset]
            start_offset = backup.log_start_offset
            if name.topic == SHARE_STATE_TOPIC:
                start_offset = max(start_offset, restored.share_state_starts.get(name.partition, 0))
            yield from _differences(name, batches, original, start_offset, backup.end_offset)
    if restored.state.header.is_complete:
        yield from _ledger_problems(world, visible.get(LEDGER, {}))
        yield from _table_problems(world, visible.get(TABLE, {}))
        yield from _position_problems(world, visible)


def _read_committed(batches: Iterable[RecordBatch]) -> tuple[list[Record], int]:
    """Returns the records that read_committed shows, and the number of open transactions."""
    records: list[Record] = []
    pending: dict[int, list[Record]] = {}
    for batch in batches:
        if not batch.records_count:
            continue
        if batch.is_control:
            marker, of_transaction = next(batch.records()), pending.pop(batch.producer_id, [])
            records += of_transaction if decode_end_transaction_marker(marker.key, marker.value).is_commit else ()
        else:
            (pending.setdefault(batch.producer_id, []) if batch.is_transactional else records).extend(batch.records())
    return sorted(records, key=lambda each: each.offset), len(pending)


def _table(records: Iterable[Record]) -> dict[Any, Any]:
    return {key: value for key, value in {each.key: each.value for each in records}.items() if value is not None}


def _differences(
    name: TopicPartition, batches: list[RecordBatch], original: list[RecordBatch], start_offset: int, end_offset: int
) -> Iterator[str]:
    if name.topic in COMPACTED:
        added = [each for each in batches if each.base_offset >= end_offset]
        found, expected = _table(_read_committed(batches)[0]), _table(_read_committed([*original, *added])[0])
        for key in sorted(found.keys() | expected.keys()):
            if found.get(key) != expected.get(key):
                yield f"{name} has {found.get(key)!s:.40} for {key!r} instead of {expected.get(key)!s:.40}"
        return

    def contents(some: list[RecordBatch]) -> list[bytes]:
        return [bytes(each.buffer) for each in some if start_offset < each.next_offset <= end_offset]

    if contents(batches) != contents(original):
        yield f"{name} differs from the original between offsets {start_offset} and {end_offset}"


def _ledger_problems(world: World, ledger: Mapping[int, list[Record]]) -> Iterator[str]:
    """Any transaction may be later than the point. If it is not, the point also has all that it has read."""
    reads = [Read(key, each.offset, number_of(each.value)) for key, records in ledger.items() for each in records]
    seen = {(each.key, each.value) for each in reads}
    ops = [Op(0, Outcome.OK, (Poll(tuple(reads)),))]
    for op in world.recorder.ops:
        outcome = Outcome.INFO if op.outcome is Outcome.OK else op.outcome
        ops.append(replace(op, outcome=outcome, steps=tuple(op.sends)))
        if any((send.key, send.value) in seen for send in op.sends):
            for read in op.reads:
                if (read.key, read.value) not in seen:
                    yield f"it has a transaction, but not {read.value} of {read.key}, which that has read"
    for name, sentences in anomalies(ops).items():
        yield from (f"{name}: {sentence}" for sentence in sentences)


def _table_problems(world: World, table: Mapping[int, list[Record]]) -> Iterator[str]:
    for records in table.values():
        yield from world.table_history.wrongs({}, written(records), {})


def _position_problems(world: World, visible: Mapping[str, Mapping[int, list[Record]]]) -> Iterator[str]:
    """Groups and queues are within the logs, and the copies of a copier agree with its offsets."""
    inputs = {index: [copy_of(each.value) for each in records] for index, records in visible.get(TOPIC, {}).items()}
    offsets: dict[str, dict[int, int]] = {}
    for records in visible.get(GROUP_METADATA_TOPIC, {}).values():
        for key, value, _ in (GROUP_RECORDS.decode(*each) for each in _table(records).items()):
            if isinstance(key, OffsetCommitKey) and key.topic == TOPIC:
                offsets.setdefault(key.group, {})[key.partition] = value.offset
    for committer in world.committers:
        offsets.pop(committer.group, None)  # Its offsets are just a counter.
    for group, of_group in offsets.items():
        yield from (f"{group} is at {at} of {index}" for index, at in of_group.items() if at > len(inputs[index]))
    outputs = {index: [bytes(each.value) for each in records] for index, records in visible.get(COPIES, {}).items()}
    for copier in world.copiers:
        yield from copies(inputs, outputs, offsets.get(copier.name, {}), is_finished=False)
    for records in visible.get(SHARE_STATE_TOPIC, {}).values():
        for key, value, _ in (SHARE_RECORDS.decode(*each) for each in _table(records).items()):
            end = max([value.start_offset, *(each.last_offset + 1 for each in value.state_batches)])
            if end > len(inputs[key.partition]):
                yield f"the queue is at {end} of {key.partition}, which has {len(inputs[key.partition])} records"
