"""Finds where the records of each log come from: the backup's ranges, and remote segments."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from protocol.ids import TopicIdPartition
from restore.damage import Losses
from restore.source import BackupPoint, report_gaps
from restore.tiered import TieredPart, TieredSource
from storage.backup.points import PartitionBackup


class LogSource(NamedTuple):
    name: TopicIdPartition
    backup: PartitionBackup
    tiered: TieredPart | None


def log_sources(
    point: BackupPoint, names: Iterable[TopicIdPartition], tiered: TieredSource, losses: Losses
) -> Iterator[LogSource]:
    """Reports the damage that shows before the download."""
    for name, backup in point.partitions(names):
        report_gaps(name, backup, losses)
        yield LogSource(name, backup, tiered.part_of(name, backup, losses))
