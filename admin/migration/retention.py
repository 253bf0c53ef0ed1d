"""Finds the records that retention will treat differently from the source, once the finish lets it run."""

from __future__ import annotations

from collections.abc import Mapping

from admin.migration import activity
from admin.migration.activity import Bounds, GroupState
from admin.migration.cluster import Cluster
from admin.migration.migration import Migration
from admin.migration.settings import RETENTION_BYTES, RETENTION_MS, TopicConfig
from client.advice import command
from client.offsets import UNKNOWN
from client.tiered_storage import tiered_partitions
from common.listing import some_of
from protocol.extensions.migration_call import CopyResult
from protocol.ids import TopicPartition


def warn_of_retention(
    migration: Migration,
    groups: Mapping[str, GroupState],
    copies: Mapping[TopicPartition, CopyResult],
    source_sizes: Mapping[TopicPartition, int],
) -> list[str]:
    """Warns of unread records that retention may delete, and of purged ones that it will keep.

    Returns the topics of the former. A partition that is not among the `copies` yet is judged by the source's log.
    """
    configs = {each.name: migration.configs.get(each.name) or each.future_config for each in migration.copied}
    client, now_ms = migration.destination.client, migration.read_clock_ms()
    bounds = {key: Bounds(each.start_offset, each.end_offset, each.end_offset) for key, each in copies.items()}
    sizes = {key: each.size_bytes for key, each in copies.items()}
    for key, each in tiered_partitions(client, client.retry(client.view).nodes).items():
        sizes[key] = max(sizes.get(key, 0), (each.remote_bytes or 0) + each.lag_bytes)
    uncopied = {key: migration.bounds[key] for key in migration.partitions_of(migration.copied) if key not in copies}
    kept_starts = _estimate_kept_starts(migration.destination, bounds, sizes, configs, now_ms)
    kept_starts |= _estimate_kept_starts(migration.source, uncopied, source_sizes, configs, now_ms)
    losses = activity.find_unread_losses(bounds | uncopied, kept_starts, groups)
    for name, text in losses.items():
        keep = command("topic", "alter", "-c", f"{RETENTION_MS}=-1", "-c", f"{RETENTION_BYTES}=-1", names=[name])
        migration.reporter.warn(
            f"within minutes of the finish, retention may delete {text}. To keep them, run this before:\n  {keep}"
        )
    # Nothing is deleted here, because the operator may have chosen a longer retention on purpose.
    if purged := [
        f"{key} before offset {migration.bounds[key].start}"
        for key, each in sorted(bounds.items())
        if kept_starts.get(key, each.start) < min(migration.bounds[key].start, each.end)
    ]:
        migration.reporter.warn(
            f"the copies keep records that the source has deleted: {some_of(purged, 50)}. If they must not be read "
            "again, delete them after the finish with `barnabas topic trim`"
        )
    return sorted(losses)


def _estimate_kept_starts(
    cluster: Cluster,
    logs: Mapping[TopicPartition, Bounds],
    sizes: Mapping[TopicPartition, int],
    configs: Mapping[str, TopicConfig],
    now_ms: int,
) -> dict[TopicPartition, int]:
    expiring = [key for key, each in logs.items() if each.start < each.end and "delete" in configs[key.topic].policies]
    kept_ms = {key: int(configs[key.topic].effective[RETENTION_MS]) for key in expiring}
    recent = cluster.list_offsets({key: now_ms - each for key, each in kept_ms.items() if 0 <= each < now_ms})
    return {
        key: activity.estimate_kept_start(
            logs[key],
            logs[key].stable_end if recent.get(key) == UNKNOWN else recent.get(key, 0),
            sizes.get(key, 0),
            int(configs[key.topic].effective.get(RETENTION_BYTES, -1)),
        )
        for key in expiring
    }
