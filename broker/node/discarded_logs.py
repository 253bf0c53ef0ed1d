"""Sets aside the logs that `barnabas keep-history` has discarded, by marking them as stray. This happens at the
broker's first start after that command, before the logs are opened.

A cluster can end up with two histories, for example if some nodes are restored from old disk snapshots and accept new
writes. Replicas then have different records with the same offsets and leader epochs, which replication cannot
reconcile. With `barnabas keep-history`, the operator chooses which history to keep.

For each partition, the command keeps the log of one replica (`fsck/history/kept_image.py`). Every other replica marks
its own log as stray, and then copies the kept log. A broker registers only after it has marked all its discarded logs.
If the start is interrupted, the next start marks the remaining logs.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from broker.controller.candidates import candidate_ids
from broker.environment.environment import Environment
from broker.environment.errors import StartupError
from broker.metadata.history_choice import EPOCH_GAP, HistoryChoice, remove_choice
from broker.metadata.image import MetadataImage
from broker.metadata.partitions import PartitionRegistration
from common.quantities import size_text
from config.node_config import NodeConfig
from protocol.errors import DecodeError
from protocol.extensions.histories import count_choices
from protocol.ids import METADATA_TOPIC_NAME, TopicPartition
from storage.checkpoints import LEADER_EPOCH_CHECKPOINT, decode_leader_epochs
from storage.directory import LogDirectories
from storage.directory_names import DirectoryKind, marked_name, parse_name
from storage.files import Files
from storage.leftovers import base_offsets_of
from storage.segment import LOG, file_name

logger = logging.getLogger(__name__)

_REPEAT: Final = "Stop all nodes, and run the same `barnabas keep-history` on each of them"


class LogFolder(NamedTuple):
    log_dir: str
    name: str
    topic_partition: TopicPartition
    size: int
    latest_epoch: int

    @property
    def path(self) -> str:
        return f"{self.log_dir}/{self.name}"


def list_logs(files: Files, log_dirs: Iterable[str]) -> Iterator[LogFolder]:
    """Yields the folder of each partition log in the log directories. Logs that have never had a record are skipped."""
    for log_dir in log_dirs:
        for entry in files.list_dir(log_dir):
            name = parse_name(entry)
            path = f"{log_dir}/{entry}"
            if name is None or name.kind not in (DirectoryKind.LOG, DirectoryKind.FUTURE) or not files.is_dir(path):
                continue
            base_offsets = base_offsets_of(files.list_dir(path))
            size = sum(files.file_size(f"{path}/{file_name(each, LOG)}") for each in base_offsets)
            if name.topic_partition.topic != METADATA_TOPIC_NAME and (size or any(base_offsets)):
                yield LogFolder(log_dir, entry, name.topic_partition, size, _read_latest_epoch(files, path))


def _read_latest_epoch(files: Files, path: str) -> int:
    with suppress(FileNotFoundError, DecodeError):
        entries = decode_leader_epochs(files.read_bytes(f"{path}/{LEADER_EPOCH_CHECKPOINT}"))
        return max((each.epoch for each in entries), default=-1)
    return -1


def find_partition(image: MetadataImage, name: TopicPartition) -> PartitionRegistration | None:
    topic = image.topics.by_name.get(name.topic)
    return None if topic is None else topic.partitions.get(name.partition)


def select_discarded(
    choice: HistoryChoice, image: MetadataImage, node_id: int, logs: Iterable[LogFolder]
) -> list[LogFolder]:
    """Returns the logs that must be set aside and copied again after `barnabas keep-history`.

    Logs that the metadata does not assign to this broker are left out, because the broker marks such logs as stray at
    every startup anyway.

    Raises StartupError in two cases:

    - `image` is not the metadata that the operator kept.
    - A partition's leader epoch in `image` is not higher than all epochs in the partition's log. This means that
      `keep-history` has not increased the epoch enough.
    """
    if count_choices(image.offset) < choice.choices_min:
        raise StartupError(f"`barnabas keep-history` has run on this node, but not on the chosen one. {_REPEAT}")
    discarded = []
    for log in logs:
        partition = find_partition(image, log.topic_partition)
        if partition is None or node_id not in partition.replicas:
            continue
        # A partition below the gap was created after the choice.
        if EPOCH_GAP <= partition.leader_epoch <= log.latest_epoch:
            raise StartupError(
                f"{log.path} has leader epoch {log.latest_epoch}, and the kept history only {partition.leader_epoch}. "
                f"{_REPEAT}, which adds {EPOCH_GAP}; or move that folder out of the log directory"
            )
        sources = {*partition.isr, *partition.elr, *partition.last_known_elr, *candidate_ids(partition)}
        if sources - {node_id}:
            discarded.append(log)
    return discarded


def describe_missing_space(logs: Sequence[LogFolder], free_bytes: Mapping[str, int]) -> str | None:
    """Returns an error message if a log directory lacks the space to replicate the discarded `logs` again.

    A discarded log stays on disk, so the directory needs about as much free space as the log's size. Returns None if
    every directory has enough space.
    """
    needed = Counter[str]()
    for log in logs:
        needed[log.log_dir] += log.size
    for log_dir, size in needed.items():
        if size > free_bytes[log_dir]:
            largest = max((each for each in logs if each.log_dir == log_dir), key=lambda each: each.size)
            return (
                f"{log_dir} needs about {size_text(size)} to copy the kept logs beside its own, and has "
                f"{size_text(max(free_bytes[log_dir], 0))} free. Enlarge the disk, or move folders that will be set "
                f"aside to another one; the largest is {largest.name}"
            )
    return None


def set_logs_aside(
    choice: HistoryChoice,
    image: MetadataImage,
    config: NodeConfig,
    directories: LogDirectories,
    environment: Environment,
) -> None:
    """Sets aside each log that `barnabas keep-history` has discarded, by renaming its folder to mark it as stray. The
    partitions are then copied again from other brokers.

    Blocks on disk I/O. If it raises StartupError, nothing has been changed.
    """
    files = environment.files
    directory = next(iter(directories.offline), None)
    if directory is not None:
        raise StartupError(
            f"{directory.path} is offline, and may have logs of the discarded history. Repair it, or remove it "
            "from log.dirs permanently"
        )
    log_dirs = list(directories.directories)
    discarded = select_discarded(choice, image, config.node_id, list_logs(files, log_dirs))
    if problem := describe_missing_space(discarded, {each: directories.disk_usage(each)[1] for each in log_dirs}):
        raise StartupError(problem)
    are_strays_logs = config.barnabas_compatible_release is not None
    for log in discarded:
        unique_id = environment.random.uuid()
        name = marked_name(log.topic_partition, DirectoryKind.STRAY, unique_id, are_strays_logs=are_strays_logs)
        files.rename(log.path, f"{log.log_dir}/{name}")
        logger.warning("%s is copied again from the kept history; its records stay in %s", log.path, name)
    for log_dir in log_dirs:
        files.sync_dir(log_dir)
    remove_choice(files, config.metadata_log_dir)
