"""Changes a node's files according to the plan that `planning.py` has made for `barnabas keep-history`.

If the command is interrupted at any step, running it again finishes the work.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from broker.metadata.history_choice import HistoryChoice, write_choice
from broker.metadata.image_records import image_records
from broker.metadata.log_damage import write_lost_end
from broker.metadata.raft_log import DIRECTORY_NAME
from broker.metadata.snapshot_files import SnapshotFileWriter
from fsck.history.export import HistoryExport, encode_export
from fsck.history.planning import DiscardPlan, KeepPlan, NodeFacts
from protocol.extensions.files import HISTORY_EXPORT, KEPT_METADATA, LOST_METADATA_END, OUTDATED_VOTER
from protocol.ids import OffsetAndEpoch, Uuid
from raft.events import METADATA_TOPIC_PARTITION
from raft.log import Buffer
from raft.snapshots import SnapshotWriter
from storage.directory_names import DirectoryKind, marked_name
from storage.files import Files
from storage.journal.guard import read_guard
from storage.leftovers import base_offsets_of
from storage.segment import LOG, file_name


def apply_plan(
    files: Files, facts: NodeFacts, plan: KeepPlan | DiscardPlan, new_uuid: Callable[[], Uuid], now_ms: int
) -> None:
    stray_name = marked_name(METADATA_TOPIC_PARTITION, DirectoryKind.STRAY, new_uuid())
    _remove(files, facts.metadata_dir, HISTORY_EXPORT)  # It is from an earlier choice.
    if isinstance(plan, DiscardPlan):
        _discard(files, facts, plan.choice, stray_name)
        if plan.imported is not None:
            _import(files, facts.metadata_dir, plan.imported)
    elif plan.needs_voter:
        _export(files, facts, plan, stray_name, now_ms)
    else:
        _keep(files, facts, plan, stray_name, now_ms)
    if not read_guard(files, facts.metadata_dir):  # A directory that the operator did not name may have a journal.
        _remove(files, facts.metadata_dir, OUTDATED_VOTER)


def _discard(files: Files, facts: NodeFacts, choice: HistoryChoice, stray_name: str) -> None:
    log_dir = facts.metadata_dir
    own_folder = stray_name if facts.metadata_folder == DIRECTORY_NAME else facts.metadata_folder
    # With an empty log, the node accepts any history. So both of its restrictions are on disk first.
    write_choice(files, log_dir, replace(choice, discarded_folder=own_folder))
    write_lost_end(files, log_dir, OffsetAndEpoch(0, choice.raft_epoch_min))
    if files.exists(f"{log_dir}/{KEPT_METADATA}"):  # It must no longer vouch for a backup.
        files.rename(f"{log_dir}/{KEPT_METADATA}", f"{log_dir}/{stray_name}{LOG}")
    _rename_folder(files, log_dir, DIRECTORY_NAME, stray_name)


def _keep(files: Files, facts: NodeFacts, plan: KeepPlan, stray_name: str, now_ms: int) -> None:
    log_dir = facts.metadata_dir
    if facts.metadata_folder != DIRECTORY_NAME:  # The operator has corrected the choice.
        _rename_folder(files, log_dir, DIRECTORY_NAME, stray_name)
        _rename_folder(files, log_dir, facts.metadata_folder, DIRECTORY_NAME)
    _remove(files, log_dir, LOST_METADATA_END)
    _write_kept_batches(files, log_dir, _read_batches(files, f"{log_dir}/{DIRECTORY_NAME}"))
    write_choice(files, log_dir, plan.choice)
    _write_snapshot(files, log_dir, plan.snapshot_id, _encode_snapshot(facts, plan, now_ms))


def _export(files: Files, facts: NodeFacts, plan: KeepPlan, stray_name: str, now_ms: int) -> None:
    """Exports this node's metadata to a file, and moves the node's metadata log aside.

    This is needed if the operator tells `barnabas keep-history` to keep the metadata log of a node that is not a voter.
    Only a voter can lead the quorum, so the operator must import the file on a voter. At its next start, this node
    waits for that import, and then fetches the metadata from the quorum.
    """
    voters = facts.membership.voters
    export = HistoryExport(
        cluster_id=facts.cluster_id,
        side=tuple(plan.side),
        voters={each.id: each.directory_id for each in voters.keys} if voters else dict.fromkeys(facts.voter_ids),
        offset=plan.snapshot_id.offset,
        epoch=plan.snapshot_id.epoch,
        snapshot=_encode_snapshot(facts, plan, now_ms),
        batches=_read_batches(files, f"{facts.metadata_dir}/{facts.metadata_folder}"),
    )
    _discard(files, facts, replace(plan.choice, awaited_id=facts.node_id), stray_name)
    _write_kept_batches(files, facts.metadata_dir, export.batches)
    files.write_atomically(f"{facts.metadata_dir}/{HISTORY_EXPORT}", encode_export(export))


def _import(files: Files, log_dir: str, imported: HistoryExport) -> None:
    _write_kept_batches(files, log_dir, imported.batches)
    files.make_dirs(f"{log_dir}/{DIRECTORY_NAME}")
    files.sync_dir(log_dir)
    _write_snapshot(files, log_dir, OffsetAndEpoch(imported.offset, imported.epoch), imported.snapshot)
    _remove(files, log_dir, LOST_METADATA_END)


def _read_batches(files: Files, folder: str) -> bytes:
    segments = [f"{folder}/{file_name(each, LOG)}" for each in base_offsets_of(files.list_dir(folder))]
    return b"".join(map(files.read_bytes, segments))


def _write_kept_batches(files: Files, log_dir: str, batches: bytes) -> None:
    if batches:
        files.write_atomically(f"{log_dir}/{KEPT_METADATA}", batches)


class _SnapshotBuffer:
    """A RawSnapshotWriter in memory."""

    def __init__(self, snapshot_id: OffsetAndEpoch) -> None:
        self.snapshot_id = snapshot_id
        self.content = bytearray()

    @property
    def size(self) -> int:
        return len(self.content)

    def append(self, data: Buffer) -> None:
        self.content += data

    def freeze(self) -> None:
        pass

    def close(self) -> None:
        pass


def _encode_snapshot(facts: NodeFacts, plan: KeepPlan, now_ms: int) -> bytes:
    buffer = _SnapshotBuffer(plan.snapshot_id)
    writer = SnapshotWriter(buffer, now_ms, now_ms, facts.membership)
    writer.append(image_records(plan.image))
    writer.finish()
    return bytes(buffer.content)


def _write_snapshot(files: Files, log_dir: str, snapshot_id: OffsetAndEpoch, content: bytes) -> None:
    """Writes a metadata snapshot atomically.

    When the node next starts, it begins a new metadata log at the snapshot's end offset. A snapshot that is fetched
    from the leader has the same effect.
    """
    raw = SnapshotFileWriter(files, f"{log_dir}/{DIRECTORY_NAME}", snapshot_id)
    raw.append(content)
    raw.freeze()


def _remove(files: Files, log_dir: str, name: str) -> None:
    if files.exists(f"{log_dir}/{name}"):
        files.remove(f"{log_dir}/{name}")
        files.sync_dir(log_dir)


def _rename_folder(files: Files, log_dir: str, name: str, new_name: str) -> None:
    if files.is_dir(f"{log_dir}/{name}"):
        files.rename(f"{log_dir}/{name}", f"{log_dir}/{new_name}")
        files.sync_dir(log_dir)
