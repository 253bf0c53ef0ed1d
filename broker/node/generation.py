"""Finds a node's *generation*: the id of the restore from backup that produced its data.

Nodes from different restores must not form one cluster (`network/generations.py`). So a node has to know its generation
before it talks to other nodes.
"""

from __future__ import annotations

from collections.abc import Callable

from broker.metadata.image import MetadataImage
from broker.metadata.raft_log import KafkaMetadataLog
from broker.network.generations import ORIGINAL, UNKNOWN
from config.restore_keys import GENERATION, METADATA_OFFSET_GAP
from protocol.extensions.files import RESTORE_GENERATION
from protocol.extensions.histories import HISTORY_OFFSETS
from protocol.metadata.configs import ConfigRecord
from raft.snapshots import LoadedSnapshot, read_all
from storage.files import Files


class NodeGeneration:
    def __init__(self, log: KafkaMetadataLog, stored: str, image: Callable[[], MetadataImage]) -> None:
        """`stored` is the result of `read_generation`: the generation that is saved on the node's disk, or UNKNOWN.

        Each restore from a backup has an id. A node's generation is the id of the restore that produced its data.
        """
        self._log = log
        self._known = stored
        self._image = image

    def __call__(self) -> str:
        """Returns the node's generation: the id of the backup restore that produced the node's data.

        A node that started without metadata takes the generation from the first metadata that it receives.
        """
        if self._known == UNKNOWN and self._log.end_offset > 0:
            # Beyond the gap, a missing setting proves nothing: Apache Kafka drops the settings that it does not know.
            is_original = self._log.end_offset % HISTORY_OFFSETS < METADATA_OFFSET_GAP
            self._known = ORIGINAL if is_original else self._image().configs.of_cluster().get(GENERATION, UNKNOWN)
        return self._known


def read_generation(files: Files, directory: str, log: KafkaMetadataLog) -> str:
    """Returns the id of the backup restore that produced the directory's data, or UNKNOWN. Blocks on disk I/O."""
    path = f"{directory}/{RESTORE_GENERATION}"
    if log.end_offset == 0:
        return files.read_bytes(path).decode("ascii", "replace").strip() if files.exists(path) else UNKNOWN
    snapshot_id = log.latest_snapshot_id
    raw = None if snapshot_id is None or snapshot_id.offset < METADATA_OFFSET_GAP else log.open_snapshot(snapshot_id)
    if raw is None:
        return UNKNOWN
    for batch in LoadedSnapshot(raw.snapshot_id, read_all(raw)).batches:
        for record, _ in batch:
            if isinstance(record, ConfigRecord) and record.name == GENERATION and not record.resource_name:
                return record.value or UNKNOWN
    return UNKNOWN
