"""Writes the migration's output directory: node-ID.properties for each node, and one metadata snapshot for all nodes.

The snapshot is in Raft's format. Each node copies the snapshot into its metadata log at its first start (takeover.py),
and so all voters begin with the same committed records.

A cluster may be migrated, rolled back and migrated again. The controller's epoch grows across all these steps. A
migration gives the snapshot an epoch one above the controller epoch in ZooKeeper. A rollback (`--undo`) writes the last
KRaft epoch back to ZooKeeper as the controller epoch. So a higher epoch always means a more recent snapshot or metadata
log.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from broker.metadata.image import MetadataImage
from broker.metadata.image_records import image_records
from broker.metadata.snapshot_files import SnapshotFileWriter
from protocol.ids import OffsetAndEpoch
from raft.snapshots import MembershipAt, SnapshotWriter, file_name
from storage.files import Files, make_dirs_durably

STATIC_QUORUM: Final = MembershipAt(0, None)
"""The quorum membership that the migration's snapshot stores.

It is a static quorum (kraft.version 0), so the voters are listed in the property files.
"""


def snapshot_of(image: MetadataImage, controller_epoch: int) -> OffsetAndEpoch:
    """Returns the id (offset and epoch) of the metadata snapshot that the migration writes.

    The offset is the number of records in `image`. The epoch is one above that of the ZooKeeper-mode controller.
    """
    return OffsetAndEpoch(sum(1 for _ in image_records(image)), controller_epoch + 1)


def metadata_file(snapshot_id: OffsetAndEpoch) -> str:
    return file_name(snapshot_id)


def write_bundle(
    files: Files,
    directory: str,
    snapshot_id: OffsetAndEpoch,
    image: MetadataImage,
    properties: Mapping[int, str],
    timestamp_ms: int,
) -> None:
    """Writes the metadata snapshot and the nodes' property files, each atomically.

    A repeated call writes identical files.
    """
    make_dirs_durably(files, directory)
    raw = SnapshotFileWriter(files, directory, snapshot_id)
    try:
        writer = SnapshotWriter(raw, timestamp_ms, timestamp_ms, STATIC_QUORUM)
        writer.append(image_records(image))
        writer.finish()
        raw.freeze()
    finally:
        raw.close()
    for node_id, text in properties.items():
        files.write_atomically(f"{directory}/{properties_file(node_id)}", text.encode())


def properties_file(node_id: int) -> str:
    return f"node-{node_id}.properties"
