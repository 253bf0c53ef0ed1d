"""Builds backups batch by batch, for the states that a running cluster is in only for a moment."""

from __future__ import annotations

from msgspec.structs import replace

from broker.metadata.bootstrap import BootstrapMetadata
from config.properties import load_node_config
from protocol.coordinator.serde import CoordinatorRecord, encode_key, encode_value
from protocol.extensions.topic_id_header import headers_of
from protocol.features import FEATURES, LATEST_METADATA_VERSION, METADATA_VERSION
from protocol.ids import TopicPartition, derived_id
from protocol.metadata.brokers import RegisterBrokerRecord
from protocol.metadata.configs import ConfigRecord
from protocol.metadata.security import AccessControlEntryRecord
from protocol.metadata.serde import encode_record
from protocol.metadata.topics import PartitionRecord, RemoveTopicRecord, TopicRecord
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch, build_end_transaction_marker
from protocol.records.control import EndTransactionMarker
from protocol.records.record import Record
from restore.planning import RestoreOptions
from restore.restoring import restore
from storage.backup.chain import Chain
from storage.backup.data_objects import DataObjectEncoder
from storage.backup.encoding import encode_metadata
from storage.backup.points import DATA as DATA_PREFIX
from storage.backup.points import METADATA, PartitionBackup, PointHeader, Range, object_key
from storage.backup.state import BackupState, full_point, incremental_point
from storage.checkpoints import LOG_START_OFFSET_CHECKPOINT, decode_offsets
from storage.log import Log
from storage.log_config import LogConfig
from storage.remote.folder_store import FolderStore
from storage.remote.location import StoreLocation
from tests.support.controller import SeededRandom
from tests.support.memory_files import MemoryFiles
from tests.support.node_in_memory import DATA, PROPERTIES

CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qg"
START_MS = 1_700_000_000_000
EPOCH = 3


def topic_id(name):
    return derived_id(name)


def new_store():
    files = MemoryFiles()
    files.make_dirs("/bucket")
    return FolderStore(files, StoreLocation("file", "/bucket"))


def contents(store):
    return {each.key: store.get(each.key) for each in store.list()}


class BackupBuilder:
    def __init__(self, brokers=(1,)):
        self.store = new_store()
        self.brokers = list(brokers)
        self.partitions = {}
        self._pending = {}
        self._state = None
        self._sizes = {}
        levels = {name: each.default_level(LATEST_METADATA_VERSION) for name, each in FEATURES.items()}
        self._records = [
            *BootstrapMetadata.of_levels({**levels, METADATA_VERSION: LATEST_METADATA_VERSION}, "").records
        ]
        self._records += [(RegisterBrokerRecord(broker_id=each), 0) for each in brokers]

    def topic(self, name, partitions=1, config=None):
        self._records.append((TopicRecord(name=name, topic_id=topic_id(name)), 0))
        for number in range(partitions):
            first = number % len(self.brokers)
            replicas = self.brokers[first:] + self.brokers[:first]
            record = PartitionRecord(partition_id=number, topic_id=topic_id(name), replicas=replicas, isr=replicas)
            self._records.append((record, 0))
            self.partitions[name, number] = PartitionBackup(topic_id=topic_id(name), partition=number)
        for key, value in {"retention.ms": "-1", **(config or {})}.items():
            self._records.append((ConfigRecord(resource_type=2, resource_name=name, name=key, value=value), 0))

    def add_acl(self, topic):
        fields = {"resource_type": 2, "resource_name": topic, "principal": "User:shop", "host": "*"}
        self._records.append((AccessControlEntryRecord(id=topic_id(topic), **fields), 0))

    def delete_topic(self, name):
        self._records.append((RemoveTopicRecord(topic_id=topic_id(name)), 0))
        self.partitions = {key: each for key, each in self.partitions.items() if key[0] != name}

    def change(self, name, partition=0, **fields):
        self.partitions[name, partition] = replace(self.partitions[name, partition], **fields)

    def append(self, name, values, partition=0, **fields):
        """`values` are bytes, or tuples of a key, a value and perhaps headers."""
        end = self.partitions[name, partition].end_offset
        pairs = [each if isinstance(each, tuple) else (None, each) for each in values]
        records = [Record(end + number, START_MS, *pair) for number, pair in enumerate(pairs)]
        self.add_batch(name, partition, build_batch(records, partition_leader_epoch=EPOCH, **fields))

    def append_in_transaction(self, name, values, producer_id, partition=0, epoch=0):
        fields = {"producer_id": producer_id, "producer_epoch": epoch, "base_sequence": 0, "is_transactional": True}
        self.append(name, values, partition, **fields)

    def append_state(self, name, key, value, version=0, **fields):
        headers = headers_of(CoordinatorRecord(key, value, version))
        self.append(name, [(encode_key(key), value and encode_value(value, version), headers)], **fields)

    def end_transaction(self, name, producer_id, is_commit, partition=0, epoch=0):
        marker = build_end_transaction_marker(
            EndTransactionMarker(is_commit, 0),
            timestamp=START_MS,
            producer_id=producer_id,
            producer_epoch=epoch,
            base_offset=self.partitions[name, partition].end_offset,
            partition_leader_epoch=EPOCH,
        )
        self.add_batch(name, partition, marker)

    def add_batch(self, name, partition, data):
        start, batches = self._pending.setdefault((name, partition), (self.partitions[name, partition].end_offset, []))
        batches.append(data)
        self.change(name, partition, end_offset=max(start, next(iter_batches(data)).next_offset))

    def pending_batches(self, name):
        return self._pending[name, 0][1]

    def point(self, *, is_full=False, **fields):
        """Writes the next point. Its time is as many seconds after START_MS as its number."""
        before = self._state
        number = 1 if before is None else before.header.number + 1
        if self._pending:
            self._upload(object_key(DATA_PREFIX, number, derived_id(number)))
        metadata_key = object_key(METADATA, number, derived_id(number))
        self.store.put(metadata_key, [encode_metadata(encode_record(*each) for each in self._records)])
        header = PointHeader(
            number=number,
            base=number if is_full or before is None else before.header.base,
            time_ms=START_MS + 1000 * number,
            cluster_id=CLUSTER_ID,
            generation=CLUSTER_ID,
            generation_start=1,
            metadata_key=metadata_key,
            metadata_offset=100 * number,
            metadata_epoch=1,
            **{"highest_leader_epoch": EPOCH, "next_producer_id": 1000, "last_complete": number, **fields},
        )
        self._state = BackupState(header, {each.key: each for each in self.partitions.values()}, self._sizes)
        point = full_point(self._state) if header.base == number else incremental_point(before, self._state)
        Chain(self.store).append(point)
        self._state = replace(self._state, header=point.header)
        return number

    def _upload(self, key):
        encoder = DataObjectEncoder()
        self._sizes[key] = self.store.put(key, encoder.encode(batches for _, batches in self._pending.values()))
        for (name, (start, _)), entry in zip(self._pending.items(), encoder.entries, strict=True):
            partition = self.partitions[name]
            start = max(start, partition.log_start_offset)
            self.change(*name, ranges=(*partition.ranges, Range(start, partition.end_offset, EPOCH, key, *entry)))
        self._pending = {}


def node_config(**properties):
    settings = {**PROPERTIES, **{key.replace("_", "."): value for key, value in properties.items()}}
    return load_node_config(overrides=[f"{key}={value}" for key, value in settings.items()]).config


def member_config(node_id, voters=(1, 2, 3)):
    return node_config(
        node_id=node_id,
        process_roles="broker,controller",
        controller_listener_names="CONTROLLER",
        listeners=f"PLAINTEXT://127.0.0.{node_id}:9092,CONTROLLER://127.0.0.{node_id}:9093",
        controller_quorum_voters=",".join(f"{each}@127.0.0.{each}:9093" for each in voters),
    )


_RANDOM = SeededRandom(1)


def restore_with_result(store, files=None, config=None, **options):
    files = files or MemoryFiles()
    if isinstance(files, MemoryFiles) and not files.now_ms:
        files.now_ms = START_MS  # Replayed producers count from their segment's modification time.
    nodes = [(config or node_config(), files)]
    return files, restore(store, nodes, RestoreOptions(**options), _RANDOM, START_MS + 3_600_000)


def restore_node(store, files=None, config=None, **options):
    """Returns the node's disk and the plan."""
    files, result = restore_with_result(store, files, config, **options)
    return files, result.plan


def restore_skipping_damage(store, files=None, config=None, **options):
    """Returns the node's disk, and the topic, start offset and end offset of each loss."""
    files, result = restore_with_result(store, files, config, force=True, skips_damage=True, **options)
    return files, [(each.topic, each.start_offset, each.end_offset) for each in result.losses]


def damage(store, value):
    """Changes a bit of the value, in the one data object that has it."""
    ((key, data),) = ((key, data) for key, data in contents(store).items() if key.startswith("data/") and value in data)
    store.put(key, [data.replace(value, bytes([value[0] ^ 1]) + value[1:])])


def open_log(files, name, partition=0):
    key = TopicPartition(name, partition)
    start = decode_offsets(files.read_bytes(f"{DATA}/{LOG_START_OFFSET_CHECKPOINT}")).get(key, 0)
    directory = f"{DATA}/{name}-{partition}"
    return Log.open(files, directory, key, LogConfig(), now_ms=START_MS, log_start_offset=start, clean_shutdown=True)


def batches_of(log):
    return [batch for segment in log.segments for batch in segment.batches(0)]


def records_of(log):
    return [record for batch in batches_of(log) if not batch.is_control for record in batch.records()]
