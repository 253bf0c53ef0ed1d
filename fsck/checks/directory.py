"""Checks log directories: their meta.properties, their logs and their checkpoints.

Some problems can be found only by comparing all of a node's directories: a directory that belongs to another node, or a
log that exists twice.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, NamedTuple

from fsck.checks.findings import FindingKind, Findings
from fsck.checks.journal import check_journals
from fsck.checks.log import LogCheck, LogReport, LogState, nothing
from fsck.checks.manifest import compare_manifest
from fsck.checks.remedies import SCRUB_OR_REPAIR
from protocol.errors import DecodeError
from protocol.extensions.files import JOURNAL_FOLDER
from protocol.ids import METADATA_TOPIC_NAME, ZERO_UUID, TopicPartition, Uuid, uuid_to_string
from storage.checkpoints import (
    CLEAN_SHUTDOWN,
    CLEANER_OFFSET_CHECKPOINT,
    LOG_START_OFFSET_CHECKPOINT,
    META_PROPERTIES,
    RECOVERY_POINT_CHECKPOINT,
    REPLICATION_OFFSET_CHECKPOINT,
    MetaProperties,
    decode_offsets,
)
from storage.damage.unreadable import read_whole_file
from storage.directory_names import DirectoryKind, DirectoryName, are_of_two_topics, parse_name
from storage.failures import explain
from storage.files import ReadableFiles
from storage.identity import DirectoryError, read_meta_properties, verify_identity
from storage.leftovers import base_offsets_of
from storage.log_folders import foreign_names, has_log_files

_NAMED_MAX: Final = 3
_SET_ASIDE: Final = {
    DirectoryKind.DELETE: "deleted partitions, which the next start removes",
    DirectoryKind.STRAY: "partitions that did not belong to this node, which are kept until you remove them",
    DirectoryKind.FUTURE: "copies in progress from another directory, which the next start continues",
}


_CACHE_OF_REMOTE_INDEXES: Final = "remote-log-index-cache"
"""The folder in which Apache Kafka caches indexes from tiered storage."""


class MetadataReport(NamedTuple):
    size: int
    topics: Mapping[str, Uuid]
    voters: Mapping[int, Uuid]
    """The directory id of each voter, by node id.

    A voter is left out if the metadata log does not record its directory id.
    """
    sole_replicas: Mapping[TopicPartition, tuple[int, Uuid | None]] = {}
    """The location of each partition that has only one replica, as (broker id, directory id or None if unknown)."""
    broker_epochs: Collection[int] = ()


CheckMetadataLog = Callable[[ReadableFiles, str, Findings], MetadataReport]
"""A function that checks the metadata log in a folder.

The function is passed in, because this package cannot decode metadata records.
"""


class DirectoryReport(NamedTuple):
    is_clean: bool
    logs: dict[TopicPartition, LogReport]
    """The check's report for each partition's log. The metadata log and future replicas are left out."""
    size: int
    missing: Mapping[TopicPartition, int]
    """The partitions that are listed in the recovery point checkpoint, but have no folder. The values are their
    recovery points.

    This is not always a loss. After an unclean shutdown, the checkpoint may still list a log that was deleted or moved
    on purpose. `check_directories` decides which case applies.
    """


class DirectoryCheck:
    def __init__(
        self,
        files: ReadableFiles,
        path: str,
        findings: Findings,
        *,
        check_metadata_log: CheckMetadataLog,
        on_progress: Callable[[int], None] = nothing,
    ) -> None:
        self._files = files
        self._path = path
        self._findings = findings
        self._check_metadata_log = check_metadata_log
        self._on_progress = on_progress
        self._is_clean = files.exists(f"{path}/{CLEAN_SHUTDOWN}")
        self._logs: dict[TopicPartition, LogReport] = {}
        self._size = 0
        self._folders: dict[TopicPartition, str] = {}
        self._deleted: set[TopicPartition] = set()
        """The partitions whose log folder was renamed to mark it as deleted or stray. After an unclean shutdown,
        checkpoints may still list these partitions.
        """
        self._copies: set[TopicPartition] = set()
        """The partitions that have a future replica in this directory. Such a log is being copied from another log
        directory, which still has the original.
        """
        self._ends_reported: set[TopicPartition] = set()
        """The partitions for which a finding has already reported that the end of the log is missing."""
        self.broker_epochs: Collection[int] = ()
        self.topics: Mapping[str, Uuid] | None = None
        self.voters: Mapping[int, Uuid] = {}
        self.sole_replicas: Mapping[TopicPartition, tuple[int, Uuid | None]] = {}
        """Maps each partition with only one replica to that replica's (broker id, directory id or None).

        The information comes from the metadata log. So the map is empty unless the metadata log is in this directory.
        """

    def run(self) -> DirectoryReport:
        recovery_points = self._read_offsets(RECOVERY_POINT_CHECKPOINT, "the next start reads all logs whole")
        log_start_offsets = self._read_offsets(
            LOG_START_OFFSET_CHECKPOINT, "records that clients deleted are served again", FindingKind.DAMAGE
        )
        set_aside: dict[DirectoryKind, list[str]] = defaultdict(list)
        foreign: list[str] = []
        for entry in self._files.list_dir(self._path):
            folder = f"{self._path}/{entry}"
            if not self._files.is_dir(folder):
                continue
            name = parse_name(entry)
            if name is None:
                if not self._report_nameless(folder) and entry not in (_CACHE_OF_REMOTE_INDEXES, JOURNAL_FOLDER):
                    foreign.append(entry)
                continue
            if self._is_foreign(folder, name, is_listed=name.topic_partition in recovery_points):
                foreign.append(entry)
                continue
            if name.kind is not DirectoryKind.LOG:
                set_aside[name.kind].append(entry)
            if name.kind in (DirectoryKind.DELETE, DirectoryKind.STRAY):
                self._deleted.add(name.topic_partition)
                continue
            if name.kind is DirectoryKind.FUTURE:
                self._copies.add(name.topic_partition)
            self._folders[name.topic_partition] = entry
            state = LogState(
                self._is_clean,
                recovery_points.get(name.topic_partition, 0),
                log_start_offsets.get(name.topic_partition, 0),
            )
            self._check_log(folder, name.topic_partition, state)
        for kind, names in set_aside.items():
            folders = "1 folder" if len(names) == 1 else f"{len(names)} folders"
            self._findings.add(FindingKind.NOTE, self._path, f"{folders} of {_SET_ASIDE[kind]}: {_some_of(names)}")
        if foreign:
            problem = f"Apache Kafka does not start with folders that are not partitions: {_some_of(foreign)}"
            self._findings.add(FindingKind.NOTE, self._path, problem)
        self._compare_recovery_points(recovery_points)
        self._compare_log_start_offsets(log_start_offsets)
        self._compare_high_watermarks()
        self._compare_cleaner_offsets()
        self._findings.end_of(self._path)
        logs = {name: log for name, log in self._logs.items() if name not in self._copies}
        there = self._folders.keys() if self._is_clean else self._folders.keys() | self._deleted
        missing = {name: at for name, at in recovery_points.items() if at > 0 and name not in there}
        return DirectoryReport(self._is_clean, logs, self._size, missing)

    # logs

    def _check_log(self, folder: str, topic_partition: TopicPartition, state: LogState) -> None:
        try:
            if topic_partition.topic == METADATA_TOPIC_NAME:
                metadata = self._check_metadata_log(self._files, folder, self._findings)
                self._size += metadata.size
                self.topics = metadata.topics
                self.voters = metadata.voters
                self.broker_epochs = metadata.broker_epochs
                self.sole_replicas = metadata.sole_replicas
                return
            check = LogCheck(self._files, folder, state, self._findings, on_progress=self._on_progress)
            report = check.run()
        except OSError as error:
            self._findings.add(FindingKind.DAMAGE, folder, f"it cannot be read: {explain(error, self._path)}")
            return
        self._logs[topic_partition] = report
        if report.is_end_reported:
            self._ends_reported.add(topic_partition)
        self._size += report.size

    def _is_foreign(self, folder: str, name: DirectoryName, *, is_listed: bool) -> bool:
        """Whether a folder is named like a partition, but does not hold a log. A node ignores such a folder."""
        if name.topic_partition.topic == METADATA_TOPIC_NAME:
            return False
        try:
            names = self._files.list_dir(folder)
        except OSError:
            return False  # The check of the log reports it.
        is_ours_if_empty = is_listed or name.kind is not DirectoryKind.LOG
        return not has_log_files(names) and (bool(foreign_names(names)) or not is_ours_if_empty)

    def _report_nameless(self, folder: str) -> bool:
        """Checks a folder whose name is not a partition's name.

        If the folder has segment files nevertheless, reports a NOTE finding and returns True.
        """
        try:
            has_segments = bool(base_offsets_of(self._files.list_dir(folder)))
        except OSError:
            return False  # It belongs to another program.
        if has_segments:
            self._findings.add(
                FindingKind.NOTE, folder, "it has segments, but not the name of a partition; it is left alone"
            )
        return has_segments

    # checkpoints

    def _read_offsets(
        self, name: str, consequence: str, kind: FindingKind = FindingKind.REPAIR
    ) -> dict[TopicPartition, int]:
        path = f"{self._path}/{name}"
        if not self._files.exists(path):
            return {}
        try:
            return decode_offsets(read_whole_file(self._files, path))
        except (DecodeError, OSError) as error:
            self._findings.add(kind, path, f"{error}; without it {consequence}")
            return {}

    def _report_short(self, kind: FindingKind, name: TopicPartition, offset: int, told: str, remedy: str = "") -> None:
        """Reports the log of partition `name` if the log ends before `offset`, which comes from a checkpoint file.

        `told` says what the checkpoint file claims about the log. It goes into the finding's message, which has the
        form "it ends at offset {log end offset}, and {told} {offset}".

        Each log is reported at most once.
        """
        log = self._logs.get(name)
        if log is None or offset <= log.end_offset or name in self._ends_reported:
            return
        self._ends_reported.add(name)
        problem = f"it ends at offset {log.end_offset}, and {told} {offset}"
        self._findings.add(kind, f"{self._path}/{self._folders[name]}", problem, remedy, offset=log.end_offset)

    def _compare_recovery_points(self, offsets: dict[TopicPartition, int]) -> None:
        for name, offset in offsets.items():
            told = f"by {RECOVERY_POINT_CHECKPOINT} it was synced up to"
            self._report_short(FindingKind.DAMAGE, name, offset, told, SCRUB_OR_REPAIR)

    def _compare_log_start_offsets(self, offsets: dict[TopicPartition, int]) -> None:
        # A power failure can lose records that were deleted before being synced. The remaining ones were deleted too.
        remedy = "remove that line, or the next start may empty the log" if self._is_clean else ""
        kind = FindingKind.DAMAGE if self._is_clean else FindingKind.REPAIR
        for name, offset in offsets.items():
            self._report_short(kind, name, offset, f"by {LOG_START_OFFSET_CHECKPOINT} it begins at", remedy)

    def _compare_high_watermarks(self) -> None:
        offsets = self._read_offsets(REPLICATION_OFFSET_CHECKPOINT, "the node finds the offsets again")
        # A power failure can lose committed records that were not synced. Other replicas have them.
        kind, remedy = (FindingKind.DAMAGE, SCRUB_OR_REPAIR) if self._is_clean else (FindingKind.REPAIR, "")
        for name, offset in offsets.items():
            told = f"by {REPLICATION_OFFSET_CHECKPOINT} it had committed records up to"
            self._report_short(kind, name, offset, told, remedy)

    def _compare_cleaner_offsets(self) -> None:
        for name, offset in self._read_offsets(CLEANER_OFFSET_CHECKPOINT, "compaction begins again").items():
            told = f"by {CLEANER_OFFSET_CHECKPOINT} its compaction, which begins again, had come to"
            self._report_short(FindingKind.REPAIR, name, offset, told)


def _some_of(names: Sequence[str]) -> str:
    return ", ".join(names[:_NAMED_MAX]) + (", ..." if len(names) > _NAMED_MAX else "")


def check_directories(
    files: ReadableFiles,
    paths: Sequence[str],
    findings: Findings,
    *,
    check_metadata_log: CheckMetadataLog,
    on_progress: Callable[[int], None] = nothing,
) -> dict[str, DirectoryReport]:
    """Checks the log directories of one node. Raises OSError if one cannot be listed."""
    files = check_journals(files, paths, findings)
    reports = {}
    topics: Mapping[str, Uuid] | None = None
    voters: dict[str, Mapping[int, Uuid]] = {}
    sole_replicas: Mapping[TopicPartition, tuple[int, Uuid | None]] = {}
    broker_epochs: Collection[int] = ()
    for path in paths:
        check = DirectoryCheck(files, path, findings, check_metadata_log=check_metadata_log, on_progress=on_progress)
        reports[path] = check.run()
        topics = check.topics if topics is None else topics
        voters[path] = check.voters
        broker_epochs = broker_epochs or check.broker_epochs
        sole_replicas = sole_replicas or check.sole_replicas
    identities = _check_identities(files, voters, findings)
    places: dict[TopicPartition, str] = {}
    for path, report in reports.items():
        for name, log in report.logs.items():
            other = places.setdefault(name, path)
            if other != path and not are_of_two_topics(reports[other].logs[name].topic_id, log.topic_id):
                remedy = "move one of them away, preferably the one in a directory that has failed recently"
                problem = f"{other}/{name} is the same partition; no node starts with both"
                findings.add(FindingKind.DAMAGE, f"{path}/{name}", problem, remedy)
    for path, report in reports.items():
        known = identities.get(path)
        mine = () if known is None else ((known.node_id, known.directory_id), (known.node_id, None))
        missing = {
            name: offset
            for name, offset in report.missing.items()
            if name not in places and (report.is_clean or sole_replicas.get(name) in mine)
        }
        for name, offset in missing.items():
            problem = f"the folder of {name} is missing, which had records up to offset {offset}"
            findings.add(FindingKind.DAMAGE, f"{path}/{RECOVERY_POINT_CHECKPOINT}", problem, offset=offset)
        logs = compare_manifest(files, path, report.logs, broker_epochs, findings)
        reports[path] = report._replace(logs=logs, missing=missing)
    if topics is None:
        problem = f"there is no {METADATA_TOPIC_NAME}-0 here: topics and settings are in another directory of the node"
        findings.add(FindingKind.NOTE, ", ".join(paths), problem)
    else:
        _compare_topics(topics, reports, findings)
    return reports


def _compare_topics(topics: Mapping[str, Uuid], reports: Mapping[str, DirectoryReport], findings: Findings) -> None:
    """Reports each log whose topic id does not match the cluster's metadata, perhaps because the log was copied from
    another cluster.

    The node's next start renames the folder of such a log to end in `-stray`.
    """
    for path, report in reports.items():
        for name, log in report.logs.items():
            if log.topic_id not in (None, topics.get(name.topic)):
                known = "another topic of this name" if name.topic in topics else "no such topic"
                problem = f"the cluster has {known}; the next start renames the log to a name that ends in -stray"
                findings.add(FindingKind.NOTE, f"{path}/{name}", problem)


def _check_identities(
    files: ReadableFiles, voters: Mapping[str, Mapping[int, Uuid]], findings: Findings
) -> dict[str, MetaProperties]:
    """Checks the meta.properties of each log directory, and returns the valid files' contents by directory path.

    The keys of `voters` are the paths of the directories to check. Each value lists the voters that the directory's
    metadata log records, as {node id: directory id}.
    """
    found: dict[str, MetaProperties] = {}
    for path, known in voters.items():
        file = f"{path}/{META_PROPERTIES}"
        try:
            properties = read_meta_properties(files, path)
        except (DecodeError, OSError) as error:
            findings.add(FindingKind.DAMAGE, file, f"{error}; no node starts with it")
        else:
            if properties is None:
                remedy = "`barnabas format --ignore-formatted` writes it"
                findings.add(FindingKind.DAMAGE, file, "it is missing, and no node starts without it", remedy)
            elif properties.cluster_id is None:
                findings.add(FindingKind.DAMAGE, file, "it names no cluster.id, and no node starts with it")
            elif properties.node_id is None:
                if known:
                    findings.add(
                        FindingKind.DAMAGE, file, "it names no node.id, and so the quorum does not know this node"
                    )
            else:
                found[path] = properties
                voter = known.get(properties.node_id, ZERO_UUID)
                if voter not in (ZERO_UUID, properties.directory_id):
                    problem = f"the quorum knows this node by directory.id={uuid_to_string(voter)}"
                    findings.add(
                        FindingKind.DAMAGE, file, f"{problem}, and it names another or none", "write that id into it"
                    )
    if not found:
        return found
    first, *others = found
    node_id = found[first].node_id
    assert node_id is not None
    for other in others:
        try:
            verify_identity({first: found[first], other: found[other]}, None, node_id)
        except DirectoryError as error:
            findings.add(FindingKind.DAMAGE, f"{other}/{META_PROPERTIES}", str(error))
    return found
