"""Reads and writes the bootstrap records: the first records of a metadata log. They are chosen when the node is
formatted.

The first active controller of a cluster appends these records to the log. Until then, they are stored in a file that
has the snapshot format. In that file, the offsets begin at 0 and the epoch is 0:

    SNAPSHOT_HEADER (a control batch) | metadata records | SNAPSHOT_FOOTER (a control batch)

Which file that is depends on the metadata.version:

- From 4.4 on, the bootstrap records are in the first snapshot of the metadata log, together with the list of voters.
- Before 4.4, they are in bootstrap.checkpoint in every log directory. The first snapshot then has only the voters.

A directory without bootstrap records was formatted before Kafka introduced them. It is bootstrapped with the newest
metadata.version. Counterpart: BootstrapMetadata (KIP-778, KIP-1170).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from broker.metadata.image_records import VersionedRecord
from protocol.errors import DecodeError
from protocol.features import (
    KRAFT_VERSION,
    LATEST_METADATA_VERSION,
    METADATA_VERSION,
    MINIMUM_METADATA_VERSION,
    MetadataVersion,
)
from protocol.messages.control_records import SnapshotFooterRecord
from protocol.metadata.configs import FeatureLevelRecord
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.control import ControlRecordType
from raft.events import METADATA_TOPIC_PARTITION
from raft.log import BOOTSTRAP_SNAPSHOT_ID
from raft.records import ControlRecord, control_batch, data_batch, data_records
from raft.snapshots import MembershipAt, file_name, header_batch
from storage.files import Files

BOOTSTRAP_CHECKPOINT: Final = "bootstrap.checkpoint"
_UNKNOWN: Final = MembershipAt(0, None)


class BootstrapMetadata(NamedTuple):
    records: Sequence[VersionedRecord]
    source: str

    @classmethod
    def of_levels(cls, levels: Mapping[str, int], source: str) -> BootstrapMetadata:
        """Returns the bootstrap records that set these feature levels. The record for metadata.version comes first,
        because readers expect it there. Features at level 0 get no record.
        """
        names = [METADATA_VERSION, *sorted(name for name in levels if name not in (METADATA_VERSION, KRAFT_VERSION))]
        records = [(FeatureLevelRecord(name=name, feature_level=levels[name]), 0) for name in names if levels[name] > 0]
        return cls(records, source)

    def level(self, name: str) -> int:
        levels = [level for feature, level in self.levels() if feature == name]
        return levels[-1] if levels else 0

    def levels(self) -> list[tuple[str, int]]:
        return [
            (record.name, record.feature_level) for record, _ in self.records if isinstance(record, FeatureLevelRecord)
        ]

    @property
    def metadata_version(self) -> MetadataVersion:
        return MetadataVersion(self.level(METADATA_VERSION) or MINIMUM_METADATA_VERSION)


def default_bootstrap() -> BootstrapMetadata:
    return BootstrapMetadata.of_levels({METADATA_VERSION: LATEST_METADATA_VERSION}, "the default")


def encode_bootstrap(bootstrap: BootstrapMetadata, now_ms: int, membership: MembershipAt = _UNKNOWN) -> bytes:
    """Encodes the bootstrap records as a snapshot file, including kraft.version and the voters if `membership` has
    them.
    """
    header = header_batch(BOOTSTRAP_SNAPSHOT_ID, now_ms, now_ms, membership)
    offset = next(iter_batches(header)).next_offset
    data = data_batch(bootstrap.records, offset, 0, now_ms) if bootstrap.records else b""
    footer = ControlRecord(ControlRecordType.SNAPSHOT_FOOTER, SnapshotFooterRecord())
    return header + data + control_batch([footer], offset + len(bootstrap.records), 0, now_ms)


def decode_bootstrap(data: bytes, source: str) -> BootstrapMetadata:
    """Decodes a file of bootstrap records. Raises DecodeError if it is damaged or sets no metadata.version."""
    bootstrap = BootstrapMetadata(_records(data, source), source)
    if not bootstrap.level(METADATA_VERSION):
        raise DecodeError(f"{source} names no metadata.version")
    return bootstrap


def read_bootstrap(files: Files, directory: str) -> BootstrapMetadata:
    snapshot = f"{directory}/{METADATA_TOPIC_PARTITION}/{file_name(BOOTSTRAP_SNAPSHOT_ID)}"
    for path in (snapshot, f"{directory}/{BOOTSTRAP_CHECKPOINT}"):
        if not files.exists(path):
            continue
        data = files.read_bytes(path)
        try:
            if path != snapshot or _records(data, path):  # The snapshot may have the voters alone.
                return decode_bootstrap(data, path)
        except DecodeError as error:
            raise DecodeError(f"{path} is damaged: {error}") from None
    return default_bootstrap()


def _records(data: bytes, source: str) -> list[VersionedRecord]:
    records: list[VersionedRecord] = []
    for batch in iter_batches(memoryview(data)):
        if not isinstance(batch, RecordBatch) or not batch.is_valid_crc():
            raise DecodeError(f"{source} is damaged")
        if not batch.is_control:
            records += data_records(batch)
    return records
