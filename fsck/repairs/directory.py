"""Plans and runs the repair of a node's log directories. An interruption of the repair does no harm.

1. Remove the clean shutdown file. If the repair is interrupted, the node's next start then runs log recovery, which
   cleans up the half-done work.
2. Run the repair steps. They deal with logs that exist in several directories, with damaged logs (including future
   replicas), and with meta.properties.
3. Update the checkpoints to match the logs, and restore the clean shutdown file.

If a log has lost a batch and other brokers have replicas of the partition, the log is not repaired. A repair would
leave a valid log without that batch. If this replica later became the leader, the followers would lose the batch too.
The log must be copied from the other replicas instead.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from fsck.checks.directory import DirectoryReport
from fsck.checks.findings import Finding, FindingKind
from fsck.checks.log import LogState, nothing
from fsck.checks.manifest import read_proven_epochs
from fsck.repairs.archive import Archive
from fsck.repairs.checkpoints import read_offsets, write_changed
from fsck.repairs.identities import Owner, plan_identities
from fsck.repairs.log import LogLocation, LogStep
from fsck.repairs.salvage import plan_salvage
from fsck.repairs.steps import LostRecords, Step, UnrepairedDamage
from protocol.errors import ApiError, DecodeError, StorageError
from protocol.extensions.files import RUN_STATE
from protocol.ids import METADATA_TOPIC_NAME, TopicPartition, Uuid
from storage.checkpoints import (
    CLEAN_SHUTDOWN,
    CLEANER_OFFSET_CHECKPOINT,
    LOG_START_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT,
    REPLICATION_OFFSET_CHECKPOINT,
    encode_clean_shutdown,
)
from storage.damage.unreadable import read_whole_file
from storage.directory_names import DirectoryKind, marked_name, parse_name
from storage.files import Files, ReadableFiles
from storage.identity import read_meta_properties
from storage.leftovers import foreign_among
from storage.log_folders import describe_foreign, has_log_files, return_foreign_files
from storage.offset_index import RELATIVE_OFFSET_MAX

CHECKPOINTS: Final = (
    RECOVERY_POINT_CHECKPOINT,
    LOG_START_OFFSET_CHECKPOINT,
    REPLICATION_OFFSET_CHECKPOINT,
    CLEANER_OFFSET_CHECKPOINT,
)


class ClusterInfo(NamedTuple):
    """The cluster metadata that a repair needs."""

    topics: Mapping[str, Uuid] = {}
    others: Mapping[TopicPartition, Sequence[int]] = {}
    """For each partition, the other brokers that have a replica."""
    places: Mapping[TopicPartition, Uuid] = {}
    """For each partition on this node, the id of the log directory that the partition is assigned to."""
    registered: Mapping[int, Sequence[Uuid]] = {}
    """The ids of the log directories that each broker has registered, by broker id."""
    node_id: int | None = None
    """The id of the node whose log directories are being repaired."""
    main_id: Uuid | None = None
    """The id of the log directory that holds the metadata log. The quorum identifies a voter by this id."""
    is_alone: bool = False
    """Whether this is a single-node cluster."""


class Rename:
    """A repair step that renames a log's folder, so that the node no longer loads it. The new name's suffix gives the
    reason.
    """

    lost: Sequence[LostRecords] = ()
    notes: Sequence[str] = ()
    size = 0

    def __init__(self, files: Files, directory: str, folder: str, new_name: str, why: str) -> None:
        self.directory = directory
        self.path = f"{directory}/{folder}"
        self.text = f"{why}; it becomes {new_name}"
        self._files = files
        self._new_path = f"{directory}/{new_name}"

    def run(self, archive: Archive) -> None:
        self._files.rename(self.path, self._new_path)
        return_foreign_files(self._files, self._new_path, self.path)
        self._files.sync_dir(self.directory)


class CheckpointStep:
    """The repair step that updates a log directory's offset checkpoints to match its logs.

    Repairing a log can change the log's offsets. So this step runs after the steps that repair the individual logs
    (`repaired`), and takes the new offsets from them.
    """

    notes: Sequence[str] = ()

    def __init__(
        self,
        files: Files,
        directory: str,
        ends: Mapping[TopicPartition, int],
        repaired: Sequence[LogStep],
        lost: Sequence[LostRecords],
        aside: Collection[TopicPartition],
        *,
        is_clean: bool,
    ) -> None:
        """Creates the step that updates the offset checkpoints of a log directory.

        - `ends` has each partition's log end offset before the repair.
        - `repaired` has the steps that repair individual logs.
        - `lost` lists the logs that are missing.
        - `aside` lists the duplicate logs. An earlier step renames their folders, so the node will not load them.
        """
        self.directory = directory
        self.path = directory
        self.lost = lost
        self.text = "brings its checkpoints up to date"
        self._files = files
        self._ends = ends
        self._gone = {*aside, *(each.topic_partition for each in lost)}
        self._repaired = repaired
        self._is_clean = is_clean

    @property
    def size(self) -> int:
        paths = [f"{self.directory}/{name}" for name in CHECKPOINTS]
        return 2 * sum(self._files.file_size(path) for path in paths if self._files.exists(path))

    def run(self, archive: Archive) -> None:
        archive.keep(*CHECKPOINTS)
        repaired = {each.topic_partition: each.offsets for each in self._repaired if each.offsets is not None}
        ends = {**self._ends, **{each: offsets[1] for each, offsets in repaired.items()}}
        for name in CHECKPOINTS:
            known, is_whole = read_offsets(self._files, f"{self.directory}/{name}")
            changes: dict[TopicPartition, int | None] = {}
            for each, offset in known.items():
                end = ends.get(each)
                if each in self._gone:
                    changes[each] = None
                elif end is not None and offset > end:
                    changes[each] = end if name in (RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT) else None
            if name == RECOVERY_POINT_CHECKPOINT:
                changes.update({each: offsets[1] for each, offsets in repaired.items()})
                if self._is_clean and not is_whole:
                    changes.update(ends)
            write_changed(self._files, self.directory, name, changes)


class Plan(NamedTuple):
    steps: Sequence[Step]
    left: Sequence[UnrepairedDamage]


def plan_repair(
    files: Files,
    reports: Mapping[str, DirectoryReport],
    findings: Sequence[Finding],
    cluster: ClusterInfo | None,
    *,
    new_uuid: Callable[[], Uuid],
    now_ms: int,
    is_only_replica: bool = False,
) -> Plan:
    """Returns the ordered steps that repair the problems in `findings`.

    Damaged records are not discarded if another broker may have an intact copy. `cluster` says which partitions have
    replicas on other brokers. If `cluster` is None, every partition is assumed to have other replicas, unless
    `is_only_replica` is set.
    """
    planner = _Planner(files, reports, cluster, new_uuid, now_ms, is_only_replica=is_only_replica)
    return planner.plan(findings)


def foreign_folders(files: ReadableFiles, paths: Iterable[str]) -> list[tuple[str, str]]:
    """Finds the partition folders that contain a misleadingly named file, such as `notes.log`. Apache Kafka would
    refuse to start because of such files.

    Returns (log directory, folder name) pairs.
    """
    return [
        (path, folder)
        for path in paths
        for folder in files.list_dir(path)
        if (name := parse_name(folder)) is not None
        and name.kind is DirectoryKind.LOG
        and name.topic_partition.topic != METADATA_TOPIC_NAME
        and files.is_dir(f"{path}/{folder}")
        and has_log_files(names := files.list_dir(f"{path}/{folder}"))
        and foreign_among(names)
    ]


class _Planner:
    def __init__(
        self,
        files: Files,
        reports: Mapping[str, DirectoryReport],
        cluster: ClusterInfo | None,
        new_uuid: Callable[[], Uuid],
        now_ms: int,
        *,
        is_only_replica: bool,
    ) -> None:
        self._files = files
        self._reports = reports
        self._cluster = cluster or ClusterInfo()
        self._new_uuid = new_uuid
        self._now_ms = now_ms
        self._is_only_replica = is_only_replica
        self._steps: list[Step] = []
        self._left: list[UnrepairedDamage] = []
        self._logs: dict[str, list[LogStep]] = defaultdict(list)
        self._offsets = {
            path: {name: read_offsets(files, f"{path}/{name}")[0] for name in CHECKPOINTS} for path in reports
        }

    def plan(self, findings: Sequence[Finding]) -> Plan:
        found = [each for each in findings if each.kind is not FindingKind.NOTE]
        aside = self._rename_duplicates()
        damaged: dict[tuple[str, str], FindingKind] = {}
        checkpoints = set()
        for each in found:
            directory = next((path for path in self._reports if each.path.startswith(f"{path}/")), None)
            if directory is None:
                continue
            folder = each.path[len(directory) + 1 :].partition("/")[0]
            if folder in CHECKPOINTS:
                checkpoints.add(directory)
            elif parse_name(folder) is not None and (directory, folder) not in aside:
                is_damage = each.kind is FindingKind.DAMAGE or damaged.get((directory, folder)) is FindingKind.DAMAGE
                damaged[directory, folder] = FindingKind.DAMAGE if is_damage else FindingKind.REPAIR
        for directory, folder in foreign_folders(self._files, self._reports):
            damaged.setdefault((directory, folder), FindingKind.DAMAGE)
        for (directory, folder), kind in damaged.items():
            self._plan_log(directory, folder, kind)
        for path in self._reports:
            self._plan_missing(path)
        self._plan_identities()
        for path, report in self._reports.items():
            gone = [name for name in report.logs if (path, str(name)) in aside]
            if path in checkpoints or self._logs[path] or gone:
                self._plan_checkpoints(path, report, gone)
        return Plan(self._steps, self._left)

    def _rename_duplicates(self) -> set[tuple[str, str]]:
        places: dict[TopicPartition, list[str]] = defaultdict(list)
        for path, report in self._reports.items():
            for name in report.logs:
                places[name].append(path)
        aside = set()
        for name, paths in places.items():
            if len(paths) < 2:
                continue
            kept = max(
                paths, key=lambda path: (self._belongs_in(name, path), self._reports[path].logs[name].end_offset)
            )
            for path in paths:
                if path != kept:
                    aside.add((path, str(name)))
                    new_name = marked_name(name, DirectoryKind.STRAY, self._new_uuid())
                    why = f"renames it as stray: the same partition in {kept} is in use, or has more records"
                    self._steps.append(Rename(self._files, path, str(name), new_name, why))
        return aside

    def _belongs_in(self, name: TopicPartition, path: str) -> bool:
        wanted = self._cluster.places.get(name)
        with suppress(DecodeError):
            properties = read_meta_properties(self._files, path)
            return wanted is not None and properties is not None and properties.directory_id == wanted
        return False

    # logs

    def _plan_log(self, directory: str, folder: str, kind: FindingKind) -> None:
        name = parse_name(folder)
        assert name is not None
        topic_partition = name.topic_partition
        if topic_partition.topic == METADATA_TOPIC_NAME:
            return  # Other brokers have its records.
        if (why := describe_foreign(self._files, f"{directory}/{folder}")) is not None:
            left = UnrepairedDamage(f"{directory}/{folder}", why, f"move it out of {directory}, and repair again")
            if left not in self._left:
                self._left.append(left)
            return
        if name.kind is DirectoryKind.FUTURE and any(topic_partition in each.logs for each in self._reports.values()):
            if kind is FindingKind.DAMAGE:
                new_name = marked_name(topic_partition, DirectoryKind.DELETE, self._new_uuid())
                why = "removes this copy, which has to be made again"
                self._steps.append(Rename(self._files, directory, folder, new_name, why))
            return
        offsets, report = self._offsets[directory], self._reports[directory]
        state = LogState(
            report.is_clean,
            offsets[RECOVERY_POINT_CHECKPOINT].get(topic_partition, 0),
            offsets[LOG_START_OFFSET_CHECKPOINT].get(topic_partition, 0),
        )
        location = LogLocation(directory, folder, topic_partition)
        plan = None
        if kind is FindingKind.DAMAGE or report.is_clean or self._is_sole(topic_partition):
            # Otherwise a crash lost the records, and the follower fetches them again after recovery truncates the log.
            end_offset = self._known_end(directory, topic_partition)
            plan = plan_salvage(
                self._files,
                location.path,
                end_offset,
                is_end_exact=report.is_clean,
                start_offset=state.log_start_offset,
                incomplete=report.logs[topic_partition].incomplete if topic_partition in report.logs else (),
                epochs=read_proven_epochs(self._files, directory, topic_partition),
            )
            # After a plain power failure this log start offset is correct; without it, deleted records would reappear.
            if state.log_start_offset > plan.end_offset and (kind is FindingKind.DAMAGE or report.is_clean):
                state = state._replace(log_start_offset=0)
            if plan.lost and not self._is_sole(topic_partition):
                self._leave_to_others(location)
                return
        topic_id = self._cluster.topics.get(topic_partition.topic)
        step = LogStep(self._files, location, state, plan, topic_id=topic_id, now_ms=self._now_ms)
        self._steps.append(step)
        self._logs[directory].append(step)

    def _known_end(self, directory: str, name: TopicPartition) -> int | None:
        """Returns an offset that the log is known to have reached, according to the checkpoint files, or None."""
        log = self._reports[directory].logs.get(name)
        # An implausibly distant offset is itself damaged.
        begins = log.end_offset if log else self._offsets[directory][LOG_START_OFFSET_CHECKPOINT].get(name, 0)
        limit = begins + RELATIVE_OFFSET_MAX
        checkpoints = (RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT)
        known = [self._offsets[directory][checkpoint].get(name, 0) for checkpoint in checkpoints]
        return max((each for each in known if 0 < each <= limit), default=None)

    def _is_sole(self, name: TopicPartition) -> bool:
        """Whether this node has the partition's only replica."""
        others = self._cluster.others.get(name)
        return self._is_only_replica or (self._cluster.is_alone if others is None else not others)

    def _leave_to_others(self, location: LogLocation) -> None:
        """Reports that a damaged log will not be repaired, because other brokers may still have the records that this
        log has lost.
        """
        others = self._cluster.others.get(location.topic_partition)
        if others is None:
            problem = "records are damaged, and it is not known here whether other brokers have replicas"
            remedy = (
                f"name the directory with {METADATA_TOPIC_NAME}-0 as well; or, if no other broker has them, add"
                " --only-replica"
            )
            self._left.append(UnrepairedDamage(location.path, problem, remedy))
            return
        nodes = ", ".join(map(str, others))
        remedy = (
            "start the node, and `barnabas cluster scrub` gets them from there; if that leaves a hole, accept the loss"
            " with --only-replica"
        )
        self._left.append(
            UnrepairedDamage(location.path, f"records are damaged that brokers {nodes} should have", remedy)
        )

    def _plan_missing(self, directory: str) -> None:
        """Plans to recreate the missing folder of each partition that has no other replica.

        The new log continues at the old end offset, so that no offset is assigned twice. A partition with other
        replicas needs no repair, because the next start recreates its folder and fetches the records.
        """
        for lost in self._lost_logs(directory, self._reports[directory]):
            name = lost.topic_partition
            if name.topic in self._cluster.topics and self._is_sole(name) and self._known_end(directory, name):
                self._plan_log(directory, str(name), FindingKind.DAMAGE)

    def _lost_logs(self, path: str, report: DirectoryReport) -> list[LostRecords]:
        """Returns the lost offset range of each log whose folder is missing."""
        there = {
            parsed.topic_partition
            for each in self._files.list_dir(path)
            if (parsed := parse_name(each)) and describe_foreign(self._files, f"{path}/{each}") is None
        }
        there.update(name for each in self._reports.values() for name in each.logs)
        starts = self._offsets[path][LOG_START_OFFSET_CHECKPOINT]
        return [
            LostRecords(name, starts.get(name, 0), offset - 1)
            for name, offset in self._offsets[path][RECOVERY_POINT_CHECKPOINT].items()
            if offset > 0 and name not in there and (report.is_clean or name in report.missing)
        ]

    def _plan_checkpoints(self, path: str, report: DirectoryReport, gone: Collection[TopicPartition]) -> None:
        planned = {each.topic_partition for each in self._logs[path]}
        lost = [each for each in self._lost_logs(path, report) if each.topic_partition not in planned]
        # The node needs the entries of a log that is left, in the manifest too, to find what the log lacks.
        left = {each.path for each in self._left}
        ends = {name: log.end_offset for name, log in report.logs.items() if f"{path}/{name}" not in left}
        step = CheckpointStep(self._files, path, ends, self._logs[path], lost, gone, is_clean=report.is_clean)
        self._steps.append(step)

    # identities

    def _plan_identities(self) -> None:
        metadata = f"{METADATA_TOPIC_NAME}-0"
        main = next((path for path in self._reports if self._files.is_dir(f"{path}/{metadata}")), None)
        steps, left = plan_identities(
            self._files,
            list(self._reports),
            Owner(self._cluster.node_id, self._cluster.registered, main, self._cluster.main_id, self._cluster.is_alone),
            new_uuid=self._new_uuid,
        )
        self._steps += steps
        self._left += left


def run_repair(
    files: Files, steps: Sequence[Step], archives: Mapping[str, Archive], on_step: Callable[[Step], None] = nothing
) -> list[UnrepairedDamage]:
    """Runs the repair steps, and returns the failures. If a step fails, it leaves its remaining files unchanged."""
    marks: dict[str, bytes] = {}
    failed = []
    has_lost = False
    for step in steps:
        archive = archives[step.directory]
        try:
            if step.directory not in marks:
                marks[step.directory] = _remove_clean_shutdown_file(files, step.directory, archive)
            if step.lost and files.exists(proof := f"{step.directory}/{RUN_STATE}"):
                archive.keep(RUN_STATE)
                files.remove(proof)  # It would tell the controller that the crash lost nothing.
                files.sync_dir(step.directory)
            step.run(archive)
        except (OSError, StorageError, ApiError, DecodeError) as error:
            failed.append(_describe_failure(step.path, error))
        else:
            has_lost = has_lost or bool(step.lost)
            on_step(step)
    for directory, mark in marks.items():
        if mark:
            # The broker epoch in it tells the controller that all replicas here are complete (KIP-966).
            path = f"{directory}/{CLEAN_SHUTDOWN}"
            try:
                files.write_atomically(path, encode_clean_shutdown(-1) if has_lost else mark)
            except OSError as error:
                failed.append(_describe_failure(path, error))
    return failed


def _describe_failure(path: str, error: Exception) -> UnrepairedDamage:
    return UnrepairedDamage(path, f"it could not be repaired: {error}", "remove the cause, and repair it again")


def _remove_clean_shutdown_file(files: Files, directory: str, archive: Archive) -> bytes:
    """Removes the clean shutdown file before a repair.

    If the repair is interrupted and the node is started, the node then runs log recovery, which cleans up the half-done
    work.

    Returns the file's content, so that the file can be restored after the repair. Returns empty bytes if there was no
    such file.
    """
    path = f"{directory}/{CLEAN_SHUTDOWN}"
    if not files.exists(path):
        return b""
    archive.keep(CLEAN_SHUTDOWN)
    mark = read_whole_file(files, path)
    files.remove(path)
    files.sync_dir(directory)
    return mark or b"{}"
