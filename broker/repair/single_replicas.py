"""Decides whether a log with missing segments may continue automatically. The segments may be missing at the log's
start or at its end (storage/damage/lost_ends.py).

A loss at the end is accepted only while the node starts. Consumer offsets and transactions may refer to the lost
records, and must then be adjusted. The broker's registration triggers that adjustment:

1. In its registration, the broker lists the logs that have lost no records (broker/node/run_state.py).
2. A log that has lost its end is not on that list, so the controller records a data loss.
3. The coordinators adjust transactions and consumer offsets, as they do after a power failure.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping

from broker.metadata.image import MetadataImage
from protocol.internal_topics import INTERNAL_TOPICS
from storage.damage.lost_ends import accept_lost_end, find_lost_end
from storage.directory import LogDirectories
from storage.log import Log

logger = logging.getLogger(__name__)


def may_accept_loss(topic: str, replicas: tuple[int, ...], node_id: int, *, is_tiered: bool) -> bool:
    """Whether a log that has lost records may automatically continue without them, with no decision by the operator.

    All of these must hold:

    - The log is the partition's only replica. Any other replica could still have the records, even if it is down or out
      of sync.
    - The topic is not tiered. Tiered storage could still have the records.
    - The topic is not internal. The cluster would otherwise silently forget some of its state.
    """
    return replicas == (node_id,) and not is_tiered and topic not in INTERNAL_TOPICS


def find_lost_ends(directories: LogDirectories) -> dict[Log, range]:
    """Returns the lost offset range of each loaded log that lacks its last segments. Blocks on the disk."""
    found = {}
    for directory in directories.online:
        high_watermarks = directories.read_high_watermarks(directory)
        for name, log in directories.logs.items():
            if log.log_dir == directory.path and (lost := find_lost_end(log, high_watermarks.get(name, 0))):
                found[log] = lost
    return found


def select_acceptable(
    lost_ends: Mapping[Log, range], image: MetadataImage, node_id: int, is_tiered: Callable[[str], bool]
) -> dict[Log, range]:
    """Filters `lost_ends` to the logs that may continue without their lost records (see `may_accept_loss`)."""
    selected = {}
    for log, lost in lost_ends.items():
        topic, index = log.topic_partition
        partition = None if log.topic_id is None else image.topics.partition(log.topic_id, index)
        if partition is not None and may_accept_loss(topic, partition.replicas, node_id, is_tiered=is_tiered(topic)):
            selected[log] = lost
    return selected


def accept_lost_ends(directories: LogDirectories, lost_ends: Mapping[Log, range], now_ms: int) -> None:
    """Lets each log in `lost_ends` continue without its lost last segments. New records get offsets above the lost
    range, so no offset is used twice.

    Blocks on the disk, and must run before any replica uses the logs.
    """
    for log, lost in lost_ends.items():
        accept_lost_end(log, lost, now_ms)
        directories.note(log)
        logger.warning("%s lacks its last segments, and continues at offset %d", log.topic_partition, lost.stop)
