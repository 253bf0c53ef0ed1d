"""Reads one backup point: its metadata, its partitions, and their bytes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any, Protocol, TypeVar

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage, MetadataProvenance
from protocol.errors import DecodeError
from protocol.ids import TopicIdPartition
from protocol.metadata.serde import decode_record
from protocol.records.batch import iter_batches
from protocol.records.record import Record
from restore.layout import Read, plan_reads
from storage.backup.chain import Chain
from storage.backup.data_objects import check_range
from storage.backup.encoding import BackupFormatError
from storage.backup.points import PartitionBackup, PointHeader, Range
from storage.remote.errors import ObjectNotFoundError
from storage.remote.object_store import ObjectStore

T = TypeVar("T")


class MapFunction(Protocol):
    """Like `map`. It may work ahead on other threads, but only by a few items."""

    def __call__(self, function: Callable[[Any], T], items: Iterable[Any], /) -> Iterator[T]: ...


class BackupPoint:
    """Raises BackupFormatError and StoreError."""

    def __init__(self, store: ObjectStore, number: int, map_function: MapFunction = map) -> None:
        self._store = store
        self.map = map_function
        chain = Chain(store)
        self.state = chain.state(number)
        self.header = self.state.header
        self.image = read_image(chain, self.header)

    def partition(self, name: TopicIdPartition) -> PartitionBackup:
        empty = PartitionBackup(topic_id=name.topic_id, partition=name.partition)
        return self.state.partitions.get(empty.key, empty)

    def partitions(self) -> Iterator[tuple[TopicIdPartition, PartitionBackup]]:
        for topic, number, _ in self.image.topics.partitions():
            name = TopicIdPartition(topic.id, topic.name, number)
            yield name, self.partition(name)

    def read(self, reads: Iterable[Read[T]]) -> Iterator[list[tuple[memoryview, T]]]:
        """Yields for each read the verified bytes of its ranges, with their destinations."""
        return self.map(partial(read_ranges, self._store), reads)

    def records(self, topic: str) -> Iterator[Record]:
        """Yields the records of a topic without transactions, in no particular order."""
        found = self.image.topics.by_name.get(topic)
        if found is None:
            return
        ranges: list[tuple[Range, int]] = []
        for number in found.partitions:
            partition = self.partition(TopicIdPartition(found.id, topic, number))
            ranges += ((each, partition.log_start_offset) for each in partition.ranges)
        for parts in self.read(plan_reads(ranges)):
            for data, start_offset in parts:
                for batch in iter_batches(data):
                    if not batch.is_control:
                        yield from (each for each in batch.records() if each.offset >= start_offset)


def read_ranges(store: ObjectStore, read: Read[T]) -> list[tuple[memoryview, T]]:
    try:
        data = memoryview(store.get_range(read.key, read.position, read.size))
    except ObjectNotFoundError:
        raise BackupFormatError(f"{read.key} is missing from the backup") from None
    found = []
    for each, destination in read.ranges:
        start = each.position - read.position
        check_range(each, part := data[start : start + each.size])
        found.append((part, destination))
    return found


def read_image(chain: Chain, header: PointHeader) -> MetadataImage:
    delta = MetadataDelta(EMPTY_IMAGE)
    try:
        for data in chain.metadata_records(header):
            delta.replay(decode_record(data)[0])
    except (DecodeError, ValueError) as error:
        raise BackupFormatError(f"{header.metadata_key} has a record that this release cannot read: {error}") from None
    return delta.apply(MetadataProvenance())
