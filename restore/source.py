"""Reads one backup point: its metadata, its partitions, and the partitions' batches. Restoring and verifying a backup
both use this code.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage, MetadataProvenance
from protocol.errors import DecodeError
from protocol.ids import TopicIdPartition
from protocol.metadata.serde import decode_record
from protocol.records.batch import iter_batches
from protocol.records.record import Record
from restore.damage import Damage, Losses, RangeContent, checked_range, lost_range, salvage
from restore.layout import Read, plan_reads
from restore.point_run import MapFunction, PointRun
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.backup.points import PartitionBackup, PointHeader, Range
from storage.remote.errors import CorruptObjectError, ObjectNotFoundError, PartlyCorruptError
from storage.remote.object_store import ObjectStore


class BackupPoint:
    """One backup point, opened for reading its metadata, partitions and records.

    Its methods raise BackupFormatError and StoreError.
    """

    def __init__(
        self, store: ObjectStore, number: int, map_function: MapFunction = map, run: PointRun | None = None
    ) -> None:
        """Opens the backup point `number`.

        An incremental point cannot be read by itself. So this finds the last full point at or before `number`, and
        reads all points from there up to `number`. If the caller has already read these points, it passes them as
        `run`.
        """
        self._store = store
        self.map = map_function
        chain = Chain(store)
        self.run = run or PointRun.read(chain, number, map_function)
        self.header = self.run.header
        self.image = read_image(chain, self.header)

    def names(self, topic: str | None = None) -> list[TopicIdPartition]:
        """Returns the topic's partitions. If `topic` is None, returns all partitions."""
        topics = (each for each in self.image.topics.by_id.values() if topic in (None, each.name))
        return [TopicIdPartition(each.id, each.name, number) for each in topics for number in each.partitions]

    def partitions(
        self, names: Iterable[TopicIdPartition] | None = None
    ) -> Iterator[tuple[TopicIdPartition, PartitionBackup]]:
        wanted = self.names() if names is None else list(names)
        return zip(wanted, self.run.partitions((each.topic_id, each.partition) for each in wanted), strict=True)

    def read[T](self, reads: Iterable[Read[T]]) -> Iterator[list[tuple[RangeContent, T]]]:
        """Runs read requests against the object store, and yields one list for each request.

        A request covers one or more backed-up ranges of batches. The caller attaches a destination of type `T` to each
        range, such as the range's partition. The list has one pair for each range: (checked content, destination).
        """
        return self.map(partial(read_ranges, self._store), reads)

    def records(self, topic: str, losses: Losses) -> Iterator[tuple[int, Record]]:
        """Yields (partition, record) for each record of a non-transactional topic, in no particular order."""
        ranges: list[tuple[Range, tuple[TopicIdPartition, int]]] = []
        for name, backup in self.partitions(self.names(topic)):
            report_gaps(name, backup, losses)
            ranges += ((each, (name, backup.log_start_offset)) for each in backup.ranges)
        for parts in self.read(plan_reads(ranges)):
            for content, (name, start_offset) in parts:
                for damage in content.damage:
                    losses.report(name.topic_partition, damage, start_offset)
                for batch in iter_batches(content.data):
                    if not batch.is_control:
                        yield from ((name.partition, each) for each in batch.records() if each.offset >= start_offset)


def report_gaps(name: TopicIdPartition, backup: PartitionBackup, losses: Losses) -> None:
    for gap in backup.gaps:
        offsets = f"offsets {gap.start_offset} to {gap.end_offset - 1} of {name.topic_partition}"
        reason = f"the backup lacks {offsets}, which were damaged on the broker's disk"
        losses.report(name.topic_partition, Damage(gap.start_offset, gap.end_offset, reason), backup.start_offset)


def read_ranges[T](store: ObjectStore, read: Read[T]) -> list[tuple[RangeContent, T]]:
    """Runs one read request against the object store, and checks the data.

    A request covers one or more backed-up ranges of batches. The caller attaches a destination of type `T` to each
    range, such as the range's partition. The result has one pair for each range: (checked content, destination).

    Damaged or missing data is reported in the content. StoreError is raised only if the store itself fails.
    """
    try:
        data = memoryview(store.get_range(read.key, read.position, read.size))
    except PartlyCorruptError as error:
        return [(_readable_part(each, read.position, error), destination) for each, destination in read.ranges]
    except ObjectNotFoundError:
        return [(lost_range(each, missing_text(read.key)), destination) for each, destination in read.ranges]
    except CorruptObjectError as error:
        if len(read.ranges) == 1:
            return [(lost_range(each, str(error)), destination) for each, destination in read.ranges]
        # The object is too short, but its first ranges may be whole.
        singles = (Read(read.key, each.position, each.size, [(each, destination)]) for each, destination in read.ranges)
        return [part for single in singles for part in read_ranges(store, single)]
    return [
        (checked_range(each, data[each.position - read.position :][: each.size]), destination)
        for each, destination in read.ranges
    ]


def _readable_part(expected: Range, read_position: int, error: PartlyCorruptError) -> RangeContent:
    start = expected.position - read_position
    data = error.data[start : start + expected.size]
    if len(data) < expected.size:
        return lost_range(expected, str(error))
    holes = [range(each.start - start, each.stop - start) for each in error.holes]
    if any(each.start < len(data) and each.stop > 0 for each in holes):
        return salvage(expected, data, str(error), holes)
    return checked_range(expected, memoryview(data))


def missing_text(key: str) -> str:
    return f"{key} is missing from the backup"


def read_image(chain: Chain, header: PointHeader) -> MetadataImage:
    delta = MetadataDelta(EMPTY_IMAGE)
    try:
        for data in chain.metadata_records(header):
            delta.replay(decode_record(data)[0])
    except (DecodeError, ValueError) as error:
        raise BackupFormatError(f"{header.metadata_key} has a record that this release cannot read: {error}") from None
    return delta.apply(MetadataProvenance())
