"""Writes the files that a restored node needs in addition to its partitions' logs.

A restore writes a node's directories in this order:

    restore-in-progress        the plan and the download's progress; prevents the node from starting
    the partitions' folders
    the offset checkpoints and .kafka_cleanshutdown
    __cluster_metadata-0/      on a controller: a snapshot of the restored metadata, and the quorum state
    restore-generation         on other nodes: the id of the restore
    meta.properties

Finally, restore-in-progress is removed. So a restore can be interrupted anywhere, and run again.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import ExitStack
from typing import Final

import msgspec

from broker.environment.errors import StartupError
from broker.metadata.image import MetadataImage
from broker.metadata.image_records import image_records
from broker.metadata.snapshot_files import SnapshotFileWriter
from broker.node.formatting import METADATA_DIRECTORY
from broker.process.format_command import check_new
from broker.process.process_folders import problem_without_processes
from config.node_config import NodeConfig
from protocol.extensions.files import RESTORE_GENERATION, RESTORE_IN_PROGRESS
from protocol.extensions.serialization import to_json
from protocol.ids import TopicPartition
from raft.quorum_state import FILE_NAME as QUORUM_STATE
from raft.quorum_state import ElectionState, QuorumStateFile
from raft.snapshots import MembershipAt, SnapshotWriter
from raft.voters import VoterSet
from restore.damage import Loss
from restore.errors import RestoreError
from restore.logs import BuiltLog
from restore.plan import RestorePlan
from restore.segments import Hole
from storage import checkpoints
from storage.checkpoints import LOCK, META_PROPERTIES, MetaProperties
from storage.directory_names import parse_name
from storage.files import Files, make_dirs_durably
from storage.identity import read_meta_properties, write_meta_properties
from storage.log_folders import remove_log_folder

_ANOTHER_DIRECTORY: Final = "A restore needs empty directories: remove this one, or choose another with --data DIR"


class Progress(msgspec.Struct, frozen=True):
    plan: RestorePlan
    attempt: str
    """A random id for this restore attempt.

    If the same node is restored twice, into different directories, the two attempts have different ids.
    """
    layout: str
    """A digest of the download's layout. The layout assigns each downloaded byte to a position in a file.

    The layout depends on the node's settings. An interrupted download can be continued only with the same layout.
    """
    reads_done: int = 0
    """How many of the planned read requests to the object store are complete. A request is complete once its data is
    synced to the local disk.

    A resumed download skips that many requests.
    """
    log_sizes: list[int] | None = None
    """The size in bytes of each restored log, or None until the download is complete.

    A resumed restore compares each log with this size. A smaller log has lost data since the download, and must be
    rejected.
    """
    losses: tuple[Loss, ...] = ()
    holes: dict[str, list[Hole]] = {}
    """The byte ranges that were left empty in the downloaded files, because the batches that belong there are damaged
    in the backup. The key is the path of the downloaded file.
    """


class NodeDirectories:
    def __init__(self, config: NodeConfig, files: Files) -> None:
        self.config = config
        self.files = files
        self.paths = list(dict.fromkeys([*config.log_dirs, config.metadata_log_dir]))
        self._progress_path = f"{config.metadata_log_dir}/{RESTORE_IN_PROGRESS}"

    def read_progress(self) -> Progress | None:
        """Returns the progress of an interrupted restore, or None if the directories are empty.

        Raises RestoreError if the directories hold any other data.
        """
        files = self.files
        if files.exists(self._progress_path):
            try:
                return msgspec.json.decode(files.read_bytes(self._progress_path), type=Progress)
            except msgspec.DecodeError as error:
                raise RestoreError(f"{self._progress_path} cannot be read: {error}. {_ANOTHER_DIRECTORY}") from None
        for path in self.paths:
            if files.exists(f"{path}/{META_PROPERTIES}"):
                raise RestoreError(f"{path} has the data of a node. {_ANOTHER_DIRECTORY}")
        if problem_without_processes(self.config, files) is not None:
            raise RestoreError(f"{self.paths[0]} has the data of nodes that ran with --processes. {_ANOTHER_DIRECTORY}")
        try:
            check_new(files, self.paths, ())
        except StartupError as error:
            raise RestoreError(str(error).partition(", or format it")[0]) from None
        return None

    def lock(self, locks: ExitStack) -> None:
        for path in self.paths:
            make_dirs_durably(self.files, path)
            try:
                locks.callback(self.files.lock(f"{path}/{LOCK}").release)
            except BlockingIOError as error:
                raise RestoreError(f"{path} is in use: {error}") from None

    def remove_logs(self, path: str) -> None:
        """Removes the logs of an interrupted restore. Raises RestoreError if a partition's folder also has files that
        do not belong to a log.
        """
        for name in self.files.list_dir(path):
            if name == METADATA_DIRECTORY:
                self.files.remove_tree(f"{path}/{name}")
            elif parse_name(name) is not None and not remove_log_folder(self.files, f"{path}/{name}"):
                raise RestoreError(f"{path}/{name} has files that no restore has written: move it out of {path}")

    def check_space(self, path: str, size: int) -> None:
        _, free = self.files.disk_usage(path)
        if size > free:
            raise RestoreError(f"{path} needs {size:,} bytes, but its disk has only {free:,} free")

    def is_finished(self, plan: RestorePlan) -> bool:
        found = read_meta_properties(self.files, self.paths[0])
        is_of_plan = found is not None and found.directory_id == plan.directory_id(self.config.node_id, 0)
        return is_of_plan and not self.files.exists(self._progress_path)

    def write_progress(self, progress: Progress) -> None:
        self.files.write_atomically(self._progress_path, to_json(progress))

    def write_checkpoints(self, path: str, logs: Mapping[TopicPartition, BuiltLog], plan: RestorePlan) -> None:
        """Writes a restored log directory's checkpoints and clean shutdown marker.

        The node then starts as after a clean shutdown, with all restored records committed.
        """
        ends = checkpoints.encode_offsets({name: log.log_end_offset for name, log in logs.items()})
        starts = checkpoints.encode_offsets({name: log.log_start_offset for name, log in logs.items()})
        for name, content in (
            (checkpoints.LOG_START_OFFSET_CHECKPOINT, starts),
            (checkpoints.RECOVERY_POINT_CHECKPOINT, ends),
            (checkpoints.REPLICATION_OFFSET_CHECKPOINT, ends),
            (checkpoints.CLEAN_SHUTDOWN, checkpoints.encode_clean_shutdown(plan.broker_epoch)),
        ):
            self.files.write_atomically(f"{path}/{name}", content)

    def write_metadata(self, image: MetadataImage, plan: RestorePlan, voters: VoterSet | None) -> None:
        """Writes a controller's restored metadata snapshot and quorum state. `voters` is None for a static quorum."""
        files, path = self.files, f"{self.config.metadata_log_dir}/{METADATA_DIRECTORY}"
        files.remove_tree(path)
        make_dirs_durably(files, path)
        membership = MembershipAt(0 if voters is None else 1, voters)
        raw = SnapshotFileWriter(files, path, plan.snapshot_id)
        try:
            writer = SnapshotWriter(raw, plan.time_ms, plan.time_ms, membership)
            writer.append(image_records(image))
            writer.finish()
            raw.freeze()
        finally:
            raw.close()
        state = ElectionState(
            plan.raft_epoch, voter_ids=tuple(each.id for each in self.config.controller_quorum_voters)
        )
        QuorumStateFile(files, f"{path}/{QUORUM_STATE}").write(state, membership.kraft_version)

    def write_identity(self, plan: RestorePlan, voters: VoterSet | None) -> None:
        node_id = self.config.node_id
        if not self.config.is_controller:
            generation = f"{plan.generation}\n".encode()
            self.files.write_atomically(f"{self.config.metadata_log_dir}/{RESTORE_GENERATION}", generation)
        voter = None if voters is None else voters.get(node_id)
        for number, path in enumerate(self.paths):
            directory_id = plan.directory_id(node_id, number)
            if path == self.config.metadata_log_dir and voter is not None:
                directory_id = voter.key.directory_id or directory_id
            write_meta_properties(self.files, path, MetaProperties(plan.cluster_id, node_id, directory_id))

    def remove_progress(self) -> None:
        self.files.remove(self._progress_path)
        self.files.sync_dir(self.config.metadata_log_dir)
