"""Snapshots of the metadata: file names, the writer that a state machine fills, and reading them back.

    OFFSET-EPOCH.checkpoint        20 and 10 digits; OFFSET is that of the first record after the snapshot
    OFFSET-EPOCH.checkpoint.part   being written (Kafka puts a random infix before the suffix); discarded after a crash
    OFFSET-EPOCH.checkpoint.deleted

A snapshot is a log of its own, with offsets from 0 and the epoch that is in its file name. It has three parts:

1. A control batch with SNAPSHOT_HEADER. From kraft.version 1 on, this batch also has KRAFT_VERSION and KRAFT_VOTERS.
2. Batches of metadata records.
3. A control batch with SNAPSHOT_FOOTER.

A snapshot covers only records below the high watermark, so all of it is committed. The one exception is 0-0, the
bootstrap snapshot, which is written when the node's disk is formatted. That snapshot's records take effect only once a
controller has appended them to the log.

Counterparts in Kafka: Snapshots, RecordsSnapshotWriter, RecordsSnapshotReader (KIP-630, KIP-853).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec

from protocol.errors import DecodeError
from protocol.ids import OffsetAndEpoch
from protocol.messages.control_records import SnapshotFooterRecord, SnapshotHeaderRecord
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.builder import RecordsBuilder
from protocol.records.control import ControlRecordType
from protocol.schema import Message
from raft.log import Buffer, RawSnapshotReader, RawSnapshotWriter
from raft.records import (
    ControlRecord,
    control_batch,
    control_records,
    data_records,
    encode_metadata_record,
    kraft_version_record,
    voters_record,
)
from raft.voters import VoterSet

SUFFIX = ".checkpoint"
PARTIAL_SUFFIX = ".checkpoint.part"
DELETED_SUFFIX = ".checkpoint.deleted"
_OFFSET_DIGITS, _EPOCH_DIGITS = 20, 10

BATCH_SIZE_BYTES = 128 * 1024
READ_SIZE_BYTES = 1024 * 1024
RECORDS_AT_A_TIME = 256


class SnapshotName(NamedTuple):
    snapshot_id: OffsetAndEpoch
    suffix: str


def file_name(snapshot_id: OffsetAndEpoch, suffix: str = SUFFIX) -> str:
    return f"{snapshot_id.offset:0{_OFFSET_DIGITS}}-{snapshot_id.epoch:0{_EPOCH_DIGITS}}{suffix}"


def parse_file_name(name: str) -> SnapshotName | None:
    """Reads the file name of a snapshot. Returns None for any other name."""
    suffix = next((suffix for suffix in (PARTIAL_SUFFIX, DELETED_SUFFIX, SUFFIX) if name.endswith(suffix)), None)
    offset, dash, rest = name[:_OFFSET_DIGITS], name[_OFFSET_DIGITS : _OFFSET_DIGITS + 1], name[_OFFSET_DIGITS + 1 :]
    epoch = rest[:_EPOCH_DIGITS]
    if suffix is None or dash != "-" or not (offset + epoch).isdecimal() or len(epoch) != _EPOCH_DIGITS:
        return None
    return SnapshotName(OffsetAndEpoch(int(offset), int(epoch)), suffix)


# ---- writing


def header_batch(snapshot_id: OffsetAndEpoch, timestamp: int, now_ms: int, membership: MembershipAt) -> bytes:
    records = [
        ControlRecord(ControlRecordType.SNAPSHOT_HEADER, SnapshotHeaderRecord(last_contained_log_timestamp=timestamp))
    ]
    if membership.kraft_version > 0:
        records.append(kraft_version_record(membership.kraft_version))
        if membership.voters is not None:
            records.append(voters_record(membership.voters))
    return control_batch(records, 0, snapshot_id.epoch, now_ms)


class MembershipAt(msgspec.Struct, frozen=True):
    """The kraft.version and the voter set that were in force at some offset."""

    kraft_version: int
    voters: VoterSet | None


class SnapshotWriter:
    """Encodes metadata records into the batches of a snapshot file.

    `append` writes to the page cache and `finish` adds the footer; the caller then makes the file durable.
    """

    def __init__(self, raw: RawSnapshotWriter, timestamp: int, now_ms: int, membership: MembershipAt) -> None:
        self._raw = raw
        self._now_ms = now_ms
        header = header_batch(raw.snapshot_id, timestamp, now_ms, membership)
        raw.append(header)
        self._next_offset = next(iter_batches(header)).next_offset
        self._builder: RecordsBuilder | None = None

    @property
    def snapshot_id(self) -> OffsetAndEpoch:
        return self._raw.snapshot_id

    @property
    def size(self) -> int:
        return self._raw.size + (0 if self._builder is None else self._builder.size)

    def append(self, records: Iterable[tuple[Message, int]]) -> None:
        for message, version in records:
            if self._builder is None:
                self._builder = RecordsBuilder(self._next_offset, partition_leader_epoch=self.snapshot_id.epoch)
            self._builder.append(self._now_ms, None, encode_metadata_record(message, version))
            if self._builder.size >= BATCH_SIZE_BYTES:
                self._flush()

    def _flush(self) -> None:
        if self._builder is not None:
            self._raw.append(self._builder.build())
            self._next_offset = self._builder.last_offset + 1
            self._builder = None

    def finish(self) -> None:
        self._flush()
        footer = ControlRecord(ControlRecordType.SNAPSHOT_FOOTER, SnapshotFooterRecord())
        self._raw.append(control_batch([footer], self._next_offset, self.snapshot_id.epoch, self._now_ms))


class MetadataSnapshotWriter:
    """A metadata snapshot that this node is writing.

    Call `append` any number of times, and then `freeze` to keep the snapshot or `close` to discard it.
    """

    def __init__(
        self, raw: RawSnapshotWriter, writer: SnapshotWriter, freeze: Callable[[RawSnapshotWriter], Awaitable[None]]
    ) -> None:
        self._raw = raw
        self._writer = writer
        self._freeze = freeze
        self._is_frozen = False

    @property
    def snapshot_id(self) -> OffsetAndEpoch:
        return self._raw.snapshot_id

    @property
    def size(self) -> int:
        return self._writer.size

    def append(self, records: Sequence[tuple[Message, int]]) -> None:
        self._writer.append(records)

    async def freeze(self) -> None:
        """Makes the snapshot durable and visible. From then on, this node loads the snapshot at a restart, and new
        quorum members can fetch it.
        """
        self._writer.finish()
        await self._freeze(self._raw)
        self._is_frozen = True

    def close(self) -> None:
        if not self._is_frozen:
            self._raw.close()


# ---- reading


class SnapshotError(Exception):
    """Raised for a snapshot that is incomplete or corrupt. A snapshot holds committed records, so this node cannot
    continue without it.
    """


def read_all(raw: RawSnapshotReader) -> bytes:
    """Reads the whole snapshot. This waits for the disk."""
    parts: list[bytes] = []
    position = 0
    while position < raw.size:
        part = raw.read(position, READ_SIZE_BYTES)
        if not part:
            break
        parts.append(part)
        position += len(part)
    return b"".join(parts)


def intact_batches(snapshot_id: OffsetAndEpoch, content: Buffer) -> Iterator[RecordBatch]:
    """Yields a snapshot's batches in order. Raises SnapshotError at a damaged batch."""
    try:
        for batch in iter_batches(memoryview(content)):
            if not batch.is_valid_crc():
                raise SnapshotError(f"{file_name(snapshot_id)} is damaged at byte {batch.position}")
            yield batch
    except DecodeError as error:
        raise SnapshotError(f"{file_name(snapshot_id)}: {error}") from None


def read_control_records(snapshot_id: OffsetAndEpoch, content: Buffer) -> list[ControlRecord]:
    """Returns a snapshot's control records, the header first."""
    records: list[ControlRecord] = []
    for batch in intact_batches(snapshot_id, content):
        if batch.is_control:
            records += _control_records(snapshot_id, batch)
    if not records or not isinstance(records[0].message, SnapshotHeaderRecord):
        raise SnapshotError(f"{file_name(snapshot_id)} does not begin with a header")
    return records


def read_last_contained_timestamp(raw: RawSnapshotReader) -> int:
    """Returns the timestamp of the last record that a snapshot covers. The timestamp is read from the snapshot's
    header.

    This waits for the disk.
    """
    head = raw.read(0, READ_SIZE_BYTES)
    try:
        batch = next(iter_batches(memoryview(head), partial_tail=True))
    except StopIteration, DecodeError:
        raise SnapshotError(f"{file_name(raw.snapshot_id)} does not begin with a batch") from None
    records = _control_records(raw.snapshot_id, batch) if batch.is_control else []
    return _header(raw.snapshot_id, records).last_contained_log_timestamp


def _control_records(snapshot_id: OffsetAndEpoch, batch: RecordBatch) -> list[ControlRecord]:
    try:
        return control_records(batch)
    except DecodeError as error:
        raise SnapshotError(f"{file_name(snapshot_id)}: {error}") from None


def _header(snapshot_id: OffsetAndEpoch, records: Sequence[ControlRecord]) -> SnapshotHeaderRecord:
    message = records[0].message if records else None
    if not isinstance(message, SnapshotHeaderRecord):
        raise SnapshotError(f"{file_name(snapshot_id)} does not begin with a header")
    return message


class LoadedSnapshot:
    """A metadata snapshot in memory. `batches` decodes the records lazily, so a Raft listener can replay them at its
    own pace.
    """

    def __init__(self, snapshot_id: OffsetAndEpoch, content: Buffer) -> None:
        self.snapshot_id = snapshot_id
        self.control_records = read_control_records(snapshot_id, content)
        self._content = content

    @property
    def last_contained_log_timestamp(self) -> int:
        return _header(self.snapshot_id, self.control_records).last_contained_log_timestamp

    @property
    def batches(self) -> Iterator[Sequence[tuple[Message, int]]]:
        """The snapshot's metadata records, in lists of a few hundred. Raises SnapshotError if a record is malformed."""
        chunk: list[tuple[Message, int]] = []
        for batch in iter_batches(memoryview(self._content)):
            if batch.is_control:
                continue
            for record in self._records(batch):
                chunk.append(record)
                if len(chunk) >= RECORDS_AT_A_TIME:
                    yield chunk
                    chunk = []
        if chunk:
            yield chunk

    def _records(self, batch: RecordBatch) -> Iterator[tuple[Message, int]]:
        try:
            yield from data_records(batch)
        except DecodeError as error:
            raise SnapshotError(f"{file_name(self.snapshot_id)}: {error}") from None
