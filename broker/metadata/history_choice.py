"""Reads and writes the files in which `barnabas keep-history` (`fsck/history/`) records which node's metadata history
to keep. All functions block on the disk.
"""

from __future__ import annotations

from typing import Final

import msgspec

from protocol.errors import DecodeError
from protocol.extensions.files import HISTORY_CHOICE, KEPT_METADATA
from protocol.records.batch import RecordBatch
from storage.damage.batch_chain import BatchChain
from storage.files import Files, ReadableFiles

EPOCH_GAP: Final = 10_000
"""How much `barnabas keep-history` adds to the Raft epoch and the partitions' leader epochs. It raises these epochs in
the metadata that the operator has chosen to keep.

The new leader epochs must be above all epochs in the partitions' logs. Each node checks this at its next start.

The value must stay well below `LEAP_MAX` in `fsck/checks/epochs.py`. `fsck` reports damage if the leader epoch rises by
more than `LEAP_MAX` from one batch to the next.
"""


class HistoryChoice(msgspec.Struct, frozen=True):
    """The operator's choice of which node's metadata to keep, after the nodes' metadata logs have diverged.
    `barnabas keep-history` writes the choice to a file on the node.

    At its next start, the node moves aside the logs that were not chosen, and then deletes the file.
    """

    choices_min: int
    """The lowest choice count that this node accepts in the cluster's metadata.

    The choice count says how many times `barnabas keep-history` has chosen this metadata
    (`protocol/extensions/histories.py`). The operator must run the command on every node, but only the run on the
    chosen node raises the count. So a count below `choices_min` shows that the operator has skipped the chosen node.
    This node then refuses to start.
    """
    raft_epoch_min: int
    """This node votes only for a candidate whose log has reached at least this Raft epoch."""
    discarded_folder: str | None = None
    """The folder to which this node's metadata log is moved, if the operator has chosen to keep another node's
    metadata. None if this node's metadata is kept."""
    awaited_id: int | None = None
    """The id of the node whose metadata the operator has chosen to keep. No quorum leader is elected until the chosen
    node takes part. The value is None on the chosen node itself."""
    awaited_addresses: dict[str, tuple[str, int]] = {}
    """The known controller addresses of the node `awaited_id`, whose metadata the operator has chosen to keep. Maps a
    listener name to (host, port)."""


def read_choice(files: ReadableFiles, log_dir: str) -> HistoryChoice | None:
    """Reads the file in which `barnabas keep-history` has recorded which node's metadata to keep. Returns None if there
    is no such file. Raises DecodeError if the file is damaged.
    """
    path = f"{log_dir}/{HISTORY_CHOICE}"
    if not files.exists(path):
        return None
    try:
        return msgspec.json.decode(files.read_bytes(path), type=HistoryChoice)
    except msgspec.DecodeError as error:
        raise DecodeError(
            f"{path} is damaged ({error}): remove it, and run `barnabas keep-history` again on all nodes"
        ) from None


def write_choice(files: Files, log_dir: str, choice: HistoryChoice) -> None:
    files.write_atomically(f"{log_dir}/{HISTORY_CHOICE}", msgspec.json.encode(choice))


def remove_choice(files: Files, log_dir: str) -> None:
    files.remove(f"{log_dir}/{HISTORY_CHOICE}")
    files.sync_dir(log_dir)


def find_kept_batch(files: ReadableFiles, log_dir: str, offset: int) -> tuple[int, int] | None:
    """Returns the (epoch, timestamp) of the batch at `offset` in a saved copy of the metadata log, or None if there is
    no such batch. `barnabas keep-history` saves the copy when the operator chooses to keep that log.

    Each backup point (a point in time that can be restored) has the offset, epoch and timestamp of one metadata batch.
    A broker uses this function to check a point that was written before `keep-history` ran. If the saved copy has the
    point's batch, the point was made from the metadata that the operator has kept.
    """
    path = f"{log_dir}/{KEPT_METADATA}"
    if files.exists(path):
        for batch in BatchChain(files.open(path), files.file_size(path), 0, None):
            if isinstance(batch, RecordBatch) and batch.base_offset <= offset < batch.next_offset:
                return batch.partition_leader_epoch, batch.max_timestamp
    return None
