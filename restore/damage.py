"""Recovers the intact batches from damaged parts of a backup. Also tracks which offsets a restore loses."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec

from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch, iter_batches
from protocol.wire import Buffer
from restore.errors import DamagedLogError
from storage.backup.data_objects import check_range
from storage.backup.encoding import BackupFormatError
from storage.backup.points import Range
from storage.damage.batch_chain import BatchChain
from storage.damage.holes import Defect
from storage.files import BytesReader, PositionalReader


class Damage(NamedTuple):
    """A range of one partition's offsets that cannot be read from the backup. `end_offset` is exclusive."""

    start_offset: int
    end_offset: int
    reason: str


class Loss(msgspec.Struct, frozen=True, order=True):
    topic: str
    partition: int
    start_offset: int
    end_offset: int
    reason: str
    is_aborted: bool = False
    """Whether this entry describes a transaction that the restore has aborted, rather than missing records.

    If True, the offset range only says where the transaction lies in the log. The transaction's records are restored,
    but count as aborted. Other producers' records in that range are not affected.
    """


class Losses:
    """Collects the offsets that a restore loses, and decides whether the restore skips damaged data or fails."""

    def __init__(self, *, skips_damage: bool, known: Iterable[Loss] = ()) -> None:
        self.skips_damage = skips_damage
        self._by_partition: dict[TopicPartition, set[Loss]] = {}
        for loss in known:
            self.add(loss)

    def report(self, name: TopicPartition, damage: Damage, start_offset: int = 0) -> None:
        """Marks the offsets of `damage` as lost, or raises DamagedLogError if this restore is not allowed to skip
        damage.

        Offsets below `start_offset` are ignored.
        """
        start_offset = max(start_offset, damage.start_offset)
        if start_offset >= damage.end_offset:
            return
        if not self.skips_damage:
            raise DamagedLogError(
                f"{name} has a damaged batch, or has lost one: {damage.reason}. If the stores are mounted and are the "
                "right ones, `barnabas restore --skip-damage` restores everything else, and lists the lost offsets"
            )
        self.add(Loss(name.topic, name.partition, start_offset, damage.end_offset, damage.reason))

    def add(self, loss: Loss) -> None:
        self._by_partition.setdefault(TopicPartition(loss.topic, loss.partition), set()).add(loss)

    def __iter__(self) -> Iterator[Loss]:
        return iter(sorted(loss for some in self._by_partition.values() for loss in some))

    def missing_offsets(self, name: TopicPartition) -> list[range]:
        """Returns a partition's lost offsets as ascending ranges, with adjacent ones merged."""
        merged: list[range] = []
        for loss in sorted(each for each in self._by_partition.get(name, ()) if not each.is_aborted):
            if merged and loss.start_offset <= merged[-1].stop:
                merged[-1] = range(merged[-1].start, max(merged[-1].stop, loss.end_offset))
            else:
                merged.append(range(loss.start_offset, loss.end_offset))
        return merged


class RangeContent(NamedTuple):
    data: Buffer
    """The bytes of the intact batches in a range that was downloaded from the backup."""
    damage: Sequence[Damage] = ()


def lost_range(expected: Range, reason: str) -> RangeContent:
    return RangeContent(b"", [Damage(expected.start_offset, expected.end_offset, reason)])


def checked_range(expected: Range, data: memoryview) -> RangeContent:
    """Checks a range of batches that was downloaded from the backup. Returns the intact batches, and the offsets that
    are lost to damage.

    The range has a checksum, but the checksum was computed during the upload. It cannot reveal batches that were
    damaged before the upload, so each batch is checked as well.
    """
    try:
        check_range(expected, data)
        _check_batches(expected, data)
    except BackupFormatError as error:
        return salvage(expected, bytes(data), str(error))
    return RangeContent(data)


def _check_batches(expected: Range, data: memoryview) -> None:
    # The first batch may begin before the range, where the log was trimmed.
    for found in BatchChain(BytesReader(data), len(data), 0, expected.end_offset).with_holes():
        if isinstance(found, Defect) or found.last_offset < expected.start_offset:
            problem = str(found) if isinstance(found, Defect) else f"offset {found.base_offset} is out of order"
            raise BackupFormatError(
                f"{expected.key} has a damaged batch in the range at byte {expected.position}: {problem}"
            )


def salvage(expected: Range, data: bytes, reason: str, holes: Sequence[range] = ()) -> RangeContent:
    """Recovers as much as possible from a damaged range of batches in the backup. Returns the batches that can be
    trusted, and the lost offsets.

    A batch that touches a byte range in `holes` is dropped, whatever its checksum says.
    """
    start_offset, end_offset = expected.start_offset, expected.end_offset
    found = intact_batches(BytesReader(data), len(data), range(start_offset, end_offset), expected.last_epoch)
    batches = [each for each in found if not isinstance(each, Damage)]
    if _has_valid_checksums(data):
        # The damage may be in an offset or an epoch, which the checksum of a batch does not cover.
        confirmed = list(_confirmed(batches, expected))
        batches = confirmed if sum(each.size for each in confirmed) < len(data) else []
    for hole in holes:
        batches = [each for each in batches if each.position + each.size <= hole.start or each.position >= hole.stop]
    damage, position, next_offset = [], 0, start_offset
    for batch in batches:
        if batch.position > position:
            damage.append(Damage(next_offset, batch.base_offset, reason))
        position, next_offset = batch.position + batch.size, batch.next_offset
    if position < len(data):
        damage.append(Damage(next_offset, end_offset, reason))
    return RangeContent(b"".join(each.buffer for each in batches), damage)


def _has_valid_checksums(data: bytes) -> bool:
    try:
        return all(each.is_valid_crc() for each in iter_batches(data))
    except DecodeError:
        return False


def _confirmed(batches: Sequence[RecordBatch], expected: Range) -> Iterator[RecordBatch]:
    """Yields the batches whose offset and leader epoch are plausible. The CRC covers neither field.

    - The offset is plausible if the batch adjoins a neighbouring batch without a gap. It is also plausible if the batch
      begins or ends the `expected` range.
    - The epoch is plausible if a neighbouring batch has the same epoch. It is also plausible if it equals the range's
      last epoch, as recorded in the backup.
    """
    for number, batch in enumerate(batches):
        neighbours = [*batches[max(number - 1, 0) : number], *batches[number + 1 : number + 2]]
        has_offset = (
            batch.base_offset == expected.start_offset
            or batch.next_offset == expected.end_offset
            or any(
                batch.base_offset == each.next_offset or batch.next_offset == each.base_offset for each in neighbours
            )
        )
        epochs = (expected.last_epoch, *(each.partition_leader_epoch for each in neighbours))
        if has_offset and batch.partition_leader_epoch in epochs:
            yield batch


def intact_batches(
    reader: PositionalReader, size: int, offsets: range, last_epoch: int
) -> Iterator[RecordBatch | Damage]:
    """Reads the batches of the offset range `offsets` from `reader`. Yields each intact batch, and a `Damage` for each
    range of lost offsets, in offset order.

    `last_epoch` is the leader epoch of the last offset in `offsets`, or -1 if that epoch is unknown.
    """
    for found in BatchChain(reader, size, offsets.start, offsets.stop).with_holes(last_epoch):
        yield Damage(found.start_offset, found.end_offset, found.problem) if isinstance(found, Defect) else found
