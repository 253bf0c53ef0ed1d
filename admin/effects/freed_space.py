"""Estimates the disk space that trimming frees.

A broker deletes only whole segments, and no request tells where they begin. So the estimate takes a partition's records
to be of equal size, and is a range: its segments may all be full, or have been closed early because of their age.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple

from admin.effects.logs import LogReader
from admin.effects.topics import Trim
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.log_dirs import describe_log_dirs
from client.offsets import Offsets
from common.quantities import size_text
from config.retention import TIERED
from protocol.constants import EARLIEST_LOCAL
from protocol.ids import TopicPartition

_SEGMENT_BYTES: Final = ("internal.segment.bytes", "segment.bytes")


class FreedSpace(NamedTuple):
    """What one replica frees."""

    broker: int
    partition: TopicPartition
    bytes_min: int
    bytes_max: int


def estimate_freed_space(client: Client, trim: Trim, new_starts: Offsets) -> list[FreedSpace] | None:
    """Returns None if a size or a setting cannot be read."""
    if not new_starts:
        return []
    resources = [Resource(TOPIC, each) for each in sorted({each.topic for each in new_starts})]
    described = describe_configs(
        client, resources, keys=[*_SEGMENT_BYTES, TIERED], skips_deleted=True, skips_denied=True
    )
    settings = {topic.name: {each.name: each.value for each in entries} for topic, entries in described.items()}
    segment_bytes = {
        topic: next((int(text) for key in _SEGMENT_BYTES if (text := values.get(key))), 0)
        for topic, values in settings.items()
    }
    if not all(segment_bytes.get(each.name) for each in resources):
        return None
    reader = LogReader(client)
    tiered = [each for each in new_starts if settings[each.topic].get(TIERED) == "true"]
    starts = trim.starts | reader.look_up(dict.fromkeys(tiered, EARLIEST_LOCAL))
    directories, failures = describe_log_dirs(client, client.view().nodes, new_starts)
    if failures or reader.unknown:
        return None
    return [
        FreedSpace(
            directory.broker,
            key,
            *estimate_bytes(
                size, range(starts[key], trim.ends[key]), new_starts[key], segment_bytes[key.topic], directory.is_full
            ),
        )
        for directory in directories
        for key, size in directory.sizes.items()
        if key in new_starts
    ]


def estimate_bytes(size: int, log: range, new_start: int, segment_bytes: int, is_disk_full: bool) -> tuple[int, int]:
    """Returns the least and the most that a replica of this size, with the offsets `log`, frees."""
    if is_disk_full and new_start >= log.stop:  # Only then does a broker delete the active segment too.
        return size, size
    trimmed = size * max(new_start - log.start, 0) // max(len(log), 1)
    return trimmed - trimmed % segment_bytes, trimmed


def describe_freed_space(replicas: Collection[FreedSpace] | None) -> str:
    if replicas is None:
        return "It is unknown how much space this frees, because a size or a setting cannot be read."
    least, most = (
        size_text(sum(each.bytes_min for each in replicas)),
        size_text(sum(each.bytes_max for each in replicas)),
    )
    amount = f"about {most}" if least == most else f"about {least} to {most}"
    return f"Only whole segments are freed: {amount}, counting all replicas."
